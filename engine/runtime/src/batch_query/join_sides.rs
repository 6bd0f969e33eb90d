//! Makes a join hold a small table in memory, and not a large one.
//!
//! A hash join holds its left side. In `DELETE FROM large WHERE id IN (SELECT id FROM small)` that is
//! the large table, and the user cannot swap the sides.

use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Join, JoinType, LogicalPlan, Projection};
use rainstorm_core::graph::{BatchQuery, QueryTable, SourceSpec};
use rainstorm_core::memory::ProcessBudget;
use rainstorm_core::traverse::TraversePlan as _;

/// A left side with fewer stored bytes stays where it is.
const LARGE_BYTES: u64 = 256 << 10;
/// The right side must be this many times smaller.
const SIZE_RATIO: u64 = 8;
/// It must also fit into memory this many times, because stored rows are compressed.
const MEMORY_RATIO: u64 = 64;

/// Swaps the sides of the joins whose right side is known to be small. `stored_bytes` returns the size
/// of a table, if that is known.
///
/// # Errors
/// Errors of DataFusion.
#[doc(hidden)]
pub fn with_small_sides_held(
    query: &BatchQuery,
    stored_bytes: impl Fn(&SourceSpec) -> Option<u64>,
) -> Result<BatchQuery> {
    let mut has_join = false;
    query.plan.walk_with_subqueries(|node| {
        has_join |= matches!(node, LogicalPlan::Join(_));
        Ok(TreeNodeRecursion::Continue)
    })?;
    if !has_join {
        return Ok(query.clone());
    }
    let small_bytes = ProcessBudget::global().limit_bytes() as u64 / MEMORY_RATIO;
    let plan = LogicalPlan::clone(&query.plan).replace_up_with_subqueries(|node| {
        let LogicalPlan::Join(join) = &node else { return Ok(Transformed::no(node)) };
        let left = largest_table(&join.left, &stored_bytes);
        let limit = small_bytes.min(left / SIZE_RATIO);
        let is_small = size(&join.right, &stored_bytes).is_some_and(|right| right <= limit);
        if left >= LARGE_BYTES && is_small && can_swap(join) {
            return swapped(join).map(Transformed::yes);
        }
        Ok(Transformed::no(node))
    })?;
    Ok(BatchQuery { plan: plan.data.into(), parallelism: query.parallelism })
}

fn largest_table(plan: &LogicalPlan, stored_bytes: &impl Fn(&SourceSpec) -> Option<u64>) -> u64 {
    let inputs = plan.inputs().into_iter().map(|input| largest_table(input, stored_bytes));
    inputs.max().or_else(|| size(plan, stored_bytes)).unwrap_or(0)
}

/// Returns an upper estimate of a result's size. That of a join is not known.
fn size(plan: &LogicalPlan, stored_bytes: &impl Fn(&SourceSpec) -> Option<u64>) -> Option<u64> {
    match plan {
        LogicalPlan::TableScan(scan) => stored_bytes(QueryTable::spec_of(&scan.source)?),
        LogicalPlan::Join(_) | LogicalPlan::Unnest(_) | LogicalPlan::Extension(_) => None,
        other => other.inputs().into_iter().map(|input| size(input, stored_bytes)).sum(),
    }
}

/// The joins of NOT IN have implementations only for their written sides.
fn can_swap(join: &Join) -> bool {
    use JoinType::{Full, Inner, Left, LeftAnti, LeftSemi, Right};
    let is_plain = match join.join_type {
        Inner | Left | Right | Full => true,
        LeftSemi | LeftAnti => join.filter.is_none(),
        _ => false,
    };
    is_plain && !join.on.is_empty() && !join.null_aware
}

fn swapped(join: &Join) -> Result<LogicalPlan> {
    let swapped = Join::try_new(
        Arc::clone(&join.right),
        Arc::clone(&join.left),
        join.on.iter().map(|(left, right)| (right.clone(), left.clone())).collect(),
        join.filter.clone(),
        join.join_type.swap(),
        join.join_constraint,
        join.null_equality,
        false,
    )?;
    let columns = join.schema.columns().into_iter().map(Expr::Column).collect();
    Projection::try_new(columns, Arc::new(LogicalPlan::Join(swapped))).map(LogicalPlan::Projection)
}
