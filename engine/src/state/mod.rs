//! What operators keep, and how it is written into checkpoints.
//!
//! An operator writes its state as named tables of Arrow rows. Keyed tables carry the key group
//! of each row, so that a checkpoint can be read back by other subtasks than wrote it; lists do
//! not, and are handed to every subtask, which takes what is its own.
//!
//! What is small or soon gone is written in full. All else is written as deltas: tombstones for the
//! rows that have changed since the snapshot before, and then those that there are now.

pub(crate) mod chains;
pub mod file;
pub(crate) mod group_table;
pub(crate) mod keyed_table;
pub(crate) mod lists;
mod merge;
pub(crate) mod narrow;
pub(crate) mod pages;
pub(crate) mod parted_table;
pub(crate) mod ranked;
pub(crate) mod slots;
pub(crate) mod timers;
pub(crate) mod ttl;

use std::collections::BTreeMap;
use std::ops::{AddAssign, Range};
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch, UInt64Array};
use arrow::buffer::BooleanBuffer;
use arrow::compute::filter_record_batch;
use arrow::datatypes::{Field, Schema};

use crate::connector::SplitState;
use crate::held::{own_bytes, row_bytes};
use crate::memory::Hold;
use crate::migration::Upgrader;
use crate::{OperatorId, Result, views};
pub use merge::{Merger, StateTables, gather};
use slots::SlotSet;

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

/// Puts a column behind those of a batch.
pub(crate) fn with_column(rows: RecordBatch, name: &str, column: ArrayRef) -> Result<RecordBatch> {
    let (schema, mut columns, _) = rows.into_parts();
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new(name, column.data_type().clone(), false)));
    columns.push(column);
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)
        .map_err(|error| crate::Error::compute(format!("add {name} to rows of state"), error))
}

/// What operators copy of their state at a time, in bytes. It is counted before more is copied.
pub(crate) const PIECE_BYTES: usize = 32 << 20;

/// Collects the tables of one operator's snapshot. A large table may come in several pieces.
#[derive(Debug, Default)]
pub struct StateWriter {
    subtask: u32,
    tables: Vec<StateTable>,
    /// Counts what is copied, where somebody keeps books.
    hold: Option<Hold>,
}

impl StateWriter {
    /// Starts without tables, whose memory counts in `hold`.
    #[must_use]
    pub fn new(subtask: usize, hold: Option<Hold>) -> Self {
        Self { subtask: subtask as u32, tables: Vec::new(), hold }
    }

    /// Adds a full list, which is handed to every subtask on restore.
    ///
    /// # Errors
    /// `Memory` where it is over the budget.
    pub fn list(&mut self, name: &str, version: u16, rows: RecordBatch) -> Result<()> {
        self.push(name, version, StateKind::Full, rows, None)
    }

    /// Adds rows of this snapshot alone, each with its key group.
    pub(crate) fn keyed(
        &mut self,
        name: &str,
        version: u16,
        rows: RecordBatch,
        key_groups: Vec<u16>,
    ) -> Result<()> {
        self.rows(name, version, rows, Some(key_groups), None)
    }

    /// Voids rows of earlier deltas.
    pub(crate) fn tombstones(&mut self, name: &str, version: u16, slots: &SlotSet) -> Result<()> {
        self.push(
            name,
            version,
            StateKind::Tombstones { subtask: self.subtask },
            slots.to_rows()?,
            None,
        )
    }

    /// Adds rows to those of earlier deltas, each with its key group and slot.
    pub(crate) fn delta(
        &mut self,
        name: &str,
        version: u16,
        rows: RecordBatch,
        key_groups: Vec<u16>,
        slots: Vec<u64>,
    ) -> Result<()> {
        self.rows(name, version, rows, Some(key_groups), Some(slots))
    }

    /// Adds rows, which are a delta where they have slots.
    fn rows(
        &mut self,
        name: &str,
        version: u16,
        rows: RecordBatch,
        key_groups: Option<Vec<u16>>,
        slots: Option<Vec<u64>>,
    ) -> Result<()> {
        let Some(slots) = slots else {
            return self.push(name, version, StateKind::Full, rows, key_groups);
        };
        let rows = with_column(rows, "$slot", Arc::new(UInt64Array::from(slots)))?;
        self.push(name, version, StateKind::Delta { subtask: self.subtask }, rows, key_groups)
    }

    /// Puts small pieces of each table together.
    pub(crate) fn gather(&mut self) -> Result<()> {
        let pieces =
            self.tables.extract_if(.., |it| !matches!(it.kind, StateKind::Tombstones { .. }));
        let gathered = gather(pieces.map(|table| (OperatorId(0), table)).collect())?;
        self.tables.extend(gathered.into_iter().map(|(_, table)| table));
        Ok(())
    }

    fn push(
        &mut self,
        name: &str,
        version: u16,
        kind: StateKind,
        rows: RecordBatch,
        key_groups: Option<Vec<u16>>,
    ) -> Result<()> {
        if rows.num_rows() == 0 {
            return Ok(());
        }
        if let Some(hold) = &mut self.hold {
            // The operator's own books have what it shares.
            let groups = key_groups.as_ref().map_or(0, Vec::capacity);
            hold.grow(own_bytes([&rows]) + groups * size_of::<u16>())?;
        }
        let name = name.to_owned();
        self.tables.push(StateTable { name, version, kind, rows, key_groups });
        Ok(())
    }

    /// Returns the tables that were added, and what they count in.
    #[must_use]
    pub fn finish(self) -> (Vec<StateTable>, Option<Hold>) {
        (self.tables, self.hold)
    }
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

/// Rows that were counted up to some point.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Counts {
    /// Taken from the source or the input channels.
    pub rows_in: u64,
    /// Given to the sink or the output channels, once for each edge.
    pub rows_out: u64,
    /// Dropped for being late.
    pub late_rows: u64,
    /// Dropped for having no event time.
    pub untimed_rows: u64,
    /// Malformed and skipped.
    pub skipped_rows: u64,
    /// Retractions whose row had not come by the end, or within the time to live.
    pub unmatched_retractions: u64,
    /// Retractions that were dropped since their row had outlived its time.
    pub expired_retractions: u64,
    /// Keys of a table of upserts for which the query had several rows at once.
    pub crowded_keys: u64,
}

impl AddAssign for Counts {
    fn add_assign(&mut self, other: Self) {
        self.rows_in += other.rows_in;
        self.rows_out += other.rows_out;
        self.late_rows += other.late_rows;
        self.untimed_rows += other.untimed_rows;
        self.skipped_rows += other.skipped_rows;
        self.unmatched_retractions += other.unmatched_retractions;
        self.expired_retractions += other.expired_retractions;
        self.crowded_keys += other.crowded_keys;
    }
}

/// What one operator of one subtask gets back from a checkpoint.
#[derive(Debug, Clone, Default)]
pub struct StateReader {
    tables: Vec<StateTable>,
    key_groups: Range<u16>,
    upgrader: Option<Upgrader>,
}

impl StateReader {
    /// Makes a reader of the tables that all subtasks of an operator wrote, deltas in their order; keyed rows outside
    /// `key_groups` are left out when they are read.
    #[must_use]
    pub fn new(tables: Vec<StateTable>, key_groups: Range<u16>) -> Self {
        Self { tables, key_groups, upgrader: None }
    }

    /// Converts tables of earlier versions while they are read.
    pub(crate) fn upgraded_by(self, upgrader: Upgrader) -> Self {
        Self { upgrader: Some(upgrader), ..self }
    }

    /// Tells whether nothing was written.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty()
    }

    /// Returns the rows of a keyed table that belong to this subtask's key groups.
    ///
    /// # Errors
    /// `Restore` where the table has a newer version, or an older one that cannot be upgraded.
    pub fn keyed(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    /// Returns the rows that all subtasks wrote into a list.
    ///
    /// # Errors
    /// `Restore` where the table has a newer version, or an older one that cannot be upgraded.
    pub fn list(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        self.read(name, version)
    }

    fn read(&self, name: &str, version: u16) -> Result<Vec<RecordBatch>> {
        let mut found = Vec::new();
        let named = self.tables.iter().filter(|table| table.name == name);
        let named = named.map(|table| (OperatorId(0), table.clone())).collect();
        for (_, mut table) in Merger::default().older(named)? {
            let stored = table.version;
            let upgrader =
                self.upgrader.as_ref().filter(|_| Upgrader::upgrades(name, stored..version));
            if stored != version && upgrader.is_none() {
                return Err(crate::Error::Restore {
                    what: format!("state table {name}"),
                    reason: format!("it has version {stored}, this build reads {version}"),
                });
            }
            if table.kind != StateKind::Full {
                slots::numbers(table.rows.columns().last())?;
                table.rows.remove_column(table.rows.num_columns() - 1);
            }
            let rows = table.of_key_groups(|group| self.key_groups.contains(&group))?.rows;
            if rows.num_rows() > 0 {
                let rows = narrow::widen(&rows);
                let rows = rows.map_err(|error| crate::Error::compute("widen state", error))?;
                found.push(match upgrader {
                    Some(upgrader) => upgrader.upgrade(name, stored..version, rows)?,
                    None => rows,
                });
            }
        }
        Ok(found)
    }
}
