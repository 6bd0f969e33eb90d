//! Refuses a restore that needs data which has since been removed from a table.

use std::sync::Arc;

use rainstorm_core::connector::{SourceRef, Split};
use rainstorm_core::graph::JobGraph;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::{Epoch, JobId, Result};
use rainstorm_jobs::{Manifest, OperatorKey};
use rainstorm_macros::boxed;
use rainstorm_runtime::batch_query::source_of;

use super::JobRunner;
use super::committer::tables;
use super::preparation::Preparation;

/// The splits of a table that were unfinished at a checkpoint.
struct Unread {
    table: String,
    source: SourceRef,
    splits: Vec<Split>,
}

impl JobRunner {
    /// Checks that a job's tables still have what it had written at a checkpoint, and what it had
    /// yet to read. `job` is the name under which it writes.
    ///
    /// # Errors
    /// `Restore` if rows have been removed since; `Storage`.
    #[boxed]
    pub async fn check_tables(
        &self,
        graph: &JobGraph,
        job: &JobId,
        checkpoint: &Manifest,
    ) -> Result<()> {
        self.check_sinks(graph, job, checkpoint).await?;
        for Unread { source, splits, .. } in self.unread(graph, checkpoint) {
            source.check_restore(&splits).await?;
        }
        Ok(())
    }

    /// Checks that a job's sinks still have what it had written at a checkpoint.
    pub(super) async fn check_sinks(
        &self,
        graph: &JobGraph,
        job: &JobId,
        checkpoint: &Manifest,
    ) -> Result<()> {
        for spec in tables(graph) {
            // The tasks report a sink or source that cannot be created.
            let sink = self.timeline.sink(spec, &self.connectors).ok();
            if let Some(maintenance) = sink.and_then(|sink| sink.upkeep()) {
                maintenance.check_restore(job, Epoch(checkpoint.checkpoint.epoch)).await?;
            }
        }
        Ok(())
    }

    fn unread(&self, graph: &JobGraph, checkpoint: &Manifest) -> Vec<Unread> {
        let memory = Arc::new(MemoryBudget::new(graph.settings.memory_budget_bytes));
        let specs = graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        let unread = specs.filter_map(|spec| {
            let state = checkpoint.sources.get(&OperatorKey(spec.id))?;
            let source = source_of(spec, &self.connectors, &memory).ok()?;
            let unfinished = state.splits.iter().filter(|it| !it.finished);
            let splits = unfinished.map(|it| it.split.clone()).collect();
            Some(Unread { table: spec.table.clone(), source, splits })
        });
        unread.collect()
    }
}

impl Preparation {
    /// Checks that the job's sources still have what it had yet to read at a checkpoint. It waits
    /// for their servers, as a job without a checkpoint does.
    pub(super) async fn check_sources(&self, checkpoint: &Manifest) -> Result<()> {
        for Unread { table, source, splits } in self.runner.unread(&self.graph, checkpoint) {
            if source.enumerator().is_some() {
                let waiting = format!("waiting to check the position in table '{table}'");
                self.retry(waiting, || source.check_restore(&splits)).await?;
            } else {
                source.check_restore(&splits).await?;
            }
        }
        Ok(())
    }
}
