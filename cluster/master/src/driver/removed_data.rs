//! Refuses a restore that needs data which has since been removed from a table.

use std::sync::Arc;

use rainstorm_engine::batch_query::source_of;
use rainstorm_engine::connector;
use rainstorm_engine::graph::JobGraph;
use rainstorm_engine::memory::MemoryBudget;
use rainstorm_engine::{Epoch, JobId, Result};
use rainstorm_jobs::{Manifest, OperatorKey};

use super::JobRunner;
use super::committer::tables;

impl JobRunner {
    /// Checks that a job's tables still have what it had written at a checkpoint, and what it had
    /// yet to read. `job` is the name under which it writes.
    ///
    /// # Errors
    /// `Restore` if rows have been removed since; `Storage`.
    pub async fn check_tables(
        &self,
        graph: &JobGraph,
        job: &JobId,
        checkpoint: &Manifest,
    ) -> Result<()> {
        for spec in tables(graph) {
            // The tasks report a sink or source that cannot be created.
            let sink = connector::sink(spec, &self.connectors).ok();
            if let Some(maintenance) = sink.and_then(|sink| sink.upkeep()) {
                maintenance.check_restore(job, Epoch(checkpoint.checkpoint.epoch)).await?;
            }
        }
        self.check_sources(graph, checkpoint).await
    }

    /// Checks that a job's sources still have what it had yet to read at a checkpoint.
    pub(super) async fn check_sources(
        &self,
        graph: &JobGraph,
        checkpoint: &Manifest,
    ) -> Result<()> {
        let memory = Arc::new(MemoryBudget::new(graph.settings.memory_budget_bytes));
        for spec in graph.stages.iter().filter_map(|stage| stage.source.as_ref()) {
            let Some(state) = checkpoint.sources.get(&OperatorKey(spec.id)) else { continue };
            let Ok(source) = source_of(spec, &self.connectors, &memory) else { continue };
            let unfinished = state.splits.iter().filter(|it| !it.finished);
            let splits: Vec<_> = unfinished.map(|it| it.split.clone()).collect();
            source.check_restore(&splits).await?;
        }
        Ok(())
    }
}
