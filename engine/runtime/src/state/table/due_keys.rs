//! The keys of an operator whose rows wait for a time.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use rainstorm_core::Result;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::TimestampMs;

use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::memory::timers::Timers;

/// The due time of rows that wait for the end of the input.
pub(crate) const END_OF_INPUT: TimestampMs = TimestampMs::MAX - 1;
const NEVER: TimestampMs = TimestampMs::MAX;

/// Assigns dense ids to keys, and knows when each key is due. It is not checkpointed: the operator
/// rebuilds it from its rows.
pub(crate) struct DueKeys {
    keys: GroupTable,
    /// The earliest time for which each key is scheduled.
    due: Pages<TimestampMs>,
    timers: Timers,
}

impl DueKeys {
    /// Creates a table for keys with the types of these columns.
    pub(crate) fn new(schema: &Schema, keys: &[usize]) -> Result<Self> {
        let fields: Vec<_> = keys.iter().map(|key| Arc::clone(&schema.fields()[*key])).collect();
        let (due, timers) = Default::default();
        Ok(Self { keys: GroupTable::new(&fields)?, due, timers })
    }

    /// Returns the id of each row's key.
    pub(crate) fn intern(&mut self, rows: &RecordBatch, keys: &[usize]) -> Result<Vec<u32>> {
        let keys: Vec<_> = keys.iter().map(|key| Arc::clone(rows.column(*key))).collect();
        let (mut hashes, mut ids) = (Vec::new(), Vec::new());
        hash_columns(&keys, &mut hashes)?;
        self.keys.intern(rows.num_rows(), &keys, &hashes, &mut ids)?;
        self.due.grow(self.id_bound(), || NEVER);
        Ok(ids)
    }

    /// Returns an exclusive upper bound on the ids.
    pub(crate) fn id_bound(&self) -> usize {
        self.keys.id_bound()
    }

    /// Makes a key due at `time`, unless it is due earlier.
    #[inline]
    pub(crate) fn schedule(&mut self, id: u32, time: TimestampMs) {
        let (due, time) = (&mut self.due[id as usize], time.min(END_OF_INPUT));
        if time < *due {
            *due = time;
            self.timers.set(time, id);
        }
    }

    /// Returns the earliest time at which a key may be due.
    pub(crate) fn next_due(&self) -> Option<TimestampMs> {
        self.timers.first().filter(|time| *time < END_OF_INPUT)
    }

    /// Returns the keys that are due by `now`, each once. They are no longer scheduled.
    pub(crate) fn take_due(&mut self, now: TimestampMs) -> Vec<u32> {
        let (now, mut ids) = (now.min(END_OF_INPUT), self.timers.take_due(now));
        ids.retain(|id| {
            let due = &mut self.due[*id as usize];
            let is_due = *due <= now;
            if is_due {
                *due = NEVER;
            }
            is_due
        });
        ids
    }

    /// Removes a key that has no rows. Its id will be reused.
    pub(crate) fn free(&mut self, id: u32) {
        self.due[id as usize] = NEVER;
        self.keys.free(id);
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        self.keys.memory_bytes() + self.due.memory_bytes() + self.timers.memory_bytes()
    }
}
