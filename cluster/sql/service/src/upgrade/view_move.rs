//! Moves a running build of release 0.2 to the timeline, with its rows and its state.
//!
//! 1. The changes of its inputs up to one timestamp are written to their files, and no later ones.
//! 2. Its job reads these files as it always has, commits a checkpoint, and is stopped.
//! 3. One record makes the build a view of the timeline. It has a copy of that checkpoint, with
//!    timestamps as the positions in the inputs.
//! 4. The job's submission is marked, so that it is planned with [`put_on_timeline`].
//!
//! Before the third step nothing has changed. After it, any leader completes the fourth.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_catalog::Catalog;
use rainstorm_core::connector::{self, ConnectorContext, SplitEnumerator, SplitState};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Error, OperatorId, Result};
use rainstorm_filesystem::feed::{History, has_read};
use rainstorm_jobs::record::{DesiredState, JobRecord};
use rainstorm_jobs::{CheckpointStore, JobState, Manifest, Message, OperatorKey};
use rainstorm_master::context::Context;
use rainstorm_master::driver::view_of;
use rainstorm_master::registry::job::Job;
use rainstorm_relation::split_on_timeline;
use rainstorm_timeline::{Checkpoint, Moment, Timeline};

use super::view_graph::{MOVED_VARIABLE, put_on_timeline, ticked_scan};

/// How long beyond two checkpoint intervals the files of the inputs are held. Jobs cannot commit to
/// these tables in that time.
const HOLD_TIMEOUT: Duration = Duration::from_secs(5);

/// A build that is to move.
pub(crate) struct Move<'a> {
    pub(crate) node: &'a Context,
    pub(crate) timeline: &'a Arc<Timeline>,
    pub(crate) view: &'a str,
    /// Its job, which is running.
    pub(crate) job: &'a Job,
    pub(crate) store: CheckpointStore,
    /// The definitions of its job.
    pub(crate) definitions: Catalog,
}

/// How far a source must have read.
enum Goal {
    /// The commits before this number, which have the changes of the relation with this URL.
    Commits(u64, String),
    /// The rows of a log before this offset.
    Offset(u64, Arc<dyn SplitEnumerator>),
}

impl Goal {
    fn is_reached(&self, splits: &[SplitState]) -> bool {
        match self {
            Self::Commits(end, _) => has_read(splits, *end),
            Self::Offset(end, log) => {
                splits.iter().all(|state| log.next_offset(&state.split) >= Some(*end))
            }
        }
    }
}

impl Move<'_> {
    /// Performs the first three steps. Returns `false` if the job has not caught up in time. The job may
    /// have been stopped in any case.
    pub(crate) async fn run(&self) -> Result<bool> {
        let Some(old) = self.job.graph() else { return Ok(false) };
        let mut graph = JobGraph::clone(&old);
        put_on_timeline(&mut graph, &self.definitions, self.view, &self.job.script)?;
        let (relation, spec) = view_of(&graph).ok_or_else(|| internal("has no sink"))?;
        let inputs: Vec<_> = spec.inputs.iter().map(|input| Arc::clone(&input.relation)).collect();
        let (timeline, floor) = (self.timeline, self.timeline.now());
        let (moment, _held) = Box::pin(timeline.hold_files(&inputs, floor, HOLD_TIMEOUT)).await?;
        if !moment.behind.is_empty() {
            return Ok(false);
        }
        let goals = self.goals(&old, &moment, &self.node.connectors).await?;
        let timeout = 2 * Duration::from_millis(spec.period_ms) + HOLD_TIMEOUT;
        let last = tokio::select! {
            last = self.stop_at(&goals) => last?,
            () = self.node.clock.sleep(timeout) => None,
        };
        let Some((mut manifest, number)) = last else { return Ok(false) };
        for (id, goal) in &goals {
            if let (Goal::Commits(_, url), Some(source)) =
                (goal, manifest.sources.get_mut(&OperatorKey(*id)))
            {
                let changed =
                    moment.snapshots.get(url).ok_or_else(|| internal("lacks an input"))?.changed;
                source.splits = vec![split_on_timeline(&source.table, &source.splits, changed)];
            }
        }
        let manifest = serde_json::to_string(&manifest.continued_by(&graph, number));
        let manifest = manifest.map_err(|error| Error::Internal(error.to_string()))?.into();
        let at = if inputs.is_empty() { timeline.now() } else { moment.floor };
        let checkpoint = Checkpoint { at, number, manifest };
        Box::pin(timeline.adopt_view(&relation, spec, checkpoint)).await.map(|()| true)
    }

    /// Returns how far each source of a managed input must read to have the rows of a moment.
    async fn goals(
        &self,
        graph: &JobGraph,
        moment: &Moment,
        context: &ConnectorContext,
    ) -> Result<Vec<(OperatorId, Goal)>> {
        let mut goals = Vec::new();
        for source in graph.stages.iter().filter_map(|stage| stage.source.as_ref()) {
            let Some(mark) = ticked_scan(graph, source, &self.definitions) else { continue };
            let url = mark.relation.url();
            let goal = if mark.relation.is_log {
                let log = connector::source(source, context)?.enumerator();
                let end = moment.snapshots.get(url).map(|snapshot| snapshot.end_row);
                let (end, log) = end.zip(log).ok_or_else(|| internal("lacks a log"))?;
                Goal::Offset(end, log)
            } else {
                Goal::Commits(History::read(&source.options, context).await?.end, url.to_owned())
            };
            goals.push((source.id, goal));
        }
        Ok(goals)
    }

    /// Stops the job once it has reached its goals. Returns its last checkpoint, whose output is
    /// published, and the number of the next.
    async fn stop_at(&self, goals: &[(OperatorId, Goal)]) -> Result<Option<(Manifest, u64)>> {
        let mut changes = self.job.changes();
        while self.checkpoint_at(goals).await?.is_none() {
            if self.job.state() != JobState::Running || changes.changed().await.is_err() {
                return Ok(None);
            }
        }
        if self.job.state() != JobState::Running {
            return Ok(None);
        }
        self.job.send(Message::Cancel);
        self.job.ended().await;
        // A job that fails may have left its last checkpoint unpublished.
        let is_clean = self.job.state() == JobState::Cancelled;
        if is_clean { self.checkpoint_at(goals).await } else { Ok(None) }
    }

    /// Returns the last checkpoint and the number of the next, if it has reached the goals.
    async fn checkpoint_at(&self, goals: &[(OperatorId, Goal)]) -> Result<Option<(Manifest, u64)>> {
        let Some(held) = self.store.head().await? else { return Ok(None) };
        let Some(last) = held.head.checkpoints.last().filter(|last| !last.last) else {
            return Ok(None);
        };
        let manifest = self.store.manifest(last).await?;
        let is_reached = goals.iter().all(|(id, goal)| {
            manifest.sources.get(&OperatorKey(*id)).is_some_and(|it| goal.is_reached(&it.splits))
        });
        Ok(is_reached.then_some((manifest, held.head.last_epoch + 1)))
    }
}

/// Performs the fourth step. `marker` is the variable of every job on the timeline.
pub(crate) fn mark_as_moved(record: &mut JobRecord, marker: &str) {
    if let Some(submission) = &mut record.submission {
        // The graph of its last attempt must not be deployed again.
        submission.desired_state = DesiredState::Stopped;
        let markers = [marker, MOVED_VARIABLE].map(|name| (name.to_owned(), String::new()));
        submission.request.variables.extend(markers);
    }
}

fn internal(problem: &str) -> Error {
    Error::Internal(format!("a view that moves to the timeline {problem}"))
}
