//! Decorrelates an outer join whose ON clause has a subquery that refers to both sides.
//!
//! Such a subquery can be evaluated only above an inner join. So an inner join of the distinct
//! values of both sides finds the pairs that satisfy the predicate, and the outer join then matches
//! on those pairs. This is a dependent join (Neumann and Kemper, 2015).

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, JoinType, Result};
use datafusion::logical_expr::{
    Expr, Join, LogicalPlan, LogicalPlanBuilder, Operator, Projection, binary_expr, ident, lit,
};
use rainstorm_binder::inspect::internal_name;
use rainstorm_binder::stream::{ClockRow, Sealed, node_of};
use rainstorm_binder::walk::is_subquery;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};
use rainstorm_parser::error::{fail, unsupported};
use sqlparser::tokenizer::Span;

use super::extract::{self, columns_of};

const IS_PAIRED: &str = "is paired";

/// Rewrites such a join. Returns `None` for other joins, and if the predicate is volatile.
///
/// # Errors
/// `Unsupported` if a side might return different rows when it is evaluated twice.
pub(crate) fn decorrelate_outer_join(join: &Join) -> Result<Option<LogicalPlan>> {
    let Some(condition) = join.filter.as_ref().filter(|it| !it.is_volatile()) else {
        return Ok(None);
    };
    let of_side = |side: &LogicalPlan, expr: &Expr| {
        let mut columns = columns_of(expr);
        columns.retain(|column| side.schema().has_column(column));
        columns
    };
    let is_about_both = |part: &Expr| {
        Ok(is_subquery(part)
            && [&join.left, &join.right].iter().all(|it| !of_side(it, part).is_empty()))
    };
    if !condition.exists(is_about_both)? {
        return Ok(None);
    }
    if !is_repeatable(&join.left)? || !is_repeatable(&join.right)? {
        let message = "a subquery that refers to both sides of an outer join is not \
            supported if a side uses LIMIT, OVER, RANDOM or the current time";
        let help = "write that side to a table first, or refer to only one side in the subquery";
        return Err(fail(unsupported(Span::empty(), message).with_help(help)));
    }
    let (left, right) = (of_side(&join.left, condition), of_side(&join.right, condition));
    let inner = values(&join.left, &left)?.join_on(
        values(&join.right, &right)?.build()?,
        JoinType::Inner,
        [condition.clone()],
    )?;
    let name = |name: String| internal_name(name, &[join.left.schema(), join.right.schema()]);
    let name_of = |column: &Column| name(format!("paired {column}"));
    let is_same = |column: &Column| {
        binary_expr(column.clone().into(), Operator::IsNotDistinctFrom, ident(name_of(column)))
    };
    let is_paired = name(IS_PAIRED.to_owned());
    let named = left.iter().chain(&right).map(|it| Expr::from(it.clone()).alias(name_of(it)));
    let pairs = LogicalPlanBuilder::from(extract::extract_subqueries(inner.build()?)?.data)
        .project(named.chain([lit(true).alias(&is_paired)]))?;
    let matches = LogicalPlanBuilder::from(Arc::clone(&join.right)).join_on(
        pairs.build()?,
        JoinType::Left,
        right.iter().map(is_same),
    )?;
    let on = left.iter().map(is_same).chain([ident(&is_paired).is_not_null()]);
    let joined = LogicalPlanBuilder::from(Arc::clone(&join.left)).join_on(
        matches.build()?,
        join.join_type,
        on,
    )?;
    let columns = Projection::new_from_schema(Arc::new(joined.build()?), Arc::clone(&join.schema));
    Ok(Some(LogicalPlan::Projection(columns)))
}

/// Returns the distinct combinations of values in these columns of a side.
fn values(side: &Arc<LogicalPlan>, columns: &[Column]) -> Result<LogicalPlanBuilder> {
    LogicalPlanBuilder::from(Arc::clone(side))
        .project(columns.iter().cloned().map(Expr::from))?
        .distinct()
}

/// Returns whether the rows of a plan are independent of randomness, the clock and arrival order.
pub(super) fn is_repeatable(plan: &LogicalPlan) -> Result<bool> {
    let mut varies = false;
    plan.walk_with_subqueries(|node| {
        varies |= matches!(node, LogicalPlan::Limit(_) | LogicalPlan::Window(_));
        // All copies of the clock's row change at the same tick.
        varies |=
            node_of::<ClockRow>(node).is_none() && node.expressions().iter().any(Expr::is_volatile);
        if let Some(Sealed { plan }) = node_of(node) {
            varies |= !is_repeatable(plan)?;
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(!varies)
}
