//! Records what the sources of a job hold in other systems, and releases it with the job.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_engine::Result;
use rainstorm_engine::batch_query::source_of;
use rainstorm_engine::connector::{LeaseStore, PositionStore, SplitState};
use rainstorm_engine::graph::{JobGraph, Stage};
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_jobs::{OperatorKey, Prepared};

use super::JobRunner;
use crate::registry::job::Job;

/// How often the leader tries again to release leases.
const SWEEP_INTERVAL: Duration = Duration::from_mins(1);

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
            leases.extend(lease.map(|lease| (spec.connector.clone(), lease)));
        }
        match LeaseStore::open(&self.connectors) {
            Err(_) if leases.is_empty() => Ok(()),
            store => store?.hold(&job.script, &job.id, &leases).await,
        }
    }

    /// Releases the leases and the positions of a script that is removed.
    ///
    /// # Errors
    /// `Storage`. If only the other system fails, the release is repeated later.
    pub async fn release_leases(&self, script: &str) -> Result<()> {
        PositionStore::open(&self.connectors)?.remove(|it| it.script == script).await?;
        LeaseStore::open(&self.connectors)?.remove(script).await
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
