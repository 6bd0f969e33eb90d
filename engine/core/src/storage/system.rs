//! The interface through which the cluster provides system tables to the engine.

use std::fmt::Debug;

use arrow::array::RecordBatch;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use futures::stream::BoxStream;

use crate::Result;
use crate::time::TimestampMs;

/// Provides tables that are not stored in files, such as the cluster's logs.
pub trait SystemTables: Debug + Send + Sync {
    /// Reads all columns of a table. The stream fails with `Invalid` if the table does not exist.
    fn read(&self, scan: SystemScan) -> BoxStream<'static, Result<SystemRows>>;
}

/// A request to read a system table.
#[derive(Debug, Clone)]
pub struct SystemScan {
    /// The table's name.
    pub table: String,
    /// Pushed-down predicates as column, operator and constants. A row may be skipped if, for some
    /// predicate, the comparison is false for all constants.
    pub comparisons: Vec<(String, Operator, Vec<ScalarValue>)>,
    /// `None` to read a snapshot. Otherwise the position from which to follow the table
    /// indefinitely. The initial position is the empty string.
    pub follows: Option<String>,
}

/// A batch of a system table.
#[derive(Debug)]
pub struct SystemRows {
    /// The rows.
    pub rows: RecordBatch,
    /// The position after these rows, if the table is followed.
    pub position: Option<String>,
    /// The watermark after these rows, if the table is followed and it is known.
    pub watermark: Option<TimestampMs>,
    /// The number of corrupt rows that were skipped before these.
    pub skipped: u64,
}
