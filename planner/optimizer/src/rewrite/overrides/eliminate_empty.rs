//! Propagates empty relations, including through watermarks and windows.
//!
//! A join whose predicate is always false loses its time bounds with that predicate. If it stayed
//! in the plan, it would block the watermark for all nodes above.
//!
//! When one branch of a UNION remains, DataFusion's rule adds a projection that refers to the
//! UNION's columns instead of the branch's. Predicates pushed through it would then refer to the
//! wrong column.

use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::logical_expr::{EmptyRelation, Expr, LogicalPlan, Projection, Union};
use datafusion::optimizer::optimizer::ApplyOrder;
use datafusion::optimizer::propagate_empty_relation::PropagateEmptyRelation;
use datafusion::optimizer::{OptimizerConfig, OptimizerRule};
use rainstorm_binder::stream::{SessionTable, Watermark, WindowTable, WithoutWatermark, node_of};

/// DataFusion's `PropagateEmptyRelation`, with these corrections.
#[derive(Debug, Default)]
pub(in crate::rewrite) struct EliminateEmpty(PropagateEmptyRelation);

impl OptimizerRule for EliminateEmpty {
    fn name(&self) -> &str {
        self.0.name()
    }

    fn apply_order(&self) -> Option<ApplyOrder> {
        self.0.apply_order()
    }

    fn supports_rewrite(&self) -> bool {
        true
    }

    fn rewrite(
        &self,
        plan: LogicalPlan,
        config: &dyn OptimizerConfig,
    ) -> Result<Transformed<LogicalPlan>> {
        match &plan {
            LogicalPlan::Union(union) => match only_branch(union) {
                Some(branch) => Ok(Transformed::yes(under_names_of(union, branch)?)),
                None => self.0.rewrite(plan, config),
            },
            LogicalPlan::Extension(_)
                if is_about_time(&plan) && plan.inputs().into_iter().all(is_empty) =>
            {
                let schema = Arc::clone(plan.schema());
                Ok(Transformed::yes(LogicalPlan::EmptyRelation(EmptyRelation {
                    produce_one_row: false,
                    schema,
                })))
            }
            _ => self.0.rewrite(plan, config),
        }
    }
}

fn is_about_time(plan: &LogicalPlan) -> bool {
    node_of::<Watermark>(plan).is_some()
        || node_of::<WindowTable>(plan).is_some()
        || node_of::<WithoutWatermark>(plan).is_some()
        || node_of::<SessionTable>(plan).is_some()
}

fn is_empty(plan: &LogicalPlan) -> bool {
    matches!(plan, LogicalPlan::EmptyRelation(empty) if !empty.produce_one_row)
}

/// Returns the only input that is not known to be empty, if there is exactly one.
fn only_branch(union: &Union) -> Option<&Arc<LogicalPlan>> {
    let mut branches = union.inputs.iter().filter(|input| !is_empty(input));
    let first = branches.next()?;
    (union.inputs.len() > 1 && branches.next().is_none()).then_some(first)
}

fn under_names_of(union: &Union, branch: &Arc<LogicalPlan>) -> Result<LogicalPlan> {
    let columns = branch.schema().iter().zip(union.schema.iter());
    let columns = columns.map(|(own, (table, field))| {
        Expr::Column(Column::from(own)).alias_qualified(table.cloned(), field.name())
    });
    Projection::try_new(columns.collect(), Arc::clone(branch)).map(LogicalPlan::Projection)
}
