//! Marks a LATERAL subquery whose only outer references are in its own subqueries.
//!
//! DataFusion does not look for them there, and would bind an ordinary join.

use std::sync::Arc;

use datafusion::common::Spans;
use datafusion::error::Result;
use datafusion::logical_expr::planner::{
    PlannedRelation, RelationPlannerContext, RelationPlanning,
};
use datafusion::logical_expr::{LogicalPlan, Subquery};
use sqlparser::ast::TableFactor;

use crate::inspect::references::is_dependent;

/// Plans a subquery without its LATERAL keyword. The columns of the left side are in scope already.
pub(super) fn plan_subquery(
    subquery: TableFactor,
    context: &mut dyn RelationPlannerContext,
) -> Result<RelationPlanning> {
    let mut plan = context.plan(subquery)?;
    if plan.all_out_ref_exprs().is_empty() && is_dependent(&plan) {
        let subquery = Arc::new(plan);
        let marked = Subquery { subquery, outer_ref_columns: Vec::new(), spans: Spans::new() };
        plan = LogicalPlan::Subquery(marked);
    }
    Ok(RelationPlanning::Planned(Box::new(PlannedRelation::new(plan, None))))
}
