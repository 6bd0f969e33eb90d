//! The groups as rows of a state table.
//!
//! The rows of a small group share the slot of its id. Each row of a large group has a slot of its
//! own, so that a change writes one row.

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{AsArray as _, Int32Array};
use arrow::datatypes::Int32Type;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::{Error, Result};

use super::OrderedGroups;
use crate::state::memory::pages::ArenaRef;
use crate::state::memory::ranked::{RankedRow, RowChanges};
use crate::state::table::columns::with_column;
use crate::state::table::slots::SlotSet;
use crate::state::{StateReader, StateWriter};

const COPIES: &str = "__copies";

/// The groups that the last snapshot has saved by row.
#[derive(Debug, Default)]
pub(super) struct LargeGroups {
    ids: BTreeSet<u32>,
    /// The slots that the next snapshot deletes.
    deleted: Vec<Range<u64>>,
}

impl LargeGroups {
    /// Deletes all rows of a group, if it is one of these.
    pub(super) fn remove(&mut self, id: u32) {
        if self.ids.remove(&id) {
            self.deleted.push(row_slot(id, 0)..row_slot(id + 1, 0));
        }
    }

    /// Records what a snapshot does with a group that has changed.
    fn update(&mut self, id: u32, changes: Option<&RowChanges>) {
        match changes.and_then(|changes| changes.deleted.as_ref()) {
            Some(numbers) => {
                let slots = numbers.iter().map(|number| row_slot(id, *number));
                self.deleted.extend(slots.map(|slot| slot..slot + 1));
            }
            None => self.remove(id),
        }
        self.ids.extend(changes.map(|_| id));
    }

    fn take_deleted(&mut self) -> SlotSet {
        SlotSet::of(std::mem::take(&mut self.deleted))
    }
}

/// Returns the slot of a numbered row, which is above all ids.
fn row_slot(id: u32, number: u32) -> u64 {
    (u64::from(id) + 1) << 32 | u64::from(number)
}

/// Rows that are about to be written.
#[derive(Default)]
struct Piece {
    ids: Vec<u32>,
    places: Vec<ArenaRef>,
    copies: Vec<i32>,
    slots: Vec<u64>,
}

impl Piece {
    fn push(&mut self, id: u32, row: &RankedRow, slot: u64) {
        self.ids.push(id);
        self.places.push(row.place);
        self.copies.push(row.copies);
        self.slots.push(slot);
    }

    fn is_full(&self) -> bool {
        self.ids.len() >= TARGET_BATCH_ROWS
    }
}

impl OrderedGroups {
    /// Takes an empty snapshot, deleting all saved rows.
    pub(crate) fn write_nothing(&mut self, writer: &mut StateWriter) -> Result<()> {
        while let Some(id) = self.large.ids.first().copied() {
            self.large.remove(id);
        }
        self.table.delete(&self.large.take_deleted(), writer)?;
        self.table.save_nothing(writer)
    }

    /// Writes the small groups that have changed, and the changed rows of the large ones.
    pub(crate) fn write(&mut self, writer: &mut StateWriter) -> Result<()> {
        let mut small = self.table.take_changes(writer)?;
        // Without keys there is a group before the first row.
        small.retain(|id| (*id as usize) < self.groups.len());
        let mut large = Vec::new();
        // With a TTL, each saved row has the time of its group's last write.
        if !writer.wants_all() && !self.table.expires() {
            small.retain(|id| {
                let rows = self.take_changed_rows(*id);
                rows.map(|rows| large.push((*id, rows))).is_none()
            });
            self.table.delete(&self.large.take_deleted(), writer)?;
        }
        let mut piece = Piece::default();
        for id in small {
            self.groups[id as usize].visit(|row| {
                piece.push(id, row, id.into());
                true
            });
            if piece.is_full() {
                self.write_piece(std::mem::take(&mut piece), writer)?;
            }
        }
        for (id, row) in large.iter().flat_map(|(id, rows)| rows.iter().map(|row| (*id, row))) {
            piece.push(id, row, row_slot(id, row.number));
            if piece.is_full() {
                self.write_piece(std::mem::take(&mut piece), writer)?;
            }
        }
        if piece.ids.is_empty() { Ok(()) } else { self.write_piece(piece, writer) }
    }

    /// Returns the rows to write for a group that has changed, or `None` if it is small.
    fn take_changed_rows(&mut self, id: u32) -> Option<Vec<RankedRow>> {
        let group = &mut self.groups[id as usize];
        self.groups_bytes -= group.memory_bytes();
        let changes = group.take_changes(&self.bytes);
        self.groups_bytes += group.memory_bytes();
        self.large.update(id, changes.as_ref());
        changes.map(|changes| changes.rows)
    }

    fn write_piece(&self, piece: Piece, writer: &mut StateWriter) -> Result<()> {
        let Piece { ids, places, copies, slots } = piece;
        let rows = self.decode(&ids, &places)?;
        let rows = with_column(rows, COPIES, Arc::new(Int32Array::from(copies)))?;
        let key_groups = self.table.key_groups(&ids, self.key_group_count);
        self.table.save_in_slots(&ids, rows, key_groups, slots, writer)
    }

    /// Restores the rows, and returns the non-empty groups.
    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<Vec<u32>> {
        let mismatch = |reason: String| Error::Restore { what: "ordered rows".to_owned(), reason };
        let mut groups = Vec::new();
        for (times, rows) in self.table.saved(state)? {
            let columns = self.schema.fields().len();
            let copies = rows.columns().get(columns);
            let Some(copies) = copies.and_then(|copies| copies.as_primitive_opt::<Int32Type>())
            else {
                return Err(mismatch(format!("{} columns", rows.num_columns())));
            };
            let own = rows.columns()[..columns].to_vec();
            let own = record_batch(self.schema.clone(), own, rows.num_rows())
                .map_err(|error| mismatch(error.to_string()))?;
            let ids = self.intern(&own)?;
            self.format.encode(&own, None)?;
            self.table.restore_times(&ids, times.as_ref());
            for (row, id) in ids.iter().enumerate() {
                self.add(*id, row, copies.value(row));
            }
            groups.extend(ids);
        }
        groups.sort_unstable();
        groups.dedup();
        Ok(groups)
    }
}
