//! Collects the state tables that an operator writes at a barrier.

use std::sync::Arc;

use arrow::array::{RecordBatch, UInt64Array};
use rainstorm_core::batch::size::own_bytes;
use rainstorm_core::memory::Reservation;
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::{OperatorId, Result};

use super::merge::gather;
use super::{StateKind, StateTable};
use crate::state::SpilledDelta;
use crate::state::spill::writer::{Run, RunWriter};
use crate::state::table::columns::with_column;
use crate::state::table::slots::SlotSet;

/// The bytes of state that an operator copies before it accounts for them.
pub(crate) const PIECE_BYTES: usize = 32 << 20;

/// Collects the tables of one operator's snapshot. A large table may come in several pieces.
#[derive(Debug, Default)]
pub struct StateWriter {
    subtask: u32,
    tables: Vec<StateTable>,
    /// Counts the copied state against the memory budget, if there is one.
    hold: Option<Reservation>,
    /// Whether the writer gives up before it fills the budget.
    is_tentative: bool,
    /// The version of the job's SQL semantics, if it is known.
    semantics: Option<SemanticsVersion>,
    /// During an eviction, the destination of the tables that are spilled.
    runs: Option<RunWriter>,
    spilled: Vec<SpilledDelta>,
    /// The decoded size of all the operator's spilled state.
    spilled_bytes: usize,
}

impl StateWriter {
    /// Creates an empty writer. The memory of its tables is added to `hold`.
    #[must_use]
    pub fn new(subtask: usize, hold: Option<Reservation>) -> Self {
        Self { subtask: subtask as u32, hold, ..Self::default() }
    }

    /// Sets the version of the job's SQL semantics.
    pub(crate) fn with_semantics(self, semantics: Option<SemanticsVersion>) -> Self {
        Self { semantics, ..self }
    }

    /// Returns whether the snapshot may have the tables that came with a version of SQL semantics.
    /// A job has that version only if all nodes know it, and earlier releases refuse its checkpoints.
    pub(crate) fn allows_tables_of(&self, version: SemanticsVersion) -> bool {
        self.semantics >= Some(version)
    }

    /// Creates a writer that takes an operator's whole state, and spills it.
    pub(crate) fn evicting(runs: RunWriter) -> Self {
        Self { runs: Some(runs), ..Self::default() }
    }

    /// Creates a writer for a part of this snapshot, to be [appended](Self::append).
    pub(crate) fn beside(&self, is_tentative: bool) -> Result<Self> {
        let hold = self.hold.as_ref().map(|hold| hold.beside(0)).transpose()?;
        let Self { subtask, semantics, .. } = *self;
        Ok(Self { subtask, hold, is_tentative, semantics, ..Self::default() })
    }

    pub(crate) fn append(&mut self, other: Self) {
        self.tables.extend(other.tables);
        if let Some((hold, other)) = self.hold.as_mut().zip(other.hold) {
            hold.absorb(other);
        }
    }

    /// Lets an operator within another one write its tables, whose names get a prefix.
    pub(crate) fn nested(
        &mut self,
        prefix: &str,
        write: impl FnOnce(&mut Self) -> Result<()>,
    ) -> Result<()> {
        let mut nested = self.beside(false)?;
        write(&mut nested)?;
        nested.tables.iter_mut().for_each(|table| table.name.insert_str(0, prefix));
        self.append(nested);
        Ok(())
    }

    /// Returns whether all rows must be written, including those of earlier snapshots. The operator
    /// takes no further snapshot.
    pub(crate) fn wants_all(&self) -> bool {
        self.runs.is_some()
    }

    pub(crate) fn subtask(&self) -> u32 {
        self.subtask
    }

    pub(crate) fn tables(&self) -> &[StateTable] {
        &self.tables
    }

    /// Adds a delta whose rows are on disk.
    pub(crate) fn spilled(&mut self, delta: SpilledDelta) {
        self.spilled.push(delta);
    }

    /// Records the decoded size of all the operator's spilled state.
    pub(crate) fn count_spilled(&mut self, bytes: usize) {
        self.spilled_bytes = bytes;
    }

    /// Removes the spilled deltas, and returns them with the [size](Self::count_spilled).
    pub(crate) fn take_spilled(&mut self) -> (Vec<SpilledDelta>, usize) {
        (std::mem::take(&mut self.spilled), self.spilled_bytes)
    }

    /// Ends an eviction. Returns the tables that are not spilled, and the runs of the others.
    pub(crate) fn finish_eviction(self) -> Result<(Vec<StateTable>, Vec<Run>)> {
        Ok((self.tables, self.runs.map_or(Ok(Vec::new()), RunWriter::finish)?))
    }

    /// Adds rows to a list, which every subtask receives in full on restore.
    ///
    /// # Errors
    /// `Memory` if the budget is exceeded.
    pub fn list(&mut self, name: &str, version: u16, rows: RecordBatch) -> Result<()> {
        self.push(name, version, StateKind::Full, rows, None)
    }

    /// Adds rows to a keyed table that is written in full.
    pub(crate) fn keyed(
        &mut self,
        name: &str,
        version: u16,
        rows: RecordBatch,
        key_groups: Vec<u16>,
    ) -> Result<()> {
        self.rows(name, version, rows, Some(key_groups), None)
    }

    /// Deletes the rows that earlier deltas wrote into `slots`.
    pub(crate) fn tombstones(&mut self, name: &str, version: u16, slots: &SlotSet) -> Result<()> {
        if self.wants_all() {
            return Ok(());
        }
        self.push(
            name,
            version,
            StateKind::Tombstones { subtask: self.subtask },
            slots.to_rows()?,
            None,
        )
    }

    /// Adds rows to a delta, each with its key group and slot.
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

    /// Adds rows: a delta if they have slots, and a full table otherwise.
    pub(crate) fn rows(
        &mut self,
        name: &str,
        version: u16,
        rows: RecordBatch,
        key_groups: Option<Vec<u16>>,
        slots: Option<Vec<u64>>,
    ) -> Result<()> {
        if let Some(runs) = &mut self.runs
            && let Some(table) = runs.layout().find(name)
        {
            return runs.push(table, &rows);
        }
        let Some(slots) = slots else {
            return self.push(name, version, StateKind::Full, rows, key_groups);
        };
        let rows = with_column(rows, "$slot", Arc::new(UInt64Array::from(slots)))?;
        self.push(name, version, StateKind::Delta { subtask: self.subtask }, rows, key_groups)
    }

    /// Concatenates the small pieces of each table.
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
            // Buffers shared with the operator are already counted in its state.
            let groups = key_groups.as_ref().map_or(0, Vec::capacity);
            let bytes = own_bytes([&rows]) + groups * size_of::<u16>();
            if self.is_tentative { hold.grow_if_spare(bytes) } else { hold.grow(bytes) }?;
        }
        let name = name.to_owned();
        self.tables.push(StateTable { name, version, kind, rows, key_groups });
        Ok(())
    }

    /// Returns the tables and their memory reservation.
    #[must_use]
    pub fn finish(self) -> (Vec<StateTable>, Option<Reservation>) {
        (self.tables, self.hold)
    }
}
