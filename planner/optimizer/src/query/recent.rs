//! Pushes a time bound into scans of the logs, so that `ts > NOW() - INTERVAL '1' HOUR` reads one
//! hour.
//!
//! `NOW()` is evaluated for each row, so the predicate itself cannot be pushed down. But time only
//! advances, so a row that is too old at planning time stays too old.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::logical_expr::Operator::{Gt, GtEq, Minus};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{ColumnarValue, Expr, Filter, LogicalPlan, lit};
use rainstorm_catalog::CatalogTable;
use rainstorm_functions::sql_name;

use crate::lower::physical;

/// Adds to a filter on the logs the lower time bounds that hold at the current time.
pub(super) fn with_present_bounds(mut filter: Filter) -> Filter {
    if reads_system(&filter.input) {
        let bounds: Vec<Expr> =
            split_conjunction(&filter.predicate).into_iter().filter_map(bound).collect();
        filter.predicate = bounds.into_iter().fold(filter.predicate, |rest, bound| bound.and(rest));
    }
    filter
}

/// Returns whether a plan scans a table that describes the cluster.
pub(super) fn reads_system(plan: &LogicalPlan) -> bool {
    let LogicalPlan::TableScan(scan) = plan else {
        return plan.inputs().into_iter().any(reads_system);
    };
    CatalogTable::definition_of(&scan.source).is_some_and(|table| table.is_system())
}

fn bound(condition: &Expr) -> Option<Expr> {
    let (column, least) = match condition {
        Expr::BinaryExpr(it) if matches!(it.op, Gt | GtEq) => (&it.left, &it.right),
        Expr::Between(it) if !it.negated => (&it.expr, &it.low),
        _ => return None,
    };
    let (Expr::Column(_), Expr::BinaryExpr(least)) = (&**column, &**least) else { return None };
    let is_earlier = least.op == Minus && !least.right.is_volatile();
    let now = present(&least.left).filter(|_| is_earlier)?;
    Some(column.clone().gt_eq(lit(now) - *least.right.clone()))
}

fn present(call: &Expr) -> Option<ScalarValue> {
    let Expr::ScalarFunction(function) = call else { return None };
    if !["now", "current_timestamp", "localtimestamp"].contains(&sql_name(function.name())) {
        return None;
    }
    let rows = RecordBatch::new_empty(Arc::new(Schema::empty()));
    match physical(call, &DFSchema::empty()).ok()?.evaluate(&rows).ok()? {
        ColumnarValue::Scalar(now) => Some(now),
        ColumnarValue::Array(_) => None,
    }
}
