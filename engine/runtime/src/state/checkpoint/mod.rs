//! The form that state takes in a checkpoint: tables, their writer and reader, and state files.

pub mod file;
pub(super) mod merge;
pub(crate) mod narrow;
pub(super) mod reader;
pub(super) mod takeover;
pub(super) mod writer;

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::views;
use rainstorm_core::connector::SplitState;
use rainstorm_core::memory::Reservation;
use rainstorm_core::{OperatorId, Result};

use super::{Counts, SpilledDelta};

/// One table of an operator's state in a snapshot.
#[derive(Debug, Clone)]
pub struct StateTable {
    /// The table's name, unique within its operator.
    pub name: String,
    /// The version of the table's layout.
    pub version: u16,
    /// Whether the rows are the full table, a delta or tombstones.
    pub kind: StateKind,
    /// The rows. Numeric columns may be frame-of-reference encoded; a
    /// [`StateReader`](super::StateReader) and the file reader decode them.
    pub rows: RecordBatch,
    /// The key group of each row; `None` for a list.
    pub key_groups: Option<Vec<u16>>,
}

impl StateTable {
    /// Returns the decoded size of the rows, in bytes.
    #[must_use]
    pub fn row_bytes(&self) -> usize {
        row_bytes(&self.rows) + self.rows.num_rows() * narrow::saved_bytes(self.rows.schema_ref())
    }

    /// Returns a range of the rows.
    #[must_use]
    pub fn slice(&self, rows: Range<usize>) -> Self {
        Self {
            name: self.name.clone(),
            rows: self.rows.slice(rows.start, rows.len()),
            key_groups: self.key_groups.as_ref().map(|groups| groups[rows].to_vec()),
            ..*self
        }
    }

    /// Keeps the rows of the wanted key groups. A list is kept whole.
    fn of_key_groups(self, is_wanted: impl Fn(u16) -> bool) -> Result<Self> {
        let Some(groups) = &self.key_groups else { return Ok(self) };
        let wanted = groups.iter().map(|group| is_wanted(*group)).collect();
        self.filter(wanted)
    }

    /// Keeps the rows whose bits are set, and releases the memory of the others.
    fn filter(self, stays: BooleanBuffer) -> Result<Self> {
        if stays.count_set_bits() == stays.len() {
            return Ok(self);
        }
        let key_groups =
            self.key_groups.map(|groups| stays.set_indices().map(|row| groups[row]).collect());
        let rows = filter_record_batch(&self.rows, &BooleanArray::new(stays, None))
            .map_err(|error| rainstorm_core::Error::compute("select rows of state", error))?;
        Ok(Self { rows: views::compact(&rows), key_groups, ..self })
    }
}

/// How a [`StateTable`] relates to earlier snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StateKind {
    /// Rows that belong to this snapshot only.
    Full,
    /// Rows that stay live until a later tombstone names their slot, which is the last column.
    Delta {
        /// The subtask that assigned the slots.
        subtask: u32,
    },
    /// Slots whose rows in earlier deltas of the table are deleted.
    Tombstones {
        /// The subtask that assigned the slots.
        subtask: u32,
    },
}

/// The state of one subtask at one barrier.
#[derive(Debug, Clone, Default)]
pub struct TaskSnapshot {
    /// Tables by operator.
    pub operators: BTreeMap<OperatorId, Vec<StateTable>>,
    /// Further deltas, whose rows are on local disk.
    pub spilled: Vec<(OperatorId, SpilledDelta)>,
    /// For a source: all splits assigned to the subtask, including finished ones. They are separate
    /// from the tables because a restore reassigns them before any task runs.
    pub splits: Vec<SplitState>,
    /// Reservations that count the tables against the memory budget until they are written.
    pub holds: Vec<Arc<Reservation>>,
    /// The size of the state of the subtask's operators, in memory and spilled, in bytes.
    pub held_bytes: usize,
    /// The subtask's row counts at the barrier.
    pub counts: Counts,
    /// The time between the first and the last barrier on the subtask's inputs.
    pub alignment: Duration,
}
