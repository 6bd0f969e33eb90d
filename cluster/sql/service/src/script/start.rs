//! Starts the job of a step.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use rainstorm_core::graph::{JobGraph, Node};
use rainstorm_core::{Error, JobId, OperatorId};
use rainstorm_jobs::{CheckpointStore, JobConfig, restore};
use rainstorm_master::driver::JobRun;
use rainstorm_master::driver::attempts::LastAttempt;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::scale::{Replan as _, Scalable, Scale};
use rainstorm_planner::steps::JobPlan;
use tokio::sync::mpsc;

use super::{ScriptRun, is_durable};
use crate::events::Stop;
use crate::job_names;
use crate::planning::Replanner;
use crate::small_views::starts_small;

impl ScriptRun {
    /// Starts a step's job from its plan, or from the graph that the previous leader deployed.
    pub(super) async fn start(
        &self,
        number: usize,
        plan: &JobPlan,
        results: Option<mpsc::Sender<Bytes>>,
    ) -> Result<Arc<Job>, Stop> {
        let (scripts, store) = (&self.scripts, self.checkpoints(number));
        let mut last_attempt = match self.submission.as_ref().filter(|_| self.is_resumed) {
            Some(submission) => LastAttempt::read(&scripts.node, &store, submission).await?,
            None => None,
        };
        // Only a checkpoint has the planner's choices, so this leader may have made others.
        let is_new = |last: &&mut LastAttempt| last.has_no_checkpoint(&last.head);
        if let Some(last) = last_attempt.as_mut().filter(is_new).filter(|_| self.from.is_none()) {
            last.graph.take_if(|graph| operator_ids(graph) != operator_ids(&plan.graph));
        }
        let config = self.config(number, plan, last_attempt.as_ref());
        let scalable = self.scalable(number, plan, &config, last_attempt.as_ref()).await?;
        let now = scripts.node.clock.now_ms();
        let (job, messages) =
            scripts.jobs.add(config.job.clone(), &self.name, config.durable, now)?;
        job.set_user(self.started_by.as_deref());
        job.set_pool(self.replan_inputs.pool_of(number));
        if self.is_view {
            // The retries of a failed view would displace other jobs from the list.
            scripts.pipelines.views.note_job(&job).inspect(|earlier| scripts.jobs.unlist(earlier));
        }
        let graph = Arc::clone(&scalable.graph);
        if config.durable {
            job.set_scalable(scalable);
        }
        if config.durable && self.replan_inputs.adapts {
            rainstorm_base::spawn(scripts.rescaler.clone().adapt(Arc::downgrade(&job)));
            if self.is_view {
                job.allow_moves();
            }
        }
        let run = JobRun {
            is_named: self.named && config.durable,
            graph,
            semantics: self.semantics[number - 1],
            choices: self.replan_inputs.choices.clone(),
            config,
            store,
            supersedes: self.superseded(number),
            results,
            submission: self.submission.clone(),
            resumes: self.is_resumed,
            last_attempt,
        };
        rainstorm_base::spawn(scripts.runner.clone().drive(Arc::clone(&job), run, messages));
        Ok(job)
    }

    fn job_id(&self, number: usize, plan: &JobPlan) -> JobId {
        let id = self.job_ids.get(number - 1).cloned().unwrap_or_else(|| JobId::new(&self.name));
        // A query writes its dead letters under its id, which must differ from every earlier run's.
        let needs_own = !is_durable(plan) && plan.graph.has_dead_letters();
        if self.named && (self.claim.is_none() || needs_own) {
            // Other scripts may run under the name, and reports find jobs by their ids.
            return JobId::new(&format!("{id}-{}", job_names::short_id()));
        }
        id
    }

    fn config(&self, number: usize, plan: &JobPlan, last: Option<&LastAttempt>) -> JobConfig {
        let (durable, default) = (is_durable(plan), JobConfig::new(self.job_id(number, plan)));
        // The script may have progressed while this job has no checkpoint yet.
        let is_fresh = last.is_some_and(|last| last.has_no_checkpoint(&last.head));
        JobConfig {
            durable,
            adoptable: durable && self.submission.is_some(),
            restore: self.restore_points.get(&number).copied().filter(|_| !is_fresh),
            is_view: self.is_view,
            from: self.from.clone().filter(|_| durable),
            // No client waits for a detached job, so it waits for workers indefinitely.
            scheduling_timeout: if self.detached {
                Duration::MAX
            } else {
                default.scheduling_timeout
            },
            ..default
        }
    }

    async fn scalable(
        &self,
        number: usize,
        plan: &JobPlan,
        config: &JobConfig,
        last: Option<&LastAttempt>,
    ) -> Result<Scalable, Error> {
        let (planner, script) =
            (Arc::clone(&self.scripts.planner), Arc::clone(&self.replan_inputs));
        let replanner = Arc::new(Replanner { planner, script, number });
        if let Some(LastAttempt { graph: Some(graph), record, .. }) = last {
            return Ok(Scalable { replanner, graph: Arc::clone(graph), scale: record.scale });
        }
        let mut graph = self.with_stored_ids(number, &plan.graph, config).await?;
        let planned = self.replan_inputs.scale_of(number, &plan.graph);
        // A new leader may see no slots yet, and cannot tell a parallelism of 1 that was asked for
        // from its default.
        let asked = last.and_then(|last| last.record.scale.asked).or(planned.asked);
        let mut scale = Scale { asked, ..planned };
        let may_narrow = self.is_view && self.replan_inputs.adapts && asked.is_none();
        // Any error leaves the parallelism as it is. The job reports the cause if that lasts.
        if let Some(timeline) = self.scripts.runner.timeline().if_open().filter(|_| may_narrow)
            && scale.slots > 1
            && Box::pin(starts_small(&timeline, &self.name, &graph)).await.unwrap_or(false)
            && let Ok(narrow) = replanner.plan(1).await
        {
            (graph, scale.slots) = (narrow.with_ids_of(&graph), 1);
        }
        Ok(Scalable { replanner, graph: Arc::new(graph), scale })
    }

    /// Returns the graph with the ids of the checkpoint or savepoint that the job starts from.
    async fn with_stored_ids(
        &self,
        number: usize,
        graph: &JobGraph,
        config: &JobConfig,
    ) -> Result<JobGraph, Error> {
        let manifest = match (config.restore.and(self.restored.get(&number)), &config.from) {
            (Some(checkpoint), _) => self.checkpoints(number).manifest(checkpoint).await?,
            (None, Some(path)) => restore::read_savepoint(&*self.scripts.node.files, path).await?,
            (None, None) => return Ok(graph.clone()),
        };
        Ok(restore::with_stored_ids(graph, &manifest))
    }

    /// Returns the checkpoint stores to discard when this step's job commits its first checkpoint.
    /// On a fresh start, these are the stores of the steps that run after it.
    fn superseded(&self, number: usize) -> Vec<CheckpointStore> {
        if self.restore.is_some() || self.first_bounded != Some(number) {
            return Vec::new();
        }
        let later = self.durable_steps.iter().filter(|later| **later > number);
        later.map(|number| self.checkpoints(*number)).collect()
    }
}

/// Returns the ids under which the checkpoints of a job hold its state.
fn operator_ids(graph: &JobGraph) -> BTreeSet<OperatorId> {
    graph.dataflow().iter().filter(|node| node.is_checkpointed()).map(Node::id).collect()
}
