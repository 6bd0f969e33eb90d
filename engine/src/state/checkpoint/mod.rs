//! The form that state takes in a checkpoint: tables, their writer and reader, and state files.

pub mod file;
pub(super) mod merge;
pub(crate) mod narrow;
pub(super) mod reader;
pub(super) mod writer;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;

use super::Counts;
use crate::batch::size::row_bytes;
use crate::batch::views;
use crate::connector::SplitState;
use crate::memory::Hold;
use crate::{OperatorId, Result};

/// One table of an operator's state in a snapshot.
#[derive(Debug, Clone)]
pub struct StateTable {
    /// The table's name, unique within its operator.
    pub name: String,
    /// The version of the table's layout, raised when the code changes it.
    pub version: u16,
    /// Whether the rows are all there is or changes since the snapshot before.
    pub kind: StateKind,
    /// The rows. Their numbers may be narrowed until a reader or a file gives them back.
    pub rows: RecordBatch,
    /// The key group of each row; `None` for a list.
    pub key_groups: Option<Vec<u16>>,
}

impl StateTable {
    /// Returns what its rows take once they are read back, in bytes.
    #[must_use]
    pub fn row_bytes(&self) -> usize {
        row_bytes(&self.rows) + self.rows.num_rows() * narrow::saved_bytes(self.rows.schema_ref())
    }

    /// Returns some of its rows.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Self {
        Self {
            name: self.name.clone(),
            rows: self.rows.slice(rows.start, rows.len()),
            key_groups: self.key_groups.as_ref().map(|groups| groups[rows].to_vec()),
            ..*self
        }
    }

    /// Keeps the rows of some key groups, and all of a list.
    fn of_key_groups(self, is_wanted: impl Fn(u16) -> bool) -> Result<Self> {
        let Some(groups) = &self.key_groups else { return Ok(self) };
        let wanted = groups.iter().map(|group| is_wanted(*group)).collect();
        self.filter(wanted)
    }

    /// Keeps the rows whose bits are set, and nothing of the others.
    fn filter(self, stays: BooleanBuffer) -> Result<Self> {
        if stays.count_set_bits() == stays.len() {
            return Ok(self);
        }
        let key_groups =
            self.key_groups.map(|groups| stays.set_indices().map(|row| groups[row]).collect());
        let rows = filter_record_batch(&self.rows, &BooleanArray::new(stays, None))
            .map_err(|error| crate::Error::compute("select rows of state", error))?;
        Ok(Self { rows: views::compact(&rows), key_groups, ..self })
    }
}

/// Whether a table of a snapshot stands for itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateKind {
    /// Rows of this snapshot alone.
    Full,
    /// Rows that stand until tombstones name their slots, which are their last column.
    Delta {
        /// Whose slots these are.
        subtask: u32,
    },
    /// Slots whose rows in earlier deltas of the table are void.
    Tombstones {
        /// Whose slots these are.
        subtask: u32,
    },
}

/// The state of one subtask: per operator the tables that its operators wrote at one barrier.
#[derive(Debug, Clone, Default)]
pub struct TaskSnapshot {
    /// Tables by operator.
    pub operators: BTreeMap<OperatorId, Vec<StateTable>>,
    /// For a source: all splits that the subtask was given, finished ones too. They are kept
    /// apart from the tables because a restore deals them out anew, before any task runs.
    pub splits: Vec<SplitState>,
    /// Keep its tables in the books until they are written.
    pub holds: Vec<Arc<Hold>>,
    /// What its operators hold, in bytes.
    pub held_bytes: usize,
    /// What the subtask has counted by then.
    pub counts: Counts,
    /// How long it waited from the first to the last of its inputs' barriers.
    pub alignment: Duration,
}
