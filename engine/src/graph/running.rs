//! What is computed OVER the rows of each key up to each row.

use datafusion::common::ScalarValue;

use super::{AggregateCall, SortKey};

/// Output columns: those of the input, then one per call.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningAggregateSpec {
    /// Indices of the key columns; without any, all rows are taken together, in one subtask.
    pub keys: Vec<usize>,
    /// An event time that rises, and what rows of one time are ordered by before their other columns. Empty where
    /// rows are taken as they arrive.
    pub order_by: Vec<SortKey>,
    /// What is computed.
    pub calls: Vec<RunningCall>,
}

/// An aggregate of a frame. ROW_NUMBER is a count, and LAG the greatest value of a frame of one row.
#[derive(Debug, Clone, PartialEq)]
pub struct RunningCall {
    /// It gets rows in their order.
    pub aggregate: AggregateCall,
    /// Which rows.
    pub frame: RunningFrame,
    /// The result of the first rows of a key, before any has entered a frame of ROWS.
    pub default: Option<ScalarValue>,
}

/// How far before a row its frame lies.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RunningFrame {
    /// RANGE: distances are in the unit of the time, and peers have one result. Else they are numbers of ROWS.
    pub is_range: bool,
    /// `None` for UNBOUNDED PRECEDING.
    pub start: Option<i64>,
    /// 0 for CURRENT ROW.
    pub end: i64,
}

impl std::fmt::Display for RunningFrame {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let start = self.start.map_or_else(|| "UNBOUNDED".to_owned(), |start| start.to_string());
        write!(
            f,
            "{} {start} TO {} PRECEDING",
            if self.is_range { "RANGE" } else { "ROWS" },
            self.end
        )
    }
}
