//! Plans a running job again, for another parallelism.

use std::collections::BTreeMap;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_base::pool::{Pool, PoolSlots};
use rainstorm_core::ErrorKind;
use rainstorm_core::graph::JobGraph;
use rainstorm_filesystem::infer::InferredTables;
use rainstorm_jobs::{Failure, PlanChoices};
use rainstorm_macros::boxed;
use rainstorm_master::registry::scale::{Replan, Scale, widths};
use rainstorm_planner::context::Session;
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::{ExecuteRequest, Failed};

use super::ScriptPlanner;
use crate::events::Stop;

/// The inputs for planning a script again, unchanged except for its parallelism.
#[derive(Debug)]
pub(crate) struct ReplanInputs {
    /// The session before the script.
    pub(super) session: Session,
    pub(super) request: ExecuteRequest,
    pub(super) saved: BTreeMap<String, String>,
    pub(super) inferred: InferredTables,
    /// What the planner has chosen for it.
    pub(crate) choices: PlanChoices,
    /// The number of slots when it was planned.
    pub(crate) slots: PoolSlots,
    /// The pool of each of its jobs.
    pub(super) pools: Vec<Pool>,
    /// Whether its parallelism defaulted to the number of slots.
    pub(crate) by_slots: bool,
    /// Whether its jobs are rescaled when the number of slots changes.
    pub(crate) adapts: bool,
}

impl ReplanInputs {
    /// Returns the pool of the job with this number.
    pub(crate) fn pool_of(&self, number: usize) -> Pool {
        self.pools.get(number - 1).cloned().unwrap_or_default()
    }

    /// Returns the scale of the job with this number, as first planned.
    pub(crate) fn scale_of(&self, number: usize, graph: &JobGraph) -> Scale {
        let slots = self.slots.of(&self.pool_of(number));
        Scale { asked: widths(graph).max().filter(|_| !self.by_slots), slots }
    }
}

/// Plans one job of a script for another parallelism.
pub(crate) struct Replanner {
    pub(crate) planner: Arc<ScriptPlanner>,
    pub(crate) script: Arc<ReplanInputs>,
    /// The job's position among the script's jobs, from 1.
    pub(crate) number: usize,
}

#[boxed]
#[async_trait]
impl Replan for Replanner {
    async fn plan(&self, parallelism: usize) -> Result<JobGraph, Failed> {
        let failed = |stop| match stop {
            Stop::Failed(failed) => failed,
            Stop::Cancelled(_) | Stop::Disconnected => {
                Failed { message: "planning was cancelled".to_owned(), ..Failed::default() }
            }
        };
        let ReplanInputs { session, request, saved, inferred, choices, .. } = &*self.script;
        let mut session = session.clone();
        session.settings.fix_parallelism(parallelism);
        let inference = self.planner.inference(inferred.clone(), Some(choices));
        let planned = self.planner.plan_in(session, request, saved, inference, false);
        let planned = planned.await.map_err(failed)?;
        let mut jobs = planned.steps.into_iter().filter_map(|step| match step {
            Step::Job(plan) => Some(plan.graph),
            _ => None,
        });
        let missing = || Failure::new(ErrorKind::Bug, "replanning produced fewer jobs");
        jobs.nth(self.number - 1).ok_or_else(|| failed(missing().into()))
    }
}
