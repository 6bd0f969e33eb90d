//! Rewrites an ASOF join for the batch engine, which has no such operator.
//!
//! The rows of both sides are sorted together, so that a running maximum or minimum gives each left
//! row the time of its version. An equi-join then fetches that version.
//!
//! ```text
//! Join: keys, time of the version = time
//!   Filter: is left
//!     Window: MAX(time of a right row) OVER (PARTITION BY keys ORDER BY time)
//!       Union: left, right
//!   one right row for each key and time
//! ```

use datafusion::common::ScalarValue;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::WindowFunction;
use datafusion::logical_expr::{
    Expr, ExprFunctionExt, Join, LogicalPlan, LogicalPlanBuilder, WindowFrame, ident, lit,
};
use rainstorm_core::graph::Nearest;
use rainstorm_functions::Registry;

use crate::inspect::internal_name;
use crate::stream::{AsOf, AsOfCondition, TemporalTable, node_of};

/// Applies the rewrite to one node.
///
/// # Errors
/// If the condition is not that of an ASOF join.
pub fn expand_as_of_join(
    plan: LogicalPlan,
    functions: &Registry,
) -> Result<Transformed<LogicalPlan>> {
    let LogicalPlan::Join(join) = &plan else { return Ok(Transformed::no(plan)) };
    let Some(TemporalTable { input, time: AsOf::Condition }) = node_of(&join.right) else {
        return Ok(Transformed::no(plan));
    };
    let condition = AsOfCondition::of(join, input)?;
    let name = |text: &str| internal_name(format!("ASOF {text}"), &[&join.schema]);
    let keys: Vec<_> = (0..condition.on.len()).map(|index| name(&format!("key {index}"))).collect();
    let (found, number) = (name("time of the version"), name("number"));
    let timed = with_version_times(join, &condition, (&keys, &found), &name, functions)?;

    let AsOfCondition { on, times, right, filter, .. } = condition;
    let compared: Vec<Expr> = on.into_iter().map(|(_, key)| key).chain([times.1]).collect();
    let copies = functions.udwf("row_number")?.call(Vec::new()).partition_by(compared.clone());
    let versions = LogicalPlanBuilder::from(right)
        .window([copies.build()?.alias(&number)])?
        .filter(ident(&number).eq(lit(1_i64)))?;
    let equal =
        keys.iter().chain([&found]).zip(compared).map(|(left, right)| ident(left).eq(right));
    let joined = timed.join_on(versions.build()?, join.join_type, equal.chain(filter))?;
    Ok(Transformed::yes(joined.project(join.schema.iter().map(Expr::from))?.build()?))
}

/// Returns the left rows with columns for their keys, and with the time of their version in `found`.
fn with_version_times(
    join: &Join,
    condition: &AsOfCondition,
    (keys, found): (&[String], &str),
    name: &dyn Fn(&str) -> String,
    functions: &Registry,
) -> Result<LogicalPlanBuilder> {
    let AsOfCondition { on, times, nearest, right, .. } = condition;
    let (time, own, is_left) = (name("time"), name("time of a right row"), name("is left"));
    let columns: Vec<_> =
        (0..join.left.schema().fields().len()).map(|it| name(&it.to_string())).collect();
    let names = || columns.iter().chain(keys).chain([&time, &own, &is_left]);
    let side = |rows: &LogicalPlan, values: Vec<Expr>| {
        let values = values.into_iter().zip(names()).map(|(value, name)| value.alias(name));
        LogicalPlanBuilder::from(rows.clone()).project(values)
    };
    let null = || Expr::Literal(ScalarValue::Null, None);
    let (left_keys, right_keys): (Vec<_>, Vec<_>) = on.iter().cloned().unzip();
    let left_columns = join.left.schema().iter().map(Expr::from).collect();
    let left = [left_columns, left_keys, vec![times.0.clone(), null(), lit(true)]].concat();
    let markers = vec![times.1.clone(), times.1.clone(), lit(false)];
    let right = side(right, [vec![null(); columns.len()], right_keys, markers].concat())?;

    // A left row without a time comes first, and so gets no version.
    let is_inclusive = matches!(nearest, Nearest::AtOrBefore | Nearest::AtOrAfter);
    let order = vec![
        ident(&time).sort(nearest.looks_back(), true),
        ident(&is_left).sort(is_inclusive, true),
    ];
    let nearest = functions.udaf(if nearest.looks_back() { "max" } else { "min" })?;
    let nearest = Expr::from(WindowFunction::new(nearest, vec![ident(&own)]))
        .partition_by(keys.iter().map(ident).collect())
        .order_by(order)
        .window_frame(WindowFrame::new(Some(true)));
    let restored = columns.iter().zip(join.left.schema().iter());
    let restored = restored
        .map(|(it, (table, field))| ident(it).alias_qualified(table.cloned(), field.name()));
    side(&join.left, left)?
        .union(right.build()?)?
        .window([nearest.build()?.alias(found)])?
        .filter(ident(&is_left))?
        .project(restored.chain(keys.iter().map(ident)).chain([ident(found)]))
}
