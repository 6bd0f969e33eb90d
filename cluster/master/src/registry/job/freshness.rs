//! How current the tables are that a job writes.

use rainstorm_base::time::TimestampMs;
use rainstorm_core::Epoch;
use rainstorm_timeline::Timestamp;
use tokio::sync::watch;

use super::{Job, JobStatus};

/// What the tables of a job contain.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Freshness {
    /// The last checkpoint that this run has published, or 0.
    pub checkpoint: u64,
    /// The time until which they have the results of all rows that the job has read. It does not
    /// advance while a source cannot be read.
    pub as_of_ms: Option<TimestampMs>,
    /// Whether they lack rows of the files that existed when the job started.
    #[doc(hidden)]
    pub has_backlog: bool,
    /// For a view, the last tick that it has begun.
    #[doc(hidden)]
    pub tick: Timestamp,
    /// For a view, whether it is current for as long as its managed inputs do not change.
    #[doc(hidden)]
    pub is_settled: bool,
}

impl JobStatus {
    /// Returns the time as of which the tables are current once they have a checkpoint.
    fn as_of_ms(&self, checkpoint: Epoch) -> Option<TimestampMs> {
        let listed = self.checkpoints.iter().rfind(|it| it.epoch == checkpoint.0);
        let current = listed.filter(|it| it.epoch > self.last_with_obstacle);
        current.map(|it| it.triggered_ms).or(self.freshness.as_of_ms)
    }
}

impl Job {
    /// Returns how current its tables are.
    pub fn freshness(&self) -> Freshness {
        self.status().freshness
    }

    /// Returns a receiver that is notified when its state, its freshness or the notes about its
    /// input change.
    #[doc(hidden)]
    pub fn changes(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn tick_begun(&self, tick: Timestamp) {
        self.status().freshness.tick = tick;
    }

    pub(crate) fn tick_completed(&self, is_restless: bool) {
        self.status().freshness.is_settled = !is_restless;
    }

    /// Returns the last checkpoint that the sinks have published, or 0.
    pub fn published_checkpoint(&self) -> u64 {
        self.status().freshness.checkpoint
    }

    /// Records that the sinks have published a checkpoint.
    pub(crate) fn checkpoint_published(&self, epoch: Epoch) {
        self.measure_tick();
        let status = &mut *self.status();
        let as_of_ms = status.as_of_ms(epoch);
        let has_backlog = epoch.0 <= status.last_with_backlog;
        status.freshness =
            Freshness { checkpoint: epoch.0, as_of_ms, has_backlog, ..status.freshness };
        self.changes.send_replace(());
    }

    /// Records that a checkpoint was not stored, because it equals the last published one.
    pub(crate) fn checkpoint_unchanged(&self, epoch: Epoch) {
        let status = &mut *self.status();
        status.note_unchanged_after_reset(epoch);
        // Its counts are those of the last one, and would otherwise be kept until the next commit.
        status.source_counts.commit(epoch.0);
        let as_of_ms = status.as_of_ms(epoch);
        if status.checkpoints.pop_back_if(|it| it.epoch == epoch.0).is_some() {
            let has_backlog = epoch.0 <= status.last_with_backlog;
            status.freshness =
                Freshness { checkpoint: status.epoch, as_of_ms, has_backlog, ..status.freshness };
            self.changes.send_replace(());
        }
    }
}
