//! Tables whose lines are changes.

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, LogicalPlanBuilder, ident, lit};
use rainstorm_engine::function::{CHANGE_WEIGHT, Registry};

const COPIES: &str = "copies of the row";

/// Returns the rows that stand after all changes: each as often as it has come and was not taken back.
/// The order of the lines does not count, so they are read like those of any table, and a row that is taken
/// back before it has come waits for that.
///
/// # Errors
/// None of its own.
pub(super) fn rows(lines: LogicalPlanBuilder, functions: &Registry) -> Result<LogicalPlanBuilder> {
    let mut row: Vec<Expr> = lines.schema().iter().map(Expr::from).collect();
    let weight = functions.udf(CHANGE_WEIGHT)?.call(vec![row.remove(0)]);
    let count = functions.udaf("sum")?.call(vec![weight]).alias(COPIES);
    let copies = functions.udf("array_repeat")?.call(vec![lit(true), ident(COPIES)]);
    lines
        .aggregate(row.clone(), [count])?
        .filter(ident(COPIES).gt(lit(0_i64)))?
        .project(row.iter().cloned().chain([copies.alias(COPIES)]))?
        .unnest_column(Column::new_unqualified(COPIES))?
        .project(row)
}
