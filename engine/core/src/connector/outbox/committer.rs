//! Tables whose writers stage files in the table itself, and whose commits run on a worker.

use async_trait::async_trait;

use super::ledger::Checkpoint;
use crate::connector::Committable;
use crate::{JobId, Result};

/// The output of all writers of a sink for one committed checkpoint.
#[derive(Debug, Clone)]
pub struct TableCommit {
    /// The job, by the name that no other job ever has.
    pub run: JobId,
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// Its committables. There may be none.
    pub committables: Vec<Committable>,
    /// Whether all output must reach the table now. Otherwise it may wait in the checkpoint store.
    pub is_due: bool,
    /// Whether it is the job's final checkpoint.
    pub is_last: bool,
}

/// Commits to one table. The master orders and retries the calls as it does for an outbox. Repeated,
/// late and concurrent calls, also in other processes, must commit nothing twice.
#[async_trait]
pub trait TableCommitter: Send + Sync {
    /// Checks that a job may resume from a checkpoint. This runs on the master.
    ///
    /// # Errors
    /// `Invalid` if the table has later output of the job.
    async fn check_restore(&self, run: &JobId, restored: Checkpoint) -> Result<()>;

    /// Accepts the output of a checkpoint. Returns whether the table has changed.
    ///
    /// # Errors
    /// An error that is not transient suspends the job.
    async fn publish(&self, commit: &TableCommit) -> Result<bool>;

    /// Does a bounded amount of maintenance after a commit. It may be dropped at any await point.
    ///
    /// # Errors
    /// Any. The job continues with a warning.
    async fn run_maintenance(&self, run: &JobId) -> Result<()>;
}
