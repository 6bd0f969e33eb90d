//! The sorted rows of each key: the state of Top-N, `OVER` and changelog sessions.

mod row_format;
mod saved;

use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::graph::SortKey;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Result, work};

use self::row_format::RowFormat;
use self::saved::LargeGroups;
use crate::state::Counts;
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::{ArenaRef, Pages};
use crate::state::memory::ranked::{RankedRow, RankedRows, RowBytes};
use crate::state::spill::layout::{SpillLayout, TableLayout};
use crate::state::table::keyed_table::KeyedTable;

const NAME: &str = "rows";
const VERSION: u16 = 1;

/// How rows are partitioned into groups and sorted within them.
pub(crate) struct Order<'a> {
    pub(crate) keys: &'a [usize],
    pub(crate) by: &'a [SortKey],
    /// Whether peers (rows with equal sort keys) must be identifiable.
    pub(crate) has_peers: bool,
}

/// The rows of each group, encoded and sorted. Ties are broken by the remaining columns, so the
/// order does not depend on arrival.
///
/// State: the keyed delta `rows`, version 1. Columns: those of the input, then the multiplicity.
pub(crate) struct OrderedGroups {
    keys: Vec<usize>,
    schema: SchemaRef,
    format: RowFormat,
    table: KeyedTable,
    groups: Pages<RankedRows>,
    /// The heap memory of `groups`, excluding `bytes`.
    groups_bytes: usize,
    bytes: RowBytes,
    large: LargeGroups,
    key_group_count: u16,
    hashes: Vec<u64>,
    buffer: Vec<u8>,
    pub(crate) counts: Counts,
}

impl OrderedGroups {
    /// Creates an empty set of groups, which expire if unused for `ttl`.
    ///
    /// # Errors
    /// `Invalid` if a column type cannot be ordered.
    pub(crate) fn new(
        order: &Order<'_>,
        schema: &SchemaRef,
        key_group_count: u16,
        ttl: Option<Duration>,
    ) -> Result<Self> {
        let keys: Vec<_> =
            order.keys.iter().map(|key| Arc::clone(&schema.fields()[*key])).collect();
        let ttl = ttl.filter(|_| !keys.is_empty());
        Ok(Self {
            keys: order.keys.to_vec(),
            schema: schema.clone(),
            format: RowFormat::new(order, schema)?,
            table: KeyedTable::new(NAME, VERSION, GroupTable::new(&keys)?, ttl),
            groups: Pages::default(),
            groups_bytes: 0,
            bytes: RowBytes::default(),
            large: LargeGroups::default(),
            key_group_count,
            hashes: Vec::new(),
            buffer: Vec::new(),
            counts: Counts::default(),
        })
    }

    /// Encodes the rows of a batch and returns the group of each.
    pub(crate) fn find(&mut self, rows: &RecordBatch, now: TimestampMs) -> Result<Vec<u32>> {
        let ids = self.intern(rows)?;
        self.table.renew(&ids, now);
        self.format.encode(rows, None)?;
        Ok(ids)
    }

    /// Like [`find`](Self::find), but skips rows that cannot be among the first `count` of their
    /// group. The sort key alone decides that for most rows.
    pub(crate) fn find_first(
        &mut self,
        rows: &RecordBatch,
        count: i64,
        now: TimestampMs,
    ) -> Result<Vec<u32>> {
        let ids = self.intern(rows)?;
        self.table.renew(&ids, now);
        if !self.format.encode_order(rows, None)? {
            self.format.encode(rows, None)?;
            return Ok(ids);
        }
        let may_be_first = |row: &u32| {
            let group = &self.groups[ids[*row as usize] as usize];
            group.len() < count || !group.ends_before(&self.bytes, self.format.order(*row as usize))
        };
        let first = (0..ids.len() as u32).filter(may_be_first).collect();
        let first = self.first_of_batch(first, &ids, count.max(1) as usize);
        self.format.encode(rows, Some(&first[..]).filter(|first| first.len() < ids.len()))?;
        Ok(first.iter().map(|row| ids[*row as usize]).collect())
    }

    /// Drops those of `rows` that sort after `count` others of the same group in this batch.
    fn first_of_batch(&self, mut rows: Vec<u32>, ids: &[u32], count: usize) -> Vec<u32> {
        let id_and_row = |row: &u32| u64::from(ids[*row as usize]) << 32 | u64::from(*row);
        let mut by_group: Vec<u64> = rows.iter().map(id_and_row).collect();
        by_group.sort_unstable();
        let row = |both: &u64| *both as u32 as usize;
        let order = |both: &u64| self.format.order(row(both));
        let mut is_behind = vec![false; ids.len()];
        for group in
            by_group.chunk_by_mut(|one, next| one >> 32 == next >> 32).filter(|it| it.len() > count)
        {
            let (_, last, rest) = group.select_nth_unstable_by_key(count - 1, order);
            // Ties are broken by the other columns.
            for other in rest {
                is_behind[row(other)] = order(other) != order(last);
            }
        }
        rows.retain(|row| !is_behind[*row as usize]);
        rows
    }

    fn intern(&mut self, rows: &RecordBatch) -> Result<Vec<u32>> {
        let keys: Vec<ArrayRef> = self.keys.iter().map(|key| rows.column(*key).clone()).collect();
        let mut ids = Vec::new();
        hash_columns(&keys, &mut self.hashes)?;
        self.table.intern(rows.num_rows(), &keys, &self.hashes, &mut ids)?;
        self.groups.grow(self.table.id_bound(), RankedRows::default);
        Ok(ids)
    }

    /// Returns the layout of the state, which `describe` completes.
    pub(crate) fn spill_layout(
        &self,
        describe: impl FnOnce(TableLayout) -> TableLayout,
    ) -> Option<SpillLayout> {
        let table = describe(self.table.layout(self.keys.iter().copied()));
        SpillLayout::new(std::slice::from_ref(&self.keys), vec![table])
    }

    /// See [`KeyedTable::expect_unmatched`].
    pub(crate) fn expect_unmatched(&mut self) {
        self.table.expect_unmatched();
    }

    /// Returns an exclusive upper bound on the group ids.
    pub(crate) fn bound(&self) -> usize {
        self.table.id_bound()
    }

    /// Returns the rows of a group.
    pub(crate) fn group(&self, id: u32) -> &RankedRows {
        &self.groups[id as usize]
    }

    /// Returns the bytes of a row.
    #[inline]
    pub(crate) fn row(&self, place: ArenaRef) -> &[u8] {
        self.bytes.get(place)
    }

    /// Returns the encoded sort key of a row, which it shares with its peers.
    pub(crate) fn order_of(&self, place: ArenaRef) -> &[u8] {
        self.format.order_of(self.bytes.get(place))
    }

    /// Returns whether a row of the last batch would sort after `count` others.
    pub(crate) fn is_beyond(&mut self, id: u32, row: usize, count: i64) -> bool {
        let group = &self.groups[id as usize];
        group.len() >= count && group.is_behind(&self.bytes, self.format.row(row, &mut self.buffer))
    }

    /// Adds `copies`, which may be negative, of a row of the last batch to its group. Returns the
    /// row with its new multiplicity, or `None` for a retraction that is dropped.
    pub(crate) fn add(&mut self, id: u32, row: usize, copies: i32) -> Option<RankedRow> {
        self.table.mark(&[id]);
        let group = &mut self.groups[id as usize];
        let row = self.format.row(row, &mut self.buffer);
        if copies < 0 && self.table.drops_unknown() && !group.contains(&self.bytes, row) {
            self.table.count_dropped(&mut self.counts, 1);
            return None;
        }
        self.groups_bytes -= group.memory_bytes();
        let added = group.add(&mut self.bytes, row, copies);
        self.groups_bytes += group.memory_bytes();
        Some(added)
    }

    /// Removes all copies of the row with these bytes from its group.
    pub(crate) fn remove_row(&mut self, id: u32, row: &[u8]) {
        let group = &mut self.groups[id as usize];
        let found = group.around(&self.bytes, row).1.next().copied();
        if let Some(found) = found.filter(|found| self.bytes.get(found.place) == row) {
            self.table.mark(&[id]);
            self.groups_bytes -= group.memory_bytes();
            group.add(&mut self.bytes, row, -found.copies);
            self.groups_bytes += group.memory_bytes();
        }
    }

    /// Returns the rows of a group before the row at `place`, nearest first, and the rows from that
    /// one on. The row need not be in the group.
    pub(crate) fn around(
        &self,
        id: u32,
        place: ArenaRef,
    ) -> (impl Iterator<Item = &RankedRow>, impl Iterator<Item = &RankedRow>) {
        self.groups[id as usize].around(&self.bytes, self.bytes.get(place))
    }

    /// Returns the rows of a group from the first whose [sort key](Self::order_of) is at least `order`.
    pub(crate) fn rows_from(
        &self,
        id: u32,
        order: &[u8],
    ) -> impl Iterator<Item = &RankedRow> + use<'_> {
        self.groups[id as usize].around(&self.bytes, order).1
    }

    /// Removes one copy of the last row of a group.
    pub(crate) fn pop(&mut self, id: u32) {
        self.table.mark(&[id]);
        let group = &mut self.groups[id as usize];
        self.groups_bytes -= group.memory_bytes();
        group.pop(&mut self.bytes);
        self.groups_bytes += group.memory_bytes();
    }

    /// Decodes rows into a batch; `ids` has the group of each.
    pub(crate) fn decode(&self, ids: &[u32], places: &[ArenaRef]) -> Result<RecordBatch> {
        work::count(places.len());
        let rows = places.iter().map(|place| self.bytes.get(*place));
        self.format.decode(&self.table.keys(ids)?, rows, ids.len())
    }

    /// Frees those of `ids` that are empty, and may compact the arena, which invalidates all
    /// locations.
    pub(crate) fn tidy(&mut self, ids: impl Iterator<Item = u32>) {
        for id in ids {
            if self.groups[id as usize].is_empty() {
                self.table.free(id);
                self.large.remove(id);
            }
        }
        if self.bytes.has_gaps() {
            self.bytes = self.bytes.compacted(self.groups.iter_mut());
        }
    }

    /// Returns the time of the next TTL sweep.
    pub(crate) fn next_sweep(&self) -> Option<TimestampMs> {
        self.table.next_sweep()
    }

    /// Drops the groups that have expired by `now`.
    pub(crate) fn sweep(&mut self, now: TimestampMs) {
        let old = self.table.expired(now);
        self.remove(old);
    }

    /// Returns the keys of groups.
    pub(crate) fn keys(&self, ids: &[u32]) -> Result<Vec<ArrayRef>> {
        self.table.keys(ids)
    }

    /// Drops groups with their rows.
    pub(crate) fn remove(&mut self, old: Vec<u32>) {
        for id in &old {
            let group = std::mem::take(&mut self.groups[*id as usize]);
            self.bytes.forget(&group);
            self.groups_bytes -= group.memory_bytes();
        }
        self.tidy(old.into_iter());
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
            + self.groups.memory_bytes()
            + self.groups_bytes
            + self.bytes.memory_bytes()
    }
}
