//! The statements and the background work that maintain the stored data of a table.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::time::Duration;

use async_trait::async_trait;
use datafusion::common::ScalarValue;

use crate::{Epoch, JobId, Result};

/// Selects partitions by the values of some or all partition columns. Each value has the type of
/// its column. An empty list selects all partitions.
pub type PartitionSpec = Vec<(String, ScalarValue)>;

/// An operation on the stored data of a table.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Maintenance {
    /// ALTER TABLE … COMPACT.
    Compact,
    /// ALTER TABLE … DROP PARTITION.
    DropPartitions {
        /// The partitions to remove.
        partitions: Vec<PartitionSpec>,
        /// Whether a spec may select no partition.
        if_exists: bool,
    },
    /// SHOW PARTITIONS.
    ShowPartitions(PartitionSpec),
    /// TRUNCATE TABLE.
    Truncate,
    /// ALTER TABLE … REPAIR.
    Repair,
}

/// The result of a [`Maintenance`] operation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// A confirmation to show to the user.
    Done(String),
    /// The sorted names of partitions, such as `dt=2026-01-01/hr=10`.
    Partitions(Vec<String>),
}

/// The checkpoints to which a job can still be restored. Any later checkpoint may join them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RetainedCheckpoints {
    /// The job, as in [`CommitId::job`](super::CommitId::job).
    pub job: JobId,
    /// Its retained checkpoints and its savepoints. Empty if it will never be rolled back.
    pub checkpoints: BTreeSet<Epoch>,
}

/// The background work on the table of a sink, such as compaction and retention.
///
/// The master runs it beside the job's commits, and once more when the job finishes.
#[async_trait]
pub trait BackgroundMaintenance: Debug + Send + Sync {
    /// Returns the time between rounds while the job commits nothing.
    fn idle_interval(&self) -> Duration;

    /// Stores the job's retained checkpoints with the table. This is called before the first commit
    /// that a restore could undo, at every savepoint, before a round, and when the job ends.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn record(&self, retained: &RetainedCheckpoints) -> Result<()>;

    /// Does one round of work. Rounds of one sink never overlap. A round has a thread of its own,
    /// so it may compute for long, and it may be dropped at any await point.
    ///
    /// # Errors
    /// Any. The job continues, and a later round tries again.
    async fn run(&self) -> Result<()>;

    /// Checks, without changing anything, that the table still has what the job had written at a
    /// checkpoint. This is not called when a job resumes from its latest checkpoint.
    ///
    /// # Errors
    /// `Restore` if it does not; `Storage`.
    async fn check_restore(&self, job: &JobId, checkpoint: Epoch) -> Result<()>;
}
