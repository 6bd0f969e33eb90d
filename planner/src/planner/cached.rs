//! Plans a statement for all others of its shape.

use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_optimizer::parameters::{Parameters, plan_with_parameters};
use rainstorm_optimizer::steps::Script;
use rainstorm_parser::prepared::shape::Shape;

use super::Planner;
use crate::cached::CachedPlan;

impl Planner {
    /// Plans the statement of a script with parameters for its holes, or without any if `is_exact`. Returns
    /// `None` if it is invalid, changes its session or cannot be cached.
    #[doc(hidden)]
    pub fn plan_shape(
        &self,
        session: &Session,
        script: &Script,
        shape: &Shape<'_>,
        is_exact: bool,
    ) -> Option<CachedPlan> {
        let plan = |text: String| {
            let (mut after, script) = (session.clone(), Script { text, ..script.clone() });
            let steps = self.plan_script(&mut after, &script, &Arc::default(), &|_| {}).ok()?;
            (after == *session && !after.client.is_used()).then_some(steps)
        };
        if is_exact {
            let own: Vec<_> = shape.holes.iter().map(|hole| hole.value.clone()).collect();
            return CachedPlan::of(plan(shape.with_values(&own)?)?, Parameters::default());
        }
        let (steps, parameters) = plan_with_parameters(shape, plan)?;
        CachedPlan::of(steps, parameters)
    }
}
