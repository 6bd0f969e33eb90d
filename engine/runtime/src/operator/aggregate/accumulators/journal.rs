//! The changes of the values of large groups, so that a snapshot need not write all their values.

use std::borrow::Borrow as _;

use arrow::array::ArrayRef;
use hashbrown::HashMap;
use rainstorm_core::Result;
use rainstorm_core::batch::TARGET_BATCH_ROWS;

use super::lists;
use super::values::Values;

/// A group with fewer values is saved whole.
const VALUES_MIN: usize = 128;

/// An accumulator that stores each group's values with their counts.
///
/// A *large* group is missing from the lists of its [state](super::GroupAccumulator::state). Its
/// counts are the sums of those that [`take_changes`](Self::take_changes) has returned.
pub(crate) trait ValueLists {
    /// Returns the groups whose earlier changes are outdated. Those that still exist are saved in full.
    fn take_outdated(&mut self) -> Vec<u32>;

    /// Returns the changes of the large groups among `ids`. Those of a group that has just become
    /// large are all its values.
    fn take_changes(&mut self, ids: &[u32]) -> Result<Option<ValueChanges>>;

    /// Makes all groups part of the state again.
    fn end_journal(&mut self);

    /// Adds changes, whose columns begin with [`ValueChanges::lists`].
    fn restore_changes(&mut self, ids: &[u32], state: &[ArrayRef]) -> Result<()>;
}

/// Rows with changes of counts. A group may have several.
pub(crate) struct ValueChanges {
    pub(crate) ids: Vec<u32>,
    /// A list of values and a list of their changes.
    pub(crate) lists: Vec<ArrayRef>,
}

/// The changes of the large groups since the last snapshot.
pub(super) struct Journal<V: Values> {
    groups: HashMap<u32, Entries<V::Owned>>,
    outdated: Vec<u32>,
    entries_bytes: usize,
}

struct Entries<T> {
    changes: Vec<(T, i64)>,
    /// After this many more changes the group is saved in full. Its saved changes therefore never
    /// outnumber the values that it began with.
    room: usize,
}

impl<V: Values> Default for Journal<V> {
    fn default() -> Self {
        Self { groups: HashMap::new(), outdated: Vec::new(), entries_bytes: 0 }
    }
}

impl<V: Values> Journal<V> {
    pub(super) fn is_large(&self, id: u32) -> bool {
        self.groups.contains_key(&id)
    }

    /// Records a change of a value's count, if its group is large.
    #[inline]
    pub(super) fn record(&mut self, id: u32, value: &V::Borrowed, change: i64) {
        let Some(entries) = self.groups.get_mut(&id) else { return };
        if entries.room == 0 {
            return self.remove(id);
        }
        entries.room -= 1;
        entries.changes.push((value.into(), change));
        self.entries_bytes += Self::entry_bytes(value);
    }

    /// Ends the journal of a group.
    pub(super) fn remove(&mut self, id: u32) {
        if let Some(entries) = self.groups.remove(&id) {
            self.release(&entries.changes);
            self.outdated.push(id);
        }
    }

    /// See [`ValueLists::take_outdated`].
    pub(super) fn take_outdated(&mut self) -> Vec<u32> {
        std::mem::take(&mut self.outdated)
    }

    /// See [`ValueLists::take_changes`]. `all` returns the values of a group with their counts.
    pub(super) fn take_changes<'a, All: Iterator<Item = (&'a V::Owned, i64)>>(
        &mut self,
        ids: &[u32],
        converter: &V,
        all: impl Fn(u32) -> All,
    ) -> Result<Option<ValueChanges>> {
        let mut recorded = Vec::new();
        let mut changes: Vec<(u32, &V::Owned, i64)> = Vec::new();
        for &id in ids {
            if let Some(entries) = self.groups.get_mut(&id) {
                recorded.push((id, std::mem::take(&mut entries.changes)));
            } else if all(id).nth(VALUES_MIN - 1).is_some() {
                let before = changes.len();
                changes.extend(all(id).map(|(value, count)| (id, value, count)));
                let room = changes.len() - before;
                self.groups.insert(id, Entries { changes: Vec::new(), room });
            }
        }
        for (id, entries) in &recorded {
            self.release(entries);
            changes.extend(entries.iter().map(|(value, change)| (*id, value, *change)));
        }
        if changes.is_empty() {
            return Ok(None);
        }
        let groups = changes.chunk_by(|one, next| one.0 == next.0);
        let rows = groups.flat_map(|group| group.chunks(TARGET_BATCH_ROWS));
        let (ids, lengths): (Vec<_>, Vec<_>) = rows.map(|row| (row[0].0, row.len())).unzip();
        let values = converter.array(changes.iter().map(|(_, value, _)| Some(*value)))?;
        let counts = changes.iter().map(|(_, _, count)| *count).collect();
        Ok(Some(ValueChanges { ids, lists: lists(lengths, values, counts) }))
    }

    fn release(&mut self, changes: &[(V::Owned, i64)]) {
        for (value, _) in changes {
            self.entries_bytes -= Self::entry_bytes(value.borrow());
        }
    }

    /// Lists are at least half full.
    fn entry_bytes(value: &V::Borrowed) -> usize {
        2 * size_of::<(V::Owned, i64)>() + V::heap_bytes(value)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.groups.allocation_size() + self.entries_bytes
    }
}
