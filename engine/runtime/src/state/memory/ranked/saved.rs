//! Tracks which rows of a large group have changed since the last snapshot.
//!
//! Such a group is *saved by row*: a snapshot numbers each row that it writes, and a later one
//! deletes the row by that number.

use super::{ManyRows, RankedRow, RankedRows, RowBytes};
use crate::state::memory::pages::ArenaRef;

/// The number of a row that the last snapshot lacks, or has with another multiplicity.
pub(super) const UNSAVED: u32 = 0;
/// A group with fewer distinct rows is saved whole, which needs no tracking.
const ROWS_MIN: usize = 64;

/// The changes of a group since its last snapshot.
#[derive(Debug, Default)]
pub(super) struct SavedRows {
    last_number: u32,
    deleted: Vec<u32>,
    /// The changed rows. They may be repeated, or have left the group.
    unsaved: Vec<ArenaRef>,
}

/// The changes that a snapshot writes for a group that is saved by row.
#[derive(Debug)]
pub(crate) struct RowChanges {
    /// The numbers of the rows to delete; `None` for all of them.
    pub(crate) deleted: Option<Vec<u32>>,
    /// The rows to write, with their new numbers.
    pub(crate) rows: Vec<RankedRow>,
}

impl SavedRows {
    /// Records the change of a row in a group of `rows` rows. Tracking ends once it would cost more
    /// than writing the whole group.
    #[inline]
    pub(super) fn note_change(tracked: &mut Option<Box<Self>>, row: &mut RankedRow, rows: usize) {
        let Some(saved) = tracked else { return };
        if row.number != UNSAVED {
            saved.deleted.push(std::mem::replace(&mut row.number, UNSAVED));
        }
        saved.unsaved.push(row.place);
        let numbers_left = (u32::MAX - saved.last_number) as usize;
        if saved.unsaved.len() > rows.min(numbers_left) {
            *tracked = None;
        }
    }

    fn assign_number(&mut self, row: &mut RankedRow) -> RankedRow {
        self.last_number += 1;
        row.number = self.last_number;
        *row
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of::<Self>()
            + self.deleted.capacity() * size_of::<u32>()
            + self.unsaved.capacity() * size_of::<ArenaRef>()
    }
}

impl ManyRows {
    /// Lists the changed rows again, after their bytes have moved.
    pub(super) fn list_unsaved(&mut self) {
        let Some(saved) = &mut self.saved else { return };
        let unsaved = self.runs.iter().flatten().filter(|row| row.number == UNSAVED);
        // The capacity stays, because it has been counted as memory.
        saved.unsaved.clear();
        saved.unsaved.extend(unsaved.map(|row| row.place));
    }
}

impl RankedRows {
    /// Returns the changes since the last call, or `None` if the group is to be saved whole.
    pub(crate) fn take_changes(&mut self, bytes: &RowBytes) -> Option<RowChanges> {
        let Self::Many(many) = self else { return None };
        let Some(mut saved) = many.saved.take() else {
            if many.rows < ROWS_MIN {
                return None;
            }
            let saved = many.saved.insert(Box::default());
            let rows = many.runs.iter_mut().flatten().map(|row| saved.assign_number(row));
            return Some(RowChanges { deleted: None, rows: rows.collect() });
        };
        let mut rows = Vec::new();
        for place in std::mem::take(&mut saved.unsaved) {
            if let (run, Ok(index)) = many.search(bytes, bytes.get(place))
                && many.runs[run][index].number == UNSAVED
            {
                rows.push(saved.assign_number(&mut many.runs[run][index]));
            }
        }
        let deleted = Some(std::mem::take(&mut saved.deleted));
        many.saved = Some(saved);
        Some(RowChanges { deleted, rows })
    }
}
