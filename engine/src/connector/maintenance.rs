//! The statements that maintain the stored data of a table.

use datafusion::common::ScalarValue;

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
