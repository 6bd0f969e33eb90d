//! A columnar row store with a lazily built hash index.

use arrow::array::RecordBatch;
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use hashbrown::HashTable;
use rainstorm_core::batch::size::{BufferTracker, ReserveCompact};
use rainstorm_core::batch::views::{compact, compact_beyond};
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::{Error, Result};

use super::backlog::probes_until;
use crate::operator::join::probe::pairs::SelectedRows;
use crate::state::table::lists::ListProgress;

/// The end of a chain.
const NONE: u32 = u32::MAX;
/// Unindexed rows are scanned by this many probes before they are indexed. Scanning 16 hashes costs
/// about as much as indexing one, so neither rarely nor constantly probed tables waste work.
const SCANS_MAX: usize = 16;
/// A sealed table up to this size is concatenated into one batch, which briefly doubles its memory.
const GATHERED_BYTES_MAX: usize = 64 << 20;

/// Strings are copied if their buffers exceed this percentage of their size. Two subtasks each use
/// about half of a buffer. Both limits avoid 200, at which one would copy and the other retain it.
const LASTING_PERCENT: usize = 150;
const BRIEF_PERCENT: usize = 250;

/// An append-only table of rows, indexed by key hash. A row's number is its position.
#[derive(Debug, Default)]
pub(crate) struct RowTable {
    batches: Vec<RecordBatch>,
    /// The number of each batch's first row.
    starts: Vec<u32>,
    /// The hash of each row.
    hashes: Vec<u64>,
    /// For each hash among the indexed rows, the last row that has it.
    heads: HashTable<Head>,
    /// For each indexed row, the previous row with the same hash. Rows beyond its length are not
    /// indexed yet.
    previous: Vec<u32>,
    /// Probes since rows were last indexed.
    scans: usize,
    buffers: BufferTracker,
    /// How much of the table is in checkpoints, if it is written as an append-only list.
    pub(crate) saved: ListProgress,
}

#[derive(Debug, Clone, Copy)]
struct Head {
    hash: u64,
    row: u32,
}

impl RowTable {
    /// Returns the number of rows.
    pub(crate) fn len(&self) -> usize {
        self.hashes.len()
    }

    /// Returns the rows.
    pub(crate) fn batches(&self) -> &[RecordBatch] {
        &self.batches
    }

    /// Gathers rows by their numbers.
    pub(crate) fn gather(&self, schema: &SchemaRef, numbers: &[u32]) -> Result<RecordBatch> {
        let picked = SelectedRows::of_table(self, numbers);
        let columns = (0..schema.fields().len()).map(|index| picked.column(index));
        record_batch(schema.clone(), columns.collect::<Result<_>>()?, numbers.len())
            .map_err(|error| Error::compute("gather the rows of a join", error))
    }

    /// Returns the rows' hashes.
    pub(crate) fn hashes(&self) -> &[u64] {
        &self.hashes
    }

    /// Returns how many of `hashes` must be probed to find `candidates` pairs in `tables`, or all
    /// of them.
    pub(crate) fn probes_until(tables: &[&Self], hashes: &[u64], candidates: usize) -> usize {
        if tables.iter().map(|table| table.alike_max()).sum::<usize>() * hashes.len() < candidates {
            return hashes.len();
        }
        probes_until(hashes, candidates, |hash, found| {
            for table in tables {
                table.find(hash, |_| *found += 1);
            }
        })
    }

    /// Returns a bound on the number of rows with one hash.
    fn alike_max(&self) -> usize {
        self.len() - self.heads.len() + 1
    }

    /// Returns the batch that contains a row, and the row's index in it.
    pub(crate) fn locate(&self, row: u32) -> (usize, usize) {
        let batch = self.starts.partition_point(|start| *start <= row) - 1;
        (batch, (row - self.starts[batch]) as usize)
    }

    /// Groups ascending row numbers by batch. Each batch comes with the number of its first row.
    pub(crate) fn by_batch<'a>(
        &'a self,
        mut rows: &'a [u32],
    ) -> impl Iterator<Item = (&'a RecordBatch, u32, &'a [u32])> {
        std::iter::from_fn(move || {
            let (index, _) = self.locate(*rows.first()?);
            let (batch, first) = (&self.batches[index], self.starts[index]);
            let count = rows.partition_point(|row| row - first < batch.num_rows() as u32);
            Some((batch, first, rows.split_off(..count)?))
        })
    }

    /// Returns the rows that a snapshot must write, each batch with the number of its first row.
    pub(crate) fn take_unsaved(&mut self) -> Vec<(usize, RecordBatch)> {
        let first = self.saved.take_unsaved(self.hashes.len()).start;
        let rest = |(start, rows): (&u32, &RecordBatch)| {
            let skipped = first.saturating_sub(*start as usize);
            let left = rows.num_rows().checked_sub(skipped).filter(|left| *left > 0)?;
            Some((*start as usize + skipped, rows.slice(skipped, left)))
        };
        self.starts.iter().zip(&self.batches).filter_map(rest).collect()
    }

    /// Returns the hashes of the rows of a batch.
    pub(crate) fn batch_hashes(&self, batch: usize) -> &[u64] {
        let start = self.starts[batch] as usize;
        &self.hashes[start..start + self.batches[batch].num_rows()]
    }

    /// Returns an estimate of its memory once it is sealed.
    pub(crate) fn sealed_bytes(&self) -> usize {
        let unindexed = self.len() - self.previous.len();
        let heads = (unindexed * 8 / 7).next_power_of_two();
        let index = unindexed * size_of::<u32>() + heads * (size_of::<Head>() + 1);
        self.memory_bytes() + if unindexed > 0 { index } else { 0 }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.buffers.bytes()
            + self.hashes.capacity() * size_of::<u64>()
            + self.previous.capacity() * size_of::<u32>()
            + self.heads.allocation_size()
    }

    /// Appends rows with their hashes.
    ///
    /// # Errors
    /// `Compute` if small batches cannot be concatenated.
    pub(crate) fn push(&mut self, rows: &RecordBatch, hashes: &[u64]) -> Result<()> {
        self.append(compact_beyond(rows, LASTING_PERCENT), hashes)
    }

    /// Like [`push`](Self::push), for rows that will soon be dropped.
    pub(crate) fn push_briefly(&mut self, rows: &RecordBatch, hashes: &[u64]) -> Result<()> {
        self.append(compact_beyond(rows, BRIEF_PERCENT), hashes)
    }

    fn append(&mut self, rows: RecordBatch, hashes: &[u64]) -> Result<()> {
        assert_eq!(rows.num_rows(), hashes.len(), "one hash per row");
        if rows.num_rows() == 0 {
            return Ok(());
        }
        if self.len() + rows.num_rows() >= NONE as usize {
            return Err(Error::Internal("a join input has more than 2^32 rows".to_owned()));
        }
        self.starts.push(self.len() as u32);
        self.hashes.make_room(self.len() + hashes.len());
        self.hashes.extend_from_slice(hashes);
        self.buffers.add(&rows);
        self.batches.push(rows);
        self.gather_small_batches()
    }

    /// Merges the last batches while they are small and similar in size. Rows that trickle in are
    /// copied a few times each instead of staying in thousands of batches.
    fn gather_small_batches(&mut self) -> Result<()> {
        while let [.., first, second] = self.batches.as_slice() {
            let (before, after) = (first.num_rows(), second.num_rows());
            if before + after > TARGET_BATCH_ROWS || before > 2 * after {
                break;
            }
            let both = concat_batches(first.schema_ref(), [first, second])
                .map_err(|error| Error::compute("gather the rows of a join", error))?;
            self.replace_last(2, compact(&both));
        }
        Ok(())
    }

    /// Indexes a complete table, and concatenates it if it is small.
    pub(crate) fn seal(&mut self) -> Result<()> {
        if let [first, _, ..] = self.batches.as_slice()
            && self.buffers.bytes() <= GATHERED_BYTES_MAX
        {
            let all = concat_batches(first.schema_ref(), &self.batches)
                .map_err(|error| Error::compute("gather the rows of a join", error))?;
            self.replace_last(self.batches.len(), compact(&all));
        }
        self.heads.reserve(self.len() - self.previous.len(), |head| head.hash);
        self.index();
        Ok(())
    }

    /// Drops the first `count` rows, which renumbers the others.
    pub(crate) fn drop_first(&mut self, count: usize) {
        let ends = self.starts.iter().skip(1).map(|start| *start as usize).chain([self.len()]);
        let batches = ends.take(self.batches.len()).take_while(|end| *end <= count).count();
        let mut dropped = 0;
        for rows in self.batches.drain(..batches) {
            self.buffers.remove(&rows);
            dropped += rows.num_rows();
        }
        if let Some(rows) = self.batches.first_mut() {
            self.buffers.remove(rows);
            *rows = rows.slice(count - dropped, rows.num_rows() - (count - dropped));
            self.buffers.add(rows);
        }
        self.starts.drain(..batches);
        self.starts.iter_mut().for_each(|start| *start = start.saturating_sub(count as u32));
        self.hashes.drain(..count);
        self.heads.clear();
        self.previous.clear();
    }

    fn replace_last(&mut self, count: usize, rows: RecordBatch) {
        for replaced in self.batches.drain(self.batches.len() - count..) {
            self.buffers.remove(&replaced);
        }
        self.starts.truncate(self.batches.len() + 1);
        self.buffers.add(&rows);
        self.batches.push(rows);
    }

    /// Builds the index if `probes` more lookups justify it.
    pub(crate) fn prepare(&mut self, probes: usize) {
        self.scans += probes;
        if self.scans > SCANS_MAX && self.previous.len() < self.len() {
            self.index();
        }
    }

    fn index(&mut self) {
        self.scans = 0;
        self.previous.make_room(self.len());
        for row in self.previous.len()..self.hashes.len() {
            let hash = self.hashes[row];
            let entry = self.heads.entry(hash, |head| head.hash == hash, |head| head.hash);
            match entry {
                hashbrown::hash_table::Entry::Occupied(mut head) => {
                    self.previous.push(head.get().row);
                    head.get_mut().row = row as u32;
                }
                hashbrown::hash_table::Entry::Vacant(place) => {
                    place.insert(Head { hash, row: row as u32 });
                    self.previous.push(NONE);
                }
            }
        }
    }

    /// Visits the rows with a hash.
    #[inline]
    pub(crate) fn find(&self, hash: u64, mut visit: impl FnMut(u32)) {
        if let Some(head) = self.heads.find(hash, |head| head.hash == hash) {
            let mut row = head.row;
            while row != NONE {
                visit(row);
                row = self.previous[row as usize];
            }
        }
        if self.previous.len() < self.len() {
            self.scan(hash, visit);
        }
    }

    fn scan(&self, hash: u64, mut visit: impl FnMut(u32)) {
        let first = self.previous.len();
        for (chunk, hashes) in self.hashes[first..].chunks(64).enumerate() {
            // Without branches, so that the compiler compares several hashes at a time.
            if hashes.iter().filter(|other| **other == hash).count() > 0 {
                for (index, other) in hashes.iter().enumerate() {
                    if *other == hash {
                        visit((first + 64 * chunk + index) as u32);
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, AsArray, Int64Array, StringViewArray};
    use arrow::datatypes::Int64Type;

    use super::*;

    fn numbers(range: std::ops::Range<i64>) -> RecordBatch {
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(range));
        RecordBatch::try_from_iter([("n", column)]).unwrap()
    }

    fn found(table: &RowTable, hash: u64) -> Vec<u32> {
        let mut rows = vec![];
        table.find(hash, |row| rows.push(row));
        rows.sort_unstable();
        rows
    }

    #[test]
    fn rows_are_found_by_hash_indexed_or_not() {
        let mut table = RowTable::default();
        let hash = |row: u32| u64::from(row % 7);
        let expected = |rows: u32| (0..rows).filter(|row| hash(*row) == 3).collect::<Vec<_>>();
        for round in 0..50 {
            let hashes: Vec<u64> = (round * 10..round * 10 + 10).map(hash).collect();
            let from = i64::from(round) * 10;
            table.push(&numbers(from..from + 10), &hashes).unwrap();
            assert_eq!(found(&table, 3), expected(round * 10 + 10));
            table.prepare(5);
            assert_eq!(found(&table, 3), expected(round * 10 + 10));
        }
        for row in 0..500 {
            let (batch, index) = table.locate(row);
            let values = table.batches()[batch].column(0).as_primitive::<Int64Type>();
            assert_eq!(values.value(index), i64::from(row));
        }
        assert!(table.batches().len() < 12, "{}", table.batches().len());
        table.seal().unwrap();
        assert_eq!(table.batches().len(), 1);
        assert_eq!(found(&table, 3), expected(500));
    }

    #[test]
    fn the_first_rows_are_dropped_and_the_others_found_again() {
        let mut table = RowTable::default();
        for round in 0..4_u64 {
            let hashes: Vec<u64> = (0..6000).map(|row| round * 10 + row % 3).collect();
            table.push(&numbers(0..6000), &hashes).unwrap();
        }
        table.prepare(100);
        table.drop_first(5999);
        assert_eq!(table.locate(1), (1, 0));
        table.drop_first(6001);
        assert!(found(&table, 11).is_empty());
        let expected: Vec<u32> = (0..2000).map(|row| row * 3 + 1).collect();
        assert_eq!(found(&table, 21), expected);
        assert_eq!(table.locate(6001), (1, 1));
        table.drop_first(12_000);
        assert_eq!(table.batches().len(), 0);
        table.push(&numbers(0..1), &[21]).unwrap();
        assert_eq!(found(&table, 21), [0]);
    }

    #[test]
    fn views_do_not_keep_large_buffers_alive() {
        let text = "a text too long to lie within its view";
        let all: ArrayRef = Arc::new(StringViewArray::from(vec![text; 10_000]));
        let few = RecordBatch::try_from_iter([("t", all.slice(0, 3))]).unwrap();
        let mut table = RowTable::default();
        table.push(&few, &[1, 2, 3]).unwrap();
        assert!(table.memory_bytes() < 10_000, "{}", table.memory_bytes());
    }
}
