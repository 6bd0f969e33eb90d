//! The late rows of a job, and the reset of its watermarks.

use std::collections::BTreeMap;

use rainstorm_base::time::Instant;
use rainstorm_core::{Attempt, Epoch, Generation};
use rainstorm_jobs::{Message, PlannedGraph, WorkerId};
use rainstorm_proto::client;
use rainstorm_proto::current::master::EventTime;
use rainstorm_runtime::state::EventTimeStatus;

use super::{Job, JobStatus};
use crate::registry::late_rows;

#[derive(Debug, Default)]
pub(super) struct EventTimes {
    /// The latest reports of the current attempt.
    pub(super) by_worker: BTreeMap<WorkerId, EventTime>,
    /// The sum of the reports, as of the last time that all workers had reported.
    pub(super) total: Option<EventTimeStatus>,
    reset: Option<Reset>,
}

/// A reset of the watermarks. Each later attempt applies it, until one of them has committed a checkpoint.
#[derive(Debug, Clone, Copy)]
struct Reset {
    after: Option<(Generation, Attempt)>,
    /// The first checkpoint that such an attempt has triggered.
    first_epoch: Option<u64>,
}

impl JobStatus {
    fn pending_reset(&self) -> Option<Reset> {
        let committed = self.epoch.max(self.freshness.checkpoint);
        self.event_time
            .reset
            .filter(|reset| reset.first_epoch.is_none_or(|first| first > committed))
    }

    /// Ends a reset that has changed nothing, because there was no watermark.
    pub(super) fn note_unchanged_after_reset(&mut self, epoch: Epoch) {
        self.event_time
            .reset
            .take_if(|reset| reset.first_epoch.is_some_and(|first| first <= epoch.0));
    }

    pub(super) fn note_trigger_after_reset(&mut self, epoch: Epoch) {
        if let Some(reset) =
            self.event_time.reset.as_mut().filter(|reset| self.attempt > reset.after)
        {
            reset.first_epoch.get_or_insert(epoch.0);
        }
    }
}

impl Job {
    pub(crate) fn record_event_time(&self, worker: WorkerId, report: EventTime) {
        let status = &mut *self.status();
        let EventTimes { by_worker, total, .. } = &mut status.event_time;
        by_worker.insert(worker, report);
        if by_worker.len() < status.slots.len() {
            return;
        }
        let mut sum = EventTimeStatus::default();
        for EventTime { late_rows, partly_late_rows, next_window_end_ms } in
            by_worker.values().copied()
        {
            sum += EventTimeStatus {
                late_rows,
                partly_late_rows,
                next_window_end: next_window_end_ms,
            };
        }
        *total = Some(sum);
    }

    /// Returns the late rows of all runs of the job and its next window, once all its workers have reported.
    #[doc(hidden)]
    pub fn event_time(&self) -> Option<EventTimeStatus> {
        self.status().event_time.total
    }

    /// Redeploys the tasks from their next checkpoint, without their watermarks.
    #[doc(hidden)]
    pub fn reset_watermarks(&self) {
        let status = &mut *self.status();
        if let Some(graph) = status.graph.clone() {
            status.event_time.reset = Some(Reset { after: status.attempt, first_epoch: None });
            self.send(Message::Rescale(PlannedGraph(graph)));
        }
    }

    /// Returns whether a reset of the watermarks has yet to be committed.
    #[doc(hidden)]
    pub fn is_resetting_watermarks(&self) -> bool {
        self.status().pending_reset().is_some()
    }

    /// Returns whether an attempt must start without watermarks.
    pub(crate) fn resets_watermarks_in(&self, attempt: (Generation, Attempt)) -> bool {
        self.status().pending_reset().is_some_and(|reset| Some(attempt) > reset.after)
    }

    /// Logs a warning if more rows were dropped for being late or having no event time, unless it
    /// has just done so.
    pub(crate) fn warn_of_late_rows(&self, now: Instant) {
        let client::Progress { late_rows, untimed_rows, .. } = self.progress();
        let mut status = self.status();
        if status.untimed_row_warnings.is_due(untimed_rows, now) {
            tracing::warn!(job_id = %self.id, untimed_rows, "rows whose event time is NULL are dropped");
        }
        if status.late_row_warnings.is_due(late_rows, now) {
            let mut text = vec!["late rows are dropped".to_owned()];
            text.extend(late_rows::explain(&late_rows::by_table(status.tasks.values())));
            tracing::warn!(job_id = %self.id, late_rows, "{}", text.join("; "));
        }
    }
}
