//! A limit on the copies of subqueries.
//!
//! NOT IN and ALL are rewritten to several tests of the same subquery, so nesting them multiplies
//! the size of the plan.

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use sqlparser::tokenizer::Span;

use crate::error::{fail, unsupported};

/// The most nodes that a plan may grow to.
const NODES_MAX: usize = 25_000;

/// Refuses a node whose subqueries have been copied too often.
///
/// # Errors
/// `Unsupported`, naming the limit.
pub(super) fn checked(node: Transformed<LogicalPlan>) -> Result<Transformed<LogicalPlan>> {
    if !node.transformed {
        return Ok(node);
    }
    let mut nodes = 0;
    node.data.apply_with_subqueries(|_| {
        nodes += 1;
        if nodes <= NODES_MAX {
            return Ok(TreeNodeRecursion::Continue);
        }
        let message =
            format!("subqueries that expand to more than {NODES_MAX} plan nodes are not supported");
        let help = "write nested NOT IN and ALL as NOT EXISTS";
        Err(fail(unsupported(Span::empty(), message).with_help(help)))
    })?;
    Ok(node)
}
