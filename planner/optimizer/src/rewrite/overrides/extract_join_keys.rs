//! Turns the equalities of a join's condition into keys, unless its keys treat NULLs as equal.
//!
//! All keys of a join have the same NULL semantics. DataFusion's rule adds a `=` that is pushed into
//! the condition later to keys made of IS NOT DISTINCT FROM, and it then holds for two NULLs.

use datafusion::common::NullEquality;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::LogicalPlan;
use datafusion::optimizer::extract_equijoin_predicate::ExtractEquijoinPredicate;
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};

/// DataFusion's `ExtractEquijoinPredicate`, with this correction.
#[derive(Debug, Default)]
pub(in crate::rewrite) struct ExtractJoinKeys(ExtractEquijoinPredicate);

impl OptimizerRule for ExtractJoinKeys {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        match &plan {
            LogicalPlan::Join(join) if join.null_equality == NullEquality::NullEqualsNull => {
                Ok(Transformed::no(plan))
            }
            _ => self.0.rewrite(plan, config),
        }
    }
}
