//! Plans the scan of a changelog table, whose lines are changes and not rows.
//!
//! A retract changelog becomes a sum of weights for each distinct row. An upsert table becomes the
//! last line of each key. Neither depends on the order in which the lines are read.
//!
//! A source that emits changes itself is planned in `source`.

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{
    Aggregate, Expr, ExprFunctionExt, LogicalPlan, LogicalPlanBuilder, ident, lit,
};
use rainstorm_core::connector::ORDER_COLUMNS;
use rainstorm_functions::{CHANGE_WEIGHT, Registry};

mod sessions;
mod source;
mod windows;

pub(super) use self::windows::window_changelog_lines;
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::Traverse as _;

use crate::inspect::internal_name;
use crate::stream::{TopN, node_of};

const COPIES: &str = "copies of the row";
const AGE: &str = "age of the change";

/// Returns the net rows of a changelog: each row once per insertion that was not retracted. The
/// order of the lines does not matter, so a retraction may be read before its insertion.
pub(super) fn rows(lines: LogicalPlanBuilder, functions: &Registry) -> Result<LogicalPlanBuilder> {
    let mut row: Vec<Expr> = lines.schema().iter().map(Expr::from).collect();
    let weight = functions.udf(CHANGE_WEIGHT)?.call(vec![row.remove(0)]);
    standing(lines, row, weight, functions)
}

/// Repeats each row by the sum of the weights of its lines.
fn standing(
    lines: LogicalPlanBuilder,
    row: Vec<Expr>,
    weight: Expr,
    functions: &Registry,
) -> Result<LogicalPlanBuilder> {
    let name = internal_name(COPIES, &[lines.schema()]);
    let count = functions.udaf("sum")?.call(vec![weight]).alias(&name);
    let copies = functions.udf("array_repeat")?.call(vec![lit(true), ident(&name)]);
    lines
        .aggregate(row.clone(), [count])?
        .filter(ident(&name).gt(lit(0_i64)))?
        .project(row.iter().cloned().chain([copies.alias(&name)]))?
        .unnest_column(Column::new_unqualified(&name))?
        .project(row)
}

/// Returns whether an aggregation is the sum of weights that [`rows`] builds.
pub fn counts_copies(aggregate: &Aggregate) -> bool {
    let is_weight =
        |part: &Expr| Ok(matches!(part, Expr::ScalarFunction(it) if it.name() == CHANGE_WEIGHT));
    aggregate.aggr_expr.iter().any(|call| call.exists(is_weight).unwrap_or(false))
}

/// Returns whether a node turns the lines of a changelog into rows, like Flink's
/// `ChangelogNormalize`.
pub fn normalizes(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Aggregate(sum) => counts_copies(sum),
        other => node_of::<TopN>(other).is_some_and(|top| reads_upserts(&top.input)),
    }
}

/// Returns whether the rows of a plan are the lines of an upsert table.
fn reads_upserts(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::TableScan(scan) => {
            CatalogTable::definition_of(&scan.source).is_some_and(|table| table.has_upserts())
        }
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) => reads_upserts(plan.inputs()[0]),
        _ => false,
    }
}

/// Returns the net rows of an upsert table: the last line of each key, unless it is a deletion.
/// Each line carries its position, so the lines may be read in any order.
pub(super) fn last_rows(
    lines: LogicalPlanBuilder,
    key: &[String],
    functions: &Registry,
) -> Result<LogicalPlanBuilder> {
    let mut row: Vec<Expr> = lines.schema().iter().map(Expr::from).collect();
    let order =
        row.split_off(row.len() - ORDER_COLUMNS.len()).into_iter().map(|it| it.sort(false, false));
    let weight = functions.udf(CHANGE_WEIGHT)?.call(vec![row.remove(0)]);
    let age = functions
        .udwf("row_number")?
        .call(Vec::new())
        .partition_by(key.iter().map(ident).collect())
        .order_by(order.collect())
        .build()?;
    let name = internal_name(AGE, &[lines.schema()]);
    lines
        .window([age.alias(&name)])?
        .filter(ident(&name).eq(lit(1_i64)).and(weight.gt(lit(0_i64))))?
        .project(row)
}

fn columns(plan: &LogicalPlan) -> Vec<Expr> {
    plan.schema().iter().map(Expr::from).collect()
}
