//! What the system around the engine knows of itself.

use std::fmt::Debug;

use arrow::array::RecordBatch;
use datafusion::common::ScalarValue;
use datafusion::logical_expr::Operator;
use futures::stream::BoxStream;

use crate::Result;
use crate::time::TimestampMs;

/// Tables that are in no file, such as the lines that have been logged.
pub trait SystemTables: Debug + Send + Sync {
    /// Reads a table, with all its columns. It fails with `Invalid` where there is no such table.
    fn read(&self, scan: SystemScan) -> BoxStream<'static, Result<SystemRows>>;
}

/// What is read of a table.
#[derive(Debug, Clone)]
pub struct SystemScan {
    /// The table's name.
    pub table: String,
    /// Comparisons of columns with constants. Rows that fail one, with each of its constants, need not be read.
    pub comparisons: Vec<(String, Operator, Vec<ScalarValue>)>,
    /// `None` for the table as it is now. Else it is followed for ever from this position on, the first of
    /// which is empty.
    pub follows: Option<String>,
}

/// Some rows of a table.
#[derive(Debug)]
pub struct SystemRows {
    /// The rows.
    pub rows: RecordBatch,
    /// The position behind them, where the table is followed.
    pub position: Option<String>,
    /// The time up to which all rows have come, where it is followed and that is known.
    pub watermark: Option<TimestampMs>,
    /// How many rows before them were left out for being damaged.
    pub skipped: u64,
}
