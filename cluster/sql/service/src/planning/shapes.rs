//! Plans a statement for all others of its shape.

use rainstorm_planner::cached::CachedPlan;
use rainstorm_planner::prepared::shape::Shape;
use rainstorm_planner::prepared::{StatementText, Value};

use super::settings::default_parallelism;
use super::{Planned, ReplanInputs, ScriptPlanner, script_of, timeline_use};

impl ScriptPlanner {
    /// Plans a statement again, with parameters unless `is_exact`. Returns `None` if that plan cannot be cached.
    pub(crate) async fn plan_shape(
        &self,
        planned: &Planned,
        statement: &StatementText,
        values: &[Value],
        is_exact: bool,
    ) -> Option<CachedPlan> {
        let ReplanInputs { session, request, slots, .. } = &*planned.replan_inputs;
        let (mut session, script) = (session.clone(), script_of(request));
        session.settings.use_timeline(timeline_use(request));
        default_parallelism(&mut session, slots).ok()?;
        let planner = self.planner.with_accounts(&planned.accounts, &planned.needs);
        let (statement, values) = (statement.clone(), values.to_vec());
        let plan = self.call(move |_| {
            planner.plan_shape(&session, &script, &Shape::of(&statement, &values)?, is_exact)
        });
        plan.await.ok()?
    }
}
