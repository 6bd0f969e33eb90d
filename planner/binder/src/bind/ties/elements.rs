//! Keeps the elements of an outer query's array in their order.
//!
//! `ARRAY(SELECT x + 1 FROM UNNEST(o.xs) AS x)` is computed by joins, which keep no order. So the
//! elements are sorted by their position, and whatever shows their order
//! [inherits that sort](crate::bind::inherited_order).

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::common::Column;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, Unnest, cast, ident, lit};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::traverse::Traverse as _;
use rainstorm_functions::Registry;
use rainstorm_parser::visit::Rewrite as _;

use crate::bind::inherited_order::{RowOrder, inherit_order, shows_order};
use crate::context::QueryContext;
use crate::inspect::internal_name;

/// Sorts the rows of each correlated UNNEST whose order is shown.
///
/// # Errors
/// If DataFusion rejects the changed plan.
pub(super) fn sort_elements(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    if context.semantics().version < SemanticsVersion::V4 {
        return Ok(plan);
    }
    let changed = plan.rewrite_up(|node| {
        if !shows_order(&node) {
            return Ok(Transformed::no(node));
        }
        node.map_children(|input| sorted(input, context.functions))
    })?;
    if changed.transformed {
        inherit_order(changed.data, RowOrder::Ignored)
    } else {
        Ok(changed.data)
    }
}

fn sorted(plan: LogicalPlan, functions: &Registry) -> Result<Transformed<LogicalPlan>> {
    match &plan {
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
            plan.map_children(|input| sorted(input, functions))
        }
        // DataFusion marks every UNNEST in FROM as LATERAL, although this one is not joined.
        LogicalPlan::Subquery(query) => {
            let inner = sorted(query.subquery.as_ref().clone(), functions)?;
            Ok(if inner.transformed { inner } else { Transformed::no(plan) })
        }
        LogicalPlan::Unnest(unnest) if is_of_outer_arrays(unnest) => {
            by_position(unnest, functions).map(Transformed::yes)
        }
        _ => Ok(Transformed::no(plan)),
    }
}

fn is_of_outer_arrays(unnest: &Unnest) -> bool {
    let LogicalPlan::Projection(arrays) = &*unnest.input else { return false };
    matches!(*arrays.input, LogicalPlan::EmptyRelation(_))
        && arrays.expr.iter().any(Expr::contains_outer)
        && unnest.struct_type_columns.is_empty()
        && unnest.list_type_columns.iter().all(|(_, array)| array.depth == 1)
}

/// Unnests an array of positions together with the others, and sorts by it.
fn by_position(unnest: &Unnest, functions: &Registry) -> Result<LogicalPlan> {
    let name = internal_name("position of the element", &[&unnest.schema]);
    let mut arrays = unnest.exec_columns.clone();
    let longest = match &arrays[..] {
        [only] => Expr::from(only.clone()),
        all => functions.udf("arrays_zip")?.call(all.iter().cloned().map(Expr::from).collect()),
    };
    let length = cast(functions.udf("array_length")?.call(vec![longest]), DataType::Int64);
    let positions = functions.udf("generate_series")?.call(vec![lit(1_i64), length]);
    let columns = unnest.input.schema().iter().map(Expr::from);
    arrays.push(Column::new_unqualified(&name));
    LogicalPlanBuilder::from(Arc::clone(&unnest.input))
        .project(columns.chain([positions.alias(&name)]))?
        .unnest_columns_with_options(arrays, unnest.options.clone())?
        .sort([ident(&name).sort(true, true)])?
        .project(unnest.schema.iter().map(Expr::from))?
        .build()
}
