//! The keys that have open or recently fired sessions.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array};
use arrow::datatypes::FieldRef;
use rainstorm_core::Result;
use rainstorm_core::hash::{hash_columns, key_group};
use rainstorm_core::time::TimestampMs;

use super::session_assign::NONE;
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::memory::timers::Timers;
use crate::state::spill::layout::TableLayout;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{StateReader, StateWriter};

const NAME: &str = "fired";
const FORGOTTEN: &str = "forgotten";
const VERSION: u16 = 1;

/// Tracks each key's open sessions and the end of its last fired session. A key is forgotten once
/// it has no open session and the watermark is one gap past that end, since an earlier row's own
/// session would be over by then.
///
/// Such a row could still join a session that later rows have opened. A new key may be any key that
/// its key group has forgotten, so it starts with the latest of their ends.
///
/// State, version 1: the keyed delta `fired` (the end, then the keys) and the keyed table
/// `forgotten` (a key group and its latest forgotten end).
pub(crate) struct SessionKeys {
    table: KeyedTable,
    gap_ms: i64,
    /// The latest open session of each key.
    pub(crate) latest: Pages<u32>,
    fired: Pages<Option<TimestampMs>>,
    /// When keys may be forgotten.
    due: Timers,
    /// The latest session end of any forgotten key, by key group.
    forgotten: Vec<Option<TimestampMs>>,
    /// Later ends are ignored. They are left from before a reset of the watermark.
    pub(crate) valid_until: TimestampMs,
    key_group_count: u16,
}

impl SessionKeys {
    pub(crate) fn new(keys: &[FieldRef], gap_ms: i64, key_group_count: u16) -> Result<Self> {
        let table = KeyedTable::new(NAME, VERSION, GroupTable::new(keys)?, None);
        let (latest, fired, due) = Default::default();
        let forgotten = vec![None; key_group_count.into()];
        Ok(Self {
            table,
            gap_ms,
            latest,
            fired,
            due,
            forgotten,
            valid_until: TimestampMs::MAX,
            key_group_count,
        })
    }

    /// Returns the ids of the keys of rows.
    pub(crate) fn intern(
        &mut self,
        rows: usize,
        keys: &[ArrayRef],
        hashes: &[u64],
    ) -> Result<Vec<u32>> {
        let mut ids = Vec::new();
        self.table.intern(rows, keys, hashes, &mut ids)?;
        self.latest.grow(self.table.id_bound(), || NONE);
        self.fired.grow(self.table.id_bound(), || None);
        Ok(ids)
    }

    /// Returns whether a session of the key that ends at or after `time` may have fired.
    #[inline]
    pub(crate) fn has_fired(&mut self, id: u32, hash: u64, time: TimestampMs) -> bool {
        if self.is_unused(id)
            && let Some(end) = self.forgotten[usize::from(key_group(hash, self.key_group_count))]
            && end <= self.valid_until
        {
            self.fire(id, end);
        }
        self.last_end(id) >= Some(time)
    }

    fn last_end(&self, id: u32) -> Option<TimestampMs> {
        self.fired[id as usize].filter(|end| *end <= self.valid_until)
    }

    pub(crate) fn hash(&self, id: u32) -> u64 {
        self.table.hash(id)
    }

    fn is_unused(&self, id: u32) -> bool {
        self.latest[id as usize] == NONE && self.fired[id as usize].is_none()
    }

    /// Records that a session has fired.
    pub(crate) fn fire(&mut self, id: u32, end: TimestampMs) {
        self.fired[id as usize] = self.last_end(id).max(Some(end));
        self.table.mark(&[id]);
        self.due.set(end.saturating_add(self.gap_ms), id);
    }

    /// Records whether a key has rows, for an operator that does not register its sessions here.
    pub(crate) fn set_open(&mut self, id: u32, is_open: bool) {
        let was_open =
            std::mem::replace(&mut self.latest[id as usize], if is_open { 0 } else { NONE })
                != NONE;
        if let Some(end) = self.fired[id as usize].filter(|_| was_open && !is_open) {
            self.due.set(end.saturating_add(self.gap_ms), id);
        }
    }

    /// Forgets the keys whose last session ended at least one gap before the watermark.
    pub(crate) fn forget(&mut self, passed: TimestampMs) {
        for id in self.due.take_due(passed) {
            let is_old = |end: &mut TimestampMs| end.saturating_add(self.gap_ms) <= passed;
            if self.latest[id as usize] == NONE
                && let Some(end) = self.fired[id as usize].take_if(is_old)
            {
                let group = key_group(self.table.hash(id), self.key_group_count);
                let latest = self.forgotten[usize::from(group)].get_or_insert(end);
                if end > *latest || *latest > self.valid_until {
                    *latest = end;
                }
                self.table.free(id);
            }
        }
    }

    /// Frees those of `ids` whose rows were all dropped.
    pub(crate) fn free_unused(&mut self, ids: &[u32]) {
        for id in ids {
            if self.is_unused(*id) {
                self.table.free(*id);
            }
        }
    }

    /// Writes the changed session ends. Open sessions are rebuilt from their rows.
    pub(crate) fn write(&mut self, writer: &mut StateWriter) -> Result<()> {
        let groups: Vec<u16> = (0..self.key_group_count)
            .filter(|group| self.forgotten[usize::from(*group)].is_some())
            .collect();
        let columns: Vec<ArrayRef> = vec![
            Arc::new(Int64Array::from_iter_values(groups.iter().copied().map(i64::from))),
            Arc::new(Int64Array::from(
                self.forgotten.iter().flatten().copied().collect::<Vec<_>>(),
            )),
        ];
        writer.keyed(FORGOTTEN, VERSION, unnamed_batch(columns, groups.len())?, groups)?;
        // Without keys there is a group before the first row.
        self.fired.grow(self.table.id_bound(), || None);
        let changed = self.table.take_changes(writer)?.into_iter();
        let (ids, ends): (Vec<u32>, Vec<TimestampMs>) =
            changed.filter_map(|id| Some((id, self.fired[id as usize]?))).unzip();
        let mut columns: Vec<ArrayRef> = vec![Arc::new(Int64Array::from(ends))];
        columns.extend(self.table.keys(&ids)?);
        let key_groups = self.table.key_groups(&ids, self.key_group_count);
        self.table.save(&ids, unnamed_batch(columns, ids.len())?, key_groups, writer)
    }

    /// Returns the layout of the session ends, for this number of key columns.
    pub(crate) fn layout(&self, keys: usize, lateness_ms: i64) -> TableLayout {
        let delay_ms = self.gap_ms.saturating_add(lateness_ms);
        self.table.layout(1..=keys).due_by(move |rows, _| {
            let ends = int64_column(rows, 0)?;
            Ok(ends.values().iter().map(|end| Some(end.saturating_add(delay_ms))).collect())
        })
    }

    pub(crate) fn restore(&mut self, state: &StateReader) -> Result<()> {
        for rows in state.keyed(FORGOTTEN, VERSION)? {
            let (groups, ends) = (int64_column(&rows, 0)?, int64_column(&rows, 1)?);
            let groups = groups.values().iter().map(|group| *group as u16);
            for (group, end) in groups.zip(ends.values()) {
                let Some(latest) = self.forgotten.get_mut(usize::from(group)) else { continue };
                let latest = latest.get_or_insert(*end);
                let rank = |end: &TimestampMs| (*end <= self.valid_until, *end);
                *latest = std::cmp::max_by_key(*end, *latest, rank);
            }
        }
        for (_, rows) in self.table.saved(state)? {
            let (ends, mut hashes) = (int64_column(&rows, 0)?, Vec::new());
            let keys = &rows.columns()[1..];
            hash_columns(keys, &mut hashes)?;
            for (id, end) in self.intern(rows.num_rows(), keys, &hashes)?.iter().zip(ends.values())
            {
                self.fire(*id, *end);
            }
        }
        Ok(())
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
            + self.latest.memory_bytes()
            + self.fired.memory_bytes()
            + self.due.memory_bytes()
    }
}
