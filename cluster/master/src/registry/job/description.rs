//! Describes a job for clients and system tables.

use rainstorm_jobs::{Failure, JobState};
use rainstorm_proto::client;

use super::{INTERRUPTED, Job};
use crate::registry::late_rows;
use crate::registry::sources::set_lags;

impl Job {
    /// Returns its status, without its tasks.
    pub fn describe(&self) -> client::Job {
        let (progress, parallelism) = (self.progress(), self.parallelism() as u32);
        let (state, failure) = self.state.borrow().clone();
        let status = self.status();
        let failed = status.checkpoints.back().filter(|last| !last.error.is_empty());
        let failed = failed.filter(|last| !state.is_end() && last.error != INTERRUPTED);
        let failed = failed.map(|last| format!("checkpoint {} failed: {}", last.epoch, last.error));
        let waits = status.waits(state).then(|| "waiting for a worker".to_owned());
        let waits = waits.or_else(|| self.waits_for_sink());
        let waits = self.sources.wait().or(waits);
        let mut watermarks = late_rows::by_table(status.tasks.values());
        if state.is_end() {
            for watermark in &mut watermarks {
                watermark.held_by = None;
            }
        }
        let current = status.progress.values().flat_map(|progress| &progress.sources);
        let mut sources = status.source_counts.totals(current);
        if let Some(graph) = status.graph.as_ref().filter(|_| state == JobState::Running) {
            set_lags(&mut sources, graph, &status.tasks);
        }
        let operators = status.tasks.values().flat_map(|task| &task.operators);
        let spilled_bytes = operators.map(|operator| operator.spilled_bytes).sum();
        client::Job {
            sources,
            late_rows: progress.late_rows,
            spilled_bytes: if state.is_end() { 0 } else { spilled_bytes },
            watermarks,
            id: self.id.as_str().to_owned(),
            name: self.script.clone(),
            state: state.into(),
            started_ms: status.started_ms,
            ended_ms: status.ended_ms,
            rows_in: progress.rows_in,
            rows_out: progress.rows_out,
            epoch: progress.epoch,
            error: waits.or(failure.map(Failure::text)).or(failed).unwrap_or_default(),
            restarts: status.restarts as u32,
            restart_causes: status.restart_causes.iter().cloned().collect(),
            checkpoints: status.checkpoints.iter().cloned().collect(),
            parallelism,
            tasks: Vec::new(),
            generation: status.attempt.map_or(0, |(generation, _)| generation.0),
            attempt: status.attempt.map_or(0, |(_, attempt)| attempt.0),
        }
    }
}
