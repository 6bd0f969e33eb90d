//! The keys of a state table, with change tracking and TTL.

use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use rainstorm_core::Result;
use rainstorm_core::hash::{hash_columns, key_group};
use rainstorm_core::time::TimestampMs;

use super::slots::{ChangedSlots, SlotSet};
use super::ttl::{Ttl, take_times, with_times, without_times};
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::spill::layout::TableLayout;
use crate::state::{Counts, StateReader, StateWriter};

/// The write time of a key that was saved without a TTL. The first sweep replaces it.
const UNKNOWN: TimestampMs = TimestampMs::MIN;

/// Assigns dense ids to keys, and tracks which have changed since the last snapshot and which have
/// expired. The owner stores the values in columns indexed by id and [marks](Self::mark) changes.
///
/// It is written as a keyed delta whose slots are the ids. With a TTL, the time of the last write
/// is appended as the column `$written`.
pub(crate) struct KeyedTable {
    name: &'static str,
    version: u16,
    keys: GroupTable,
    changed: ChangedSlots,
    ttl: Option<Ttl>,
    /// The time of each key's last write; empty without a TTL.
    written: Pages<TimestampMs>,
    expects_unmatched: bool,
}

impl KeyedTable {
    /// Creates a table that is checkpointed under `name` and `version`.
    pub(crate) fn new(
        name: &'static str,
        version: u16,
        keys: GroupTable,
        ttl: Option<Duration>,
    ) -> Self {
        let (changed, written) = Default::default();
        Self {
            name,
            version,
            keys,
            changed,
            ttl: ttl.map(Ttl::new),
            written,
            expects_unmatched: false,
        }
    }

    /// Returns the layout of the table, whose saved rows have their keys in these columns.
    pub(crate) fn layout(&self, keys: impl IntoIterator<Item = usize>) -> TableLayout {
        TableLayout::new(self.name, self.version, keys).expiring(self.ttl.as_ref().map(Ttl::length))
    }

    /// Returns an exclusive upper bound on the ids.
    pub(crate) fn id_bound(&self) -> usize {
        self.keys.id_bound()
    }

    /// See [`GroupTable::intern`].
    pub(crate) fn intern(
        &mut self,
        rows: usize,
        keys: &[ArrayRef],
        hashes: &[u64],
        found: &mut Vec<u32>,
    ) -> Result<()> {
        self.intern_with(|table| table.intern(rows, keys, hashes, found))
    }

    /// Lets a function add keys.
    pub(crate) fn intern_with<T>(&mut self, add: impl FnOnce(&mut GroupTable) -> T) -> T {
        let added = add(&mut self.keys);
        if self.ttl.is_some() {
            self.written.grow(self.keys.id_bound(), || UNKNOWN);
        }
        added
    }

    /// See [`GroupTable::ids_with_hash`].
    #[inline]
    pub(crate) fn ids_with_hash(&self, hash: u64) -> impl Iterator<Item = u32> {
        self.keys.ids_with_hash(hash)
    }

    /// Hashes the keys and returns their ids, as [`intern`](Self::intern) finds them.
    pub(crate) fn ids_of(&mut self, rows: usize, keys: &[ArrayRef]) -> Result<Vec<u32>> {
        let (mut hashes, mut ids) = (Vec::new(), Vec::new());
        hash_columns(keys, &mut hashes)?;
        self.intern(rows, keys, &hashes, &mut ids)?;
        Ok(ids)
    }

    /// See [`GroupTable::keys`].
    pub(crate) fn keys(&self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        self.keys.keys(ids)
    }

    /// Returns the key group of each id, out of `count`; 0 if there are no key columns.
    pub(crate) fn key_groups(&self, ids: &[u32], count: u16) -> Vec<u16> {
        let group =
            |id: &u32| if self.keys.has_keys() { key_group(self.keys.hash(*id), count) } else { 0 };
        ids.iter().map(group).collect()
    }

    /// Returns the hash of a key; 0 if there are no key columns.
    pub(crate) fn hash(&self, id: u32) -> u64 {
        if self.keys.has_keys() { self.keys.hash(id) } else { 0 }
    }

    /// Marks keys as changed.
    #[inline]
    pub(crate) fn mark(&mut self, ids: &[u32]) {
        for id in ids {
            self.changed.mark(*id);
        }
    }

    /// Restarts the TTL of keys.
    pub(crate) fn renew(&mut self, ids: &[u32], now: TimestampMs) {
        let Some(ttl) = &mut self.ttl else { return };
        ttl.plan(now);
        for id in ids {
            self.written[*id as usize] = now;
        }
        self.mark(ids);
    }

    /// Removes a key. Its id will be reused.
    pub(crate) fn free(&mut self, id: u32) {
        self.keys.free(id);
        self.changed.mark(id);
    }

    /// Returns whether keys have a TTL. No operator retracts a row before emitting it, so with a
    /// TTL a retraction of an unknown row means that the row has expired.
    pub(crate) fn expires(&self) -> bool {
        self.ttl.is_some()
    }

    /// See [`Operator::expect_unmatched`](crate::operator::Operator::expect_unmatched).
    pub(crate) fn expect_unmatched(&mut self) {
        self.expects_unmatched = true;
    }

    /// Returns whether the retraction of an unknown row is dropped, because its row will not come.
    pub(crate) fn drops_unknown(&self) -> bool {
        self.expires() || self.expects_unmatched
    }

    /// Counts such retractions.
    pub(crate) fn count_dropped(&self, counts: &mut Counts, dropped: u64) {
        if self.expires() {
            counts.expired_retractions += dropped;
        } else {
            counts.unmatched_retractions += dropped;
        }
    }

    /// Returns when [`expired`](Self::expired) should next be called.
    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        self.ttl.as_ref()?.next_sweep()
    }

    /// Returns the keys whose TTL has elapsed. The caller frees them.
    pub(crate) fn expired(&mut self, now: TimestampMs) -> Vec<u32> {
        let Some(ttl) = &mut self.ttl else { return Vec::new() };
        let old = ttl.sweep(now);
        let mut expired = Vec::new();
        for (id, written) in
            (0..).zip(self.written.iter_mut()).filter(|(id, _)| self.keys.is_live(*id))
        {
            if *written == UNKNOWN {
                *written = now;
            }
            if *written <= old { expired.push(id) } else { ttl.plan(now) }
        }
        expired
    }

    /// Begins a snapshot: writes tombstones, and returns the keys that are to be
    /// [saved](Self::save).
    pub(crate) fn take_changes(&mut self, writer: &mut StateWriter) -> Result<Vec<u32>> {
        self.changed.prepare(writer);
        let (deleted, mut ids) = self.changed.take(self.keys.id_bound());
        writer.tombstones(self.name, self.version, &deleted)?;
        ids.retain(|id| self.keys.is_live(*id));
        Ok(ids)
    }

    /// Writes rows into the delta; row `n` belongs to the key `ids[n]`.
    pub(crate) fn save(
        &self,
        ids: &[u32],
        rows: RecordBatch,
        key_groups: Vec<u16>,
        writer: &mut StateWriter,
    ) -> Result<()> {
        let slots = ids.iter().map(|id| self.changed.slot(*id)).collect();
        self.save_in_slots(ids, rows, key_groups, slots, writer)
    }

    /// Like [`save`](Self::save), with a slot for each row. A slot that is no id must be
    /// [deleted](Self::delete) by the caller.
    pub(crate) fn save_in_slots(
        &self,
        ids: &[u32],
        mut rows: RecordBatch,
        key_groups: Vec<u16>,
        slots: Vec<u64>,
        writer: &mut StateWriter,
    ) -> Result<()> {
        if self.ttl.is_some() {
            rows = with_times(rows, ids.iter().map(|id| self.written[*id as usize]))?;
        } else {
            rows = without_times(rows)?;
        }
        writer.delta(self.name, self.version, rows, key_groups, slots)
    }

    /// Writes tombstones for slots that are no ids.
    pub(crate) fn delete(&self, slots: &SlotSet, writer: &mut StateWriter) -> Result<()> {
        writer.tombstones(self.name, self.version, slots)
    }

    /// Takes an empty snapshot, deleting all saved rows.
    pub(crate) fn save_nothing(&mut self, writer: &mut StateWriter) -> Result<()> {
        writer.tombstones(self.name, self.version, &self.changed.take(0).0)
    }

    /// Returns the rows that were saved, with the times for [`restore_times`](Self::restore_times).
    pub(crate) fn saved(
        &self,
        state: &StateReader,
    ) -> Result<Vec<(Option<Int64Array>, RecordBatch)>> {
        let batches = state.keyed(self.name, self.version)?.into_iter();
        Ok(batches.map(|mut rows| (take_times(&mut rows), rows)).collect())
    }

    /// Restores the write times of keys from a checkpoint, and marks the keys as changed.
    pub(crate) fn restore_times(&mut self, ids: &[u32], times: Option<&Int64Array>) {
        self.mark(ids);
        for (id, time) in ids.iter().zip(times.into_iter().flat_map(Int64Array::values)) {
            if *time != UNKNOWN {
                self.renew(&[*id], *time);
            }
        }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes() + self.written.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;
    use std::sync::Arc;

    use arrow::array::AsArray;
    use arrow::datatypes::{DataType, Field, Int64Type};
    use proptest::prelude::*;

    use super::*;

    const TTL_MS: i64 = 20;
    const KEY_GROUPS: u16 = 8;

    fn write(table: &mut KeyedTable, key: i64, now: TimestampMs) -> u32 {
        let keys: [ArrayRef; 1] = [Arc::new(Int64Array::from(vec![key]))];
        let (mut hashes, mut ids) = (Vec::new(), Vec::new());
        hash_columns(&keys, &mut hashes).unwrap();
        table.intern(1, &keys, &hashes, &mut ids).unwrap();
        table.renew(&ids, now);
        ids[0]
    }

    fn snapshot(table: &mut KeyedTable, writer: &mut StateWriter) {
        let ids = table.take_changes(writer).unwrap();
        let rows = RecordBatch::try_from_iter([("key", table.keys(&ids).unwrap().remove(0))]);
        table.save(&ids, rows.unwrap(), table.key_groups(&ids, KEY_GROUPS), writer).unwrap();
    }

    proptest! {
        #[test]
        fn deltas_give_the_keys_that_live_and_their_times_in_any_division(
            steps in prop::collection::vec((0..8, 0..30_i64), 0..200),
            cut in 0..KEY_GROUPS,
        ) {
            let keys = GroupTable::new(&[Arc::new(Field::new("key", DataType::Int64, false))]);
            let ttl = Some(Duration::from_millis(TTL_MS as u64));
            let mut table = KeyedTable::new("keys", 1, keys.unwrap(), ttl);
            let (mut model, mut writer) = (BTreeMap::new(), StateWriter::default());
            for (now, (step, key)) in (0..).zip(steps) {
                match step {
                    0 => snapshot(&mut table, &mut writer),
                    1 => {
                        table.expired(now).into_iter().for_each(|id| table.free(id));
                        model.retain(|_, written| *written > now - TTL_MS);
                    }
                    2 => {
                        let id = write(&mut table, key, now);
                        table.free(id);
                        model.remove(&key);
                    }
                    _ => {
                        write(&mut table, key, now);
                        model.insert(key, now);
                    }
                }
            }
            snapshot(&mut table, &mut writer);
            let (deltas, mut found) = (writer.finish().0, Vec::new());
            for groups in [0..cut, cut..KEY_GROUPS] {
                for (times, rows) in table.saved(&StateReader::new(deltas.clone(), groups)).unwrap() {
                    let keys = rows.column(0).as_primitive::<Int64Type>().values().to_vec();
                    found.extend(keys.into_iter().zip(times.unwrap().values().to_vec()));
                }
            }
            found.sort_unstable();
            prop_assert_eq!(found, Vec::from_iter(model));
        }
    }
}
