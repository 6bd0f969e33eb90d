//! Turns EXISTS and IN outside filters into mark joins. DataFusion decorrelates them only in
//! filters.
//! See <https://github.com/apache/datafusion/pull/24972>.
//!
//! ```text
//! Projection: EXISTS (q)          Projection: mark
//!   input                   =>      LeftMark Join
//!                                     input
//!                                     q
//! ```

use std::sync::Arc;

use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, Filter, LogicalPlan};
use datafusion::optimizer::decorrelate_predicate_subquery::DecorrelatePredicateSubquery;
use datafusion::optimizer::{ApplyOrder, OptimizerConfig, OptimizerRule};
use rainstorm_binder::walk::with_parts_joined;

/// The optimizer rule. A mark is never NULL, so an IN that can be unknown has already been split
/// into several tests.
#[derive(Debug)]
pub(crate) struct MarkSubqueries;

impl OptimizerRule for MarkSubqueries {
    fn name(&self) -> &'static str {
        "mark_subqueries"
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        Some(ApplyOrder::BottomUp)
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        if matches!(plan, LogicalPlan::Filter(_)) {
            return Ok(Transformed::no(plan));
        }
        with_parts_joined(plan, &|part, input| match part {
            Expr::Exists(_) | Expr::InSubquery(_) => marked(part, input, config),
            _ => Ok(None),
        })
    }
}

/// Returns the mark column and the join that DataFusion builds for a subquery predicate in a
/// filter.
fn marked(
    test: &Expr,
    input: &Arc<LogicalPlan>,
    config: &dyn OptimizerConfig,
) -> Result<Option<(Expr, LogicalPlan)>> {
    let filter = LogicalPlan::Filter(Filter::try_new(test.clone().is_true(), Arc::clone(input))?);
    let joined = DecorrelatePredicateSubquery::new().rewrite(filter, config)?.data;
    if let LogicalPlan::Projection(without_mark) = joined
        && let LogicalPlan::Filter(filter) = Arc::unwrap_or_clone(without_mark.input)
        && let Expr::IsTrue(mark) = filter.predicate
    {
        return Ok(Some((*mark, Arc::unwrap_or_clone(filter.input))));
    }
    Ok(None)
}
