//! Records what the sources of a job hold in other systems, measures the log that this
//! retains, and releases it with the job.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use rainstorm_core::Result;
use rainstorm_core::connector::{HeldLease, LeaseStore, PositionStore, SplitState};
use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_jobs::{JobState, OperatorKey, Prepared};
use rainstorm_macros::boxed;
use rainstorm_runtime::batch_query::source_of;

use super::JobRunner;
use crate::registry::job::Job;

/// How often the leader tries again to release leases.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);
/// The pause between measurements of the log that leases retain, and the time limit of each.
const MEASURE_INTERVAL: Duration = Duration::from_secs(5);

/// Returns the splits with which the source of a stage starts.
pub(super) fn first_splits<'a>(start: &'a Prepared, stage: &Stage) -> Option<&'a Vec<SplitState>> {
    let key = OperatorKey(stage.source.as_ref()?.id);
    let restored = start.restored.as_ref().and_then(|it| it.sources.get(&key));
    restored.map(|source| &source.splits).or_else(|| start.splits.get(&stage.id))
}

impl JobRunner {
    /// Records the leases with which a job starts, and releases those of its last run.
    pub(super) async fn hold_leases(
        &self,
        job: &Job,
        graph: &JobGraph,
        start: &Prepared,
    ) -> Result<()> {
        let (memory, mut leases) =
            (Arc::new(MemoryBudget::new(graph.settings.memory_budget_bytes)), Vec::new());
        for stage in &graph.stages {
            let Some(spec) = stage.source.as_ref().filter(|it| it.query.is_none()) else {
                continue;
            };
            let states = first_splits(start, stage);
            // The tasks report a source that cannot be created.
            let source = source_of(spec, &self.connectors, &memory).ok();
            let lease = source.and_then(|it| it.enumerator()).zip(states).and_then(
                |(enumerator, states)| {
                    enumerator.lease(&states.iter().map(|it| it.split.clone()).collect::<Vec<_>>())
                },
            );
            leases.extend(lease.map(|lease| HeldLease {
                connector: spec.connector.clone(),
                table: Some(spec.table.clone()),
                job: job.id.to_string(),
                lease,
            }));
        }
        let taken = match LeaseStore::open(&self.connectors) {
            Err(_) if leases.is_empty() => return Ok(()),
            store => store?.take_over(&job.script, &job.id, &leases).await?,
        };
        // A savepoint is the intended way to hand a lease over.
        for held in taken.iter().filter(|_| start.restored.is_none()) {
            job.warn(format!(
                "this job takes over {} from job {}, which then cannot resume from its checkpoint",
                held.lease.name, held.job
            ));
        }
        if !leases.is_empty() {
            self.jobs.retained_logs.outdated.notify_one();
        }
        Ok(())
    }

    /// Releases the leases and the positions of a script that is removed.
    ///
    /// # Errors
    /// `Storage`. If only the other system fails, the release is repeated later.
    #[boxed]
    pub async fn release_leases(&self, script: &str) -> Result<()> {
        PositionStore::open(&self.connectors)?.remove(|it| it.script == script).await?;
        LeaseStore::open(&self.connectors)?.remove(script).await
    }

    /// Measures the log that leases retain, for as long as this master leads. It does no I/O while
    /// there are no leases.
    pub(crate) async fn measure_leases(self) {
        let Ok(leases) = LeaseStore::open(&self.connectors) else { return };
        let logs = &self.jobs.retained_logs;
        loop {
            // The sweep logs the errors of the store.
            let held = leases.held().await.ok();
            let measured = join_all(held.iter().flatten().map(|it| self.measure(it))).await;
            logs.set(measured.into_iter().flatten().collect());
            let may_have_leases = held.is_none_or(|held| !held.is_empty());
            tokio::select! {
                () = self.jobs.resigned() => return,
                () = logs.outdated.notified() => {}
                () = self.node.clock.sleep(MEASURE_INTERVAL), if may_have_leases => {}
            }
        }
    }

    /// Returns a lease with its retained bytes, unless its tasks report them or they are unknown.
    async fn measure(&self, held: &HeldLease) -> Option<(HeldLease, u64)> {
        let is_reading =
            |job: Arc<Job>| job.state() == JobState::Running && job.waits_for_source().is_none();
        if self.jobs.find(&held.job).is_some_and(is_reading) {
            return None;
        }
        let bytes = tokio::select! {
            bytes = held.retained_bytes(&self.connectors) => bytes.ok().flatten(),
            () = self.node.clock.sleep(MEASURE_INTERVAL) => None,
        };
        Some((held.clone(), bytes?))
    }

    /// Repeats the releases that have failed, for as long as this master leads.
    pub(crate) async fn sweep_leases(self) {
        let Ok(leases) = LeaseStore::open(&self.connectors) else { return };
        loop {
            tokio::select! {
                () = self.jobs.resigned() => return,
                () = self.node.clock.sleep(SWEEP_INTERVAL) => {}
            }
            if let Err(error) = leases.sweep().await {
                tracing::warn!(%error, "cannot release the leases of removed jobs");
            }
        }
    }
}
