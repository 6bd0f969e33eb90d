//! Collects the state tables that an operator writes at a barrier.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt64Array};

use super::merge::gather;
use super::{StateKind, StateTable};
use crate::batch::size::own_bytes;
use crate::memory::Hold;
use crate::state::table::columns::with_column;
use crate::state::table::slots::SlotSet;
use crate::{OperatorId, Result};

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
    pub(crate) fn rows(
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
