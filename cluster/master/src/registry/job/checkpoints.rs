//! The recent checkpoints of a job.

use rainstorm_base::time::TimestampMs;
use rainstorm_core::Epoch;
use rainstorm_jobs::WorkerId;
use rainstorm_proto::client;
use rainstorm_proto::master::SnapshotReport;

use super::Job;

/// How many recent checkpoints are listed.
const REMEMBERED_CHECKPOINTS: usize = 10;

impl Job {
    /// Records that a checkpoint has been triggered.
    pub(crate) fn checkpoint_triggered(&self, epoch: Epoch, now: TimestampMs) {
        self.status().note_trigger_after_reset(epoch);
        let checkpoints = &mut self.status().checkpoints;
        if checkpoints.back().is_some_and(|last| last.epoch == epoch.0) {
            return;
        }
        if checkpoints.len() == REMEMBERED_CHECKPOINTS {
            checkpoints.pop_front();
        }
        let (epoch, triggered_ms) = (epoch.0, now);
        let started = client::Checkpoint { epoch, triggered_ms, ..client::Checkpoint::default() };
        checkpoints.push_back(started);
    }

    /// Records the size of a checkpoint's state.
    pub(crate) fn checkpoint_written(&self, epoch: u64, state_bytes: u64) {
        self.checkpoint(epoch, |checkpoint| checkpoint.state_bytes = state_bytes);
    }

    /// Records a worker's row counts, alignment time and written bytes for a checkpoint.
    pub(crate) fn checkpoint_reported(&self, worker: &WorkerId, report: &SnapshotReport) {
        if let Some(progress) = &report.progress {
            self.status().source_counts.report(report.epoch, worker, &progress.sources);
        }
        if report.has_backlog {
            let last = &mut self.status().last_with_backlog;
            *last = report.epoch.max(*last);
        }
        self.checkpoint(report.epoch, |checkpoint| {
            checkpoint.alignment_ms = checkpoint.alignment_ms.max(report.alignment_ms);
            checkpoint.written_bytes += report.written_bytes;
        });
    }

    /// Records that a checkpoint was aborted.
    pub(crate) fn checkpoint_failed(&self, epoch: Epoch, error: &str) {
        self.checkpoint(epoch.0, |checkpoint| error.clone_into(&mut checkpoint.error));
    }

    pub(super) fn checkpoint(&self, epoch: u64, change: impl FnOnce(&mut client::Checkpoint)) {
        let checkpoints = &mut self.status().checkpoints;
        if let Some(checkpoint) = checkpoints.iter_mut().rev().find(|it| it.epoch == epoch) {
            change(checkpoint);
        }
    }
}
