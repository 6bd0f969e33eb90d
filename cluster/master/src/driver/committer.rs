//! Publishes and rolls back the output of a job's sinks.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::{CommitId, Committable, SinkRef, TableSnapshot};
use rainstorm_core::graph::{JobGraph, SinkSpec, SinkTarget};
use rainstorm_core::{ErrorKind, Generation, JobId, OperatorId, Result};
use rainstorm_timeline::Opener;

/// How many times a failed commit is retried before the job fails.
const COMMIT_RETRIES_MAX: u32 = 3;
/// The delay before each retry grows by this much.
const COMMIT_PAUSE: Duration = Duration::from_millis(200);
/// How often the sources are listed if a table that the job overwrites changes meanwhile.
const LISTINGS_MAX: u32 = 8;

/// The snapshots of the tables that a job overwrites, by sink.
type Snapshots = BTreeMap<OperatorId, TableSnapshot>;

/// Commits to the sinks of a job that write tables. The sinks are kept between commits, because
/// they cache the state of their tables.
pub(super) struct Committer {
    connectors: ConnectorContext,
    timeline: Arc<Opener>,
    sinks: Mutex<BTreeMap<OperatorId, SinkRef>>,
    /// The snapshots from before and after the sources were listed, until the sinks get them.
    snapshots: Mutex<(Snapshots, Snapshots)>,
}

impl Committer {
    pub(super) fn new(connectors: ConnectorContext, timeline: &Arc<Opener>) -> Self {
        let timeline = Arc::clone(timeline);
        Self { connectors, timeline, sinks: Mutex::default(), snapshots: Mutex::default() }
    }

    pub(super) fn get(&self, spec: &SinkSpec) -> Result<SinkRef> {
        let mut sinks = lock(&self.sinks);
        if let Some(sink) = sinks.get(&spec.id) {
            return Ok(Arc::clone(sink));
        }
        let sink = self.timeline.sink(spec, &self.connectors)?;
        sinks.insert(spec.id, Arc::clone(&sink));
        Ok(sink)
    }

    /// Lists the splits of a new job's sources, and takes snapshots of the tables that it
    /// overwrites as they are during that listing.
    pub(super) async fn snapshot_during<T, F: Future<Output = Result<T>>>(
        &self,
        graph: &JobGraph,
        list_splits: impl Fn() -> F,
    ) -> Result<T> {
        let mut before = self.snapshot(graph).await?;
        let mut listings = 0;
        loop {
            let splits = list_splits().await?;
            listings += 1;
            let after =
                if before.is_empty() { Snapshots::new() } else { self.snapshot(graph).await? };
            if before == after || listings == LISTINGS_MAX {
                *lock(&self.snapshots) = (before, after);
                return Ok(splits);
            }
            before = after;
        }
    }

    async fn snapshot(&self, graph: &JobGraph) -> Result<Snapshots> {
        let mut snapshots = Snapshots::new();
        for spec in tables(graph) {
            if let Some(snapshot) = self.get(spec)?.snapshot().await? {
                snapshots.insert(spec.id, snapshot);
            }
        }
        Ok(snapshots)
    }

    /// Gives the sinks those snapshots, for the generation that runs from the beginning.
    pub(super) async fn start(
        &self,
        graph: &JobGraph,
        job: &JobId,
        generation: Generation,
    ) -> Result<()> {
        let (mut before, after) = std::mem::take(&mut *lock(&self.snapshots));
        for spec in tables(graph) {
            if let Some(snapshot) = before.remove(&spec.id) {
                let is_exact = after.get(&spec.id) == Some(&snapshot);
                self.get(spec)?.start(job, generation, snapshot, is_exact).await?;
            }
        }
        Ok(())
    }

    /// Returns the sinks' warnings since the last call.
    pub(super) async fn take_warnings(&self, graph: &JobGraph) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        for spec in tables(graph) {
            warnings.extend(self.get(spec)?.take_warnings().await);
        }
        Ok(warnings)
    }

    /// Has the sinks publish their committables. The final commit goes to every sink.
    pub(super) async fn publish(
        &self,
        graph: &JobGraph,
        id: &CommitId,
        committables: &BTreeMap<OperatorId, Vec<Committable>>,
    ) -> Result<()> {
        for spec in tables(graph) {
            let staged = committables.get(&spec.id);
            if id.last || staged.is_some() {
                let sink = self.get(spec)?;
                if sink.committer().is_none() {
                    self.commit(&sink, id, staged.map_or(&[], Vec::as_slice)).await?;
                }
            }
        }
        Ok(())
    }

    /// Commits, and retries transient errors. Commits are idempotent.
    async fn commit(&self, sink: &SinkRef, id: &CommitId, staged: &[Committable]) -> Result<()> {
        let mut retries = 0;
        loop {
            match sink.commit(id, staged).await {
                Err(error) if error.kind() == ErrorKind::Retry && retries < COMMIT_RETRIES_MAX => {
                    retries += 1;
                    tracing::warn!(
                        job_id = %id.job, epoch = id.epoch.0, %error,
                        "a commit failed; retrying"
                    );
                    self.connectors.clock.sleep(retries * COMMIT_PAUSE).await;
                }
                result => return result,
            }
        }
    }

    /// Has the sinks roll back what they published after a commit.
    pub(super) async fn roll_back(&self, graph: &JobGraph, id: &CommitId) -> Result<()> {
        for spec in tables(graph) {
            self.get(spec)?.roll_back(id).await?;
        }
        Ok(())
    }
}

/// Returns the sinks that are tables.
pub(super) fn tables(graph: &JobGraph) -> impl Iterator<Item = &SinkSpec> {
    let sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
    sinks.filter(|spec| matches!(spec.target, SinkTarget::Connector { .. }))
}
