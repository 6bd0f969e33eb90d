//! Limits the nesting of subqueries within the expressions of other subqueries.
//!
//! DataFusion's plan check visits each subquery twice, so its time doubles with every level. NOT IN
//! and ALL multiply that, because they are rewritten to several tests of the same subquery.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use rainstorm_core::traverse::TraversePlan as _;

use super::over_limit::over_limit;

/// The maximum number of visits of plan nodes: about 16 levels of IN or EXISTS, or 7 levels of NOT
/// IN.
const VISITS_MAX: usize = 500_000;

/// Rejects a node whose subqueries are nested too deeply.
///
/// # Errors
/// `Unsupported`, naming the limit.
pub fn check_subquery_depth(node: Transformed<LogicalPlan>) -> Result<Transformed<LogicalPlan>> {
    if subquery_visits(&node.data) <= VISITS_MAX {
        return Ok(node);
    }
    let message = "subqueries that are nested more than about 16 levels deep are not supported";
    let help = "a level of NOT IN or ALL counts as two or three; use joins instead";
    Err(over_limit(message, help))
}

fn visits(node: &LogicalPlan) -> usize {
    let inputs = node.inputs().into_iter().map(visits);
    inputs.fold(subquery_visits(node), usize::saturating_add).saturating_add(1)
}

fn subquery_visits(node: &LogicalPlan) -> usize {
    let mut count = 0_usize;
    // The visitor does not fail.
    let _ = node.walk_subqueries(|subquery| {
        let inside = subquery.inputs().into_iter().map(visits).fold(0, usize::saturating_add);
        count = count.saturating_add(inside.saturating_mul(2));
        Ok(TreeNodeRecursion::Continue)
    });
    count
}
