//! Records how far a job has read the logs that Rainstorm keeps, so that they keep the rest.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::{JobPositions, PositionStore, Split, SplitState, named};
use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_core::memory::MemoryBudget;
use rainstorm_runtime::batch_query::source_of;

use super::JobRunner;
use crate::registry::job::Job;

impl JobRunner {
    /// Returns the positions of a job whose stages have the splits that `splits_of` returns.
    pub(super) fn positions<'a>(
        &self,
        (job, is_named): (&Job, bool),
        graph: &JobGraph,
        splits_of: impl Fn(&Stage) -> Option<&'a Vec<SplitState>>,
    ) -> JobPositions {
        let memory = Arc::new(MemoryBudget::new(graph.settings.memory_budget_bytes));
        let position = |stage: &Stage| {
            let spec = stage.source.as_ref().filter(|it| it.query.is_none())?;
            // This runs at every checkpoint, and other sources may have thousands of splits.
            named(&spec.connector).filter(|connector| connector.log().records_positions())?;
            let enumerator = source_of(spec, &self.connectors, &memory).ok()?.enumerator()?;
            let unfinished = splits_of(stage)?.iter().filter(|state| !state.finished);
            let splits: Vec<Split> = unfinished.map(|state| state.split.clone()).collect();
            enumerator.position_in_log(&splits)
        };
        let mut offsets = BTreeMap::new();
        for (log, offset) in graph.stages.iter().filter_map(position) {
            offsets.entry(log).and_modify(|it: &mut u64| *it = offset.min(*it)).or_insert(offset);
        }
        JobPositions { script: job.script.clone(), job: job.id.to_string(), is_named, offsets }
    }

    /// Removes the positions of a job that has ended and cannot be restored.
    pub(super) async fn forget_positions(&self, job: &Job, graph: &JobGraph) {
        let none = self.positions((job, false), graph, |_| None);
        if let Err(error) = self.record_positions(&none).await {
            tracing::warn!(job_id = %job.id, %error, "cannot remove the job's positions");
        }
    }

    /// Replaces the stored positions of a job.
    pub(super) async fn record_positions(&self, positions: &JobPositions) -> Result<()> {
        match PositionStore::open(&self.connectors) {
            Err(_) if positions.offsets.is_empty() => Ok(()),
            store => store?.write(positions).await,
        }
    }
}
