//! Completes the clauses of aggregate and OVER calls while they are bound.

use datafusion::error::Result;
use datafusion::logical_expr::expr::NullTreatment;
use datafusion::logical_expr::lit;
use datafusion::logical_expr::planner::{
    ExprPlanner, PlannerResult, RawAggregateExpr, RawWindowExpr,
};
use rainstorm_core::semantics::Dialect;
use rainstorm_functions::is_counted;

/// Adds the dialect's treatment of NULLs, and passes the direction of WITHIN GROUP to the functions
/// that sort their values themselves.
#[derive(Debug)]
pub(super) struct AggregatePlanner(pub(super) Dialect);

impl AggregatePlanner {
    /// Returns the treatment of a call without IGNORE NULLS or RESPECT NULLS.
    fn null_treatment(&self, function: &str) -> Option<NullTreatment> {
        let skips = self.0 == Dialect::Flink && matches!(function, "first_value" | "last_value");
        skips.then_some(NullTreatment::IgnoreNulls)
    }
}

impl ExprPlanner for AggregatePlanner {
    fn plan_aggregate(
        &self,
        mut call: RawAggregateExpr,
    ) -> Result<PlannerResult<RawAggregateExpr>> {
        call.null_treatment = call.null_treatment.or(self.null_treatment(call.func.name()));
        if is_counted(&call.func) {
            let is_descending = call.order_by.drain(..).any(|key| !key.asc);
            if is_descending && call.func.supports_within_group_clause() {
                call.args.push(lit(true));
            }
        }
        Ok(PlannerResult::Original(call))
    }

    fn plan_window(&self, mut call: RawWindowExpr) -> Result<PlannerResult<RawWindowExpr>> {
        call.null_treatment = call.null_treatment.or(self.null_treatment(call.func_def.name()));
        Ok(PlannerResult::Original(call))
    }
}
