//! Describes a job for clients and system tables.

use rainstorm_base::time::TimestampMs;
use rainstorm_core::graph::Partitioning;
use rainstorm_jobs::{Failure, JobState};
use rainstorm_proto::client;

use super::{INTERRUPTED, Job, JobStatus, REMEMBERED_RESTARTS};
use crate::registry::late_rows;
use crate::registry::sources::set_lags;

impl JobStatus {
    pub(super) fn note_restart(&mut self, failure: &Failure, now: TimestampMs) {
        self.restarts += 1;
        self.restart_causes.push_back(failure.clone().text());
        self.restart_times_ms.push_back(now);
        self.restart_causes.drain(..self.restart_causes.len().saturating_sub(REMEMBERED_RESTARTS));
        self.restart_times_ms
            .drain(..self.restart_times_ms.len().saturating_sub(REMEMBERED_RESTARTS));
    }
}

impl Job {
    /// Sets the name of the user under which it is listed.
    #[doc(hidden)]
    pub fn set_user(&self, name: Option<&str>) {
        name.unwrap_or_default().clone_into(&mut self.status().user);
    }

    /// Returns its status with its graph and the metrics of its tasks.
    pub(crate) fn describe_with_tasks(&self) -> client::Job {
        let job = client::Job { tasks: self.tasks(), ..self.describe() };
        let Some(graph) = self.graph() else { return job };
        let stages = graph.stages.iter().map(|stage| client::Stage {
            id: stage.id.0,
            source: stage.source.as_ref().map_or_default(|it| it.table.clone()),
            sink: stage.sink.as_ref().map_or_default(|it| it.table.clone()),
        });
        let edges = graph.edges.iter().map(|edge| {
            let partitioning = match edge.partitioning {
                Partitioning::Forward => "forward",
                Partitioning::Hash(_) => "hash",
                Partitioning::RoundRobin => "round-robin",
                Partitioning::Broadcast => "broadcast",
            };
            client::Edge { from: edge.from.0, to: edge.to.0, partitioning: partitioning.to_owned() }
        });
        client::Job { stages: stages.collect(), edges: edges.collect(), ..job }
    }

    /// Returns its status, without its tasks.
    pub fn describe(&self) -> client::Job {
        let (progress, parallelism) = (self.progress(), self.parallelism() as u32);
        let (state, failure) = self.state.borrow().clone();
        let waits_for_source = self.waits_for_source();
        let status = self.status();
        let failed = status.checkpoints.back().filter(|last| !last.error.is_empty());
        let failed = failed.filter(|last| !state.is_end() && last.error != INTERRUPTED);
        let failed = failed.map(|last| format!("checkpoint {} failed: {}", last.epoch, last.error));
        let waits = status.waits(state).then(|| status.load.pool.awaited());
        let waits = waits.or_else(|| self.waits_for_sink());
        let waits = waits_for_source.or(waits);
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
            late_rows: status
                .event_time
                .total
                .map_or(0, |total| total.late_rows)
                .max(progress.late_rows),
            spilled_bytes: if state.is_end() { 0 } else { spilled_bytes },
            watermarks,
            id: self.id.as_str().to_owned(),
            name: self.script.clone(),
            user: status.user.clone(),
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
            restart_times_ms: status.restart_times_ms.iter().copied().collect(),
            tasks: Vec::new(),
            stages: Vec::new(),
            edges: Vec::new(),
            generation: status.attempt.map_or(0, |(generation, _)| generation.0),
            attempt: status.attempt.map_or(0, |(_, attempt)| attempt.0),
        }
    }
}
