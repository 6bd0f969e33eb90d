//! The stored rows of an input with retractions, as distinct rows with multiplicities.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::record_batch;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::side::InputRows;
use super::table::RowTable;
use crate::operator::join::probe::pairs::Pairs;
use crate::state::memory::hash_chains::HashChains;
use crate::state::memory::pages::Pages;
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, StateWriter};

/// While no join key has more rows than this, the rows are found by scanning those of their key.
const ROWS_PER_KEY_MAX: usize = 8;

/// The rows of a side with retractions.
///
/// A retraction may arrive before its insertion. The row's multiplicity is then negative, and it
/// counts as absent until the insertion arrives.
///
/// Rows must be found both by their join key and by all their columns. If the key is unique or
/// nearly so, one hash table by the key serves both. The first key with more rows adds a second.
pub(crate) struct CountedRows {
    schema: SchemaRef,
    /// The distinct rows. They have the hashes of their join keys, unless there is an `index`.
    pub(crate) table: KeyedTable,
    /// The present rows, by key hash.
    index: Option<HashChains>,
    /// The insertions minus the retractions of each row.
    copies: Pages<i32>,
    pub(crate) counts: Counts,
    /// The row numbers of the current batch.
    ids: Vec<u32>,
}

impl CountedRows {
    /// Creates an empty store. The keys of `table` are whole rows of `schema`.
    pub(crate) fn new(schema: &SchemaRef, table: KeyedTable) -> Self {
        Self {
            schema: schema.clone(),
            table,
            index: schema.fields().is_empty().then(HashChains::default),
            copies: Pages::default(),
            counts: Counts::default(),
            ids: Vec::new(),
        }
    }

    /// Applies a batch to the multiplicities. Returns the rows that affect the other side, with
    /// their numbers. An insertion that cancels an earlier retraction, or one in the same batch, is
    /// omitted.
    pub(crate) fn count(&mut self, incoming: InputRows, now: TimestampMs) -> Result<InputRows> {
        self.intern(&incoming.rows, &incoming.hashes)?;
        self.table.mark(&self.ids);
        self.table.renew(&self.ids, now);
        let before = self.copies_of_batch();
        for (row, id) in self.ids.iter().enumerate() {
            let count = &mut self.copies[*id as usize];
            if *count == 0 && incoming.weight(row) < 0 && self.table.drops_unknown() {
                self.table.count_dropped(&mut self.counts, 1);
                continue;
            }
            *count = count.checked_add(incoming.weight(row).into()).ok_or_else(|| {
                Error::Internal("a row of a join has more than 2^31 copies".to_owned())
            })?;
        }
        let after = self.copies_of_batch();
        // In this loop, `copies` holds how many copies the other side has been joined with.
        self.set_copies_of_batch(before.iter().map(|count| (*count).max(0)));
        let mut effective = Vec::with_capacity(self.ids.len());
        for (row, id) in self.ids.iter().enumerate() {
            let joined = &mut self.copies[*id as usize];
            let weight = i32::from(incoming.weight(row));
            if (after[row].max(0) - *joined).signum() != weight {
                continue;
            }
            match (&mut self.index, *joined, *joined + weight) {
                (Some(index), 0, _) => index.insert(*id, incoming.hashes[row]),
                (Some(index), _, 0) => index.remove(*id),
                _ => {}
            }
            *joined += weight;
            effective.push(row as u32);
        }
        self.set_copies_of_batch(after.into_iter());
        let ids = effective.iter().map(|row| self.ids[*row as usize]).collect();
        Ok(InputRows { ids, ..incoming.take(&effective)? })
    }

    fn copies_of_batch(&self) -> Vec<i32> {
        self.ids.iter().map(|id| self.copies[*id as usize]).collect()
    }

    fn set_copies_of_batch(&mut self, counts: impl Iterator<Item = i32>) {
        for (id, count) in self.ids.iter().zip(counts) {
            self.copies[*id as usize] = count;
        }
    }

    /// Finds the numbers of rows, whose join keys have these hashes.
    fn intern(&mut self, rows: &RecordBatch, hashes: &[u64]) -> Result<()> {
        let Self { table, index, copies, ids, .. } = self;
        let (count, columns) = (rows.num_rows(), rows.columns());
        table.intern_with(|table| {
            if index.is_none() {
                if table.intern_up_to(ROWS_PER_KEY_MAX - 1, count, columns, hashes, ids)? {
                    return Ok(());
                }
                let index = index.insert(HashChains::default());
                for id in (0..copies.len() as u32).filter(|id| copies[*id as usize] > 0) {
                    index.insert(id, table.hash(id));
                }
                table.rehash();
            }
            table.intern_by_bytes(count, columns, ids)
        })?;
        self.copies.grow(self.table.id_bound(), || 0);
        Ok(())
    }

    /// Returns an exclusive upper bound on the row numbers.
    pub(crate) fn bound(&self) -> usize {
        self.table.id_bound()
    }

    /// Returns the numbers of the present rows.
    pub(crate) fn numbers(&self) -> Vec<u32> {
        (0..self.copies.len() as u32).filter(|id| self.joined(*id) > 0).collect()
    }

    /// Frees the rows of the last batch whose multiplicity is zero.
    pub(crate) fn free_gone(&mut self) {
        for id in &self.ids {
            if self.copies[*id as usize] == 0 {
                self.table.free(*id);
            }
        }
    }

    /// Visits the rows with the given key hash.
    #[inline]
    pub(crate) fn find(&self, hash: u64, visit: impl FnMut(u32)) {
        match &self.index {
            Some(index) => index.find(hash, visit),
            None => {
                self.table.ids_with_hash(hash).filter(|id| self.joined(*id) > 0).for_each(visit);
            }
        }
    }

    /// Decodes the stored rows of `pairs` into a table, and points the pairs at it. Also returns
    /// the original row numbers.
    pub(crate) fn decode(&self, pairs: &mut Pairs) -> Result<(RowTable, Vec<u32>)> {
        let places = (0..pairs.len() as u32).collect();
        let ids = std::mem::replace(&mut pairs.stored, places);
        let mut table = RowTable::default();
        table.push(&self.rows(&ids)?, &vec![0; ids.len()])?;
        Ok((table, ids))
    }

    /// Returns rows by their numbers.
    pub(crate) fn rows(&self, ids: &[u32]) -> Result<RecordBatch> {
        let columns = self.table.keys(ids)?.into_iter().zip(self.schema.fields());
        let columns = columns.map(|(column, field)| cast_to_field(column, field));
        let columns = columns.collect::<Result<_>>()?;
        record_batch(self.schema.clone(), columns, ids.len())
            .map_err(|error| Error::compute("read the rows of a join", error))
    }

    /// Returns how many copies of a row the other side has been joined with.
    pub(crate) fn joined(&self, id: u32) -> usize {
        self.copies[id as usize].max(0) as usize
    }

    /// Begins a snapshot. Returns the changed rows, including those with a negative multiplicity.
    pub(crate) fn take_changes(&mut self, writer: &mut StateWriter) -> Result<Vec<u32>> {
        let mut ids = self.table.take_changes(writer)?;
        ids.retain(|id| self.copies.len() > *id as usize && self.copies[*id as usize] != 0);
        Ok(ids)
    }

    /// Returns a row's insertions minus its retractions.
    pub(crate) fn copies(&self, id: u32) -> i32 {
        self.copies[id as usize]
    }

    /// Restores rows with their multiplicities, and returns their numbers.
    pub(crate) fn restore(
        &mut self,
        rows: &RecordBatch,
        hashes: &[u64],
        copies: &[i32],
    ) -> Result<Vec<u32>> {
        self.intern(rows, hashes)?;
        for ((id, hash), count) in self.ids.iter().zip(hashes).zip(copies) {
            self.copies[*id as usize] = *count;
            if let Some(index) = self.index.as_mut().filter(|_| *count > 0) {
                index.insert(*id, *hash);
            }
        }
        Ok(self.ids.clone())
    }

    /// Drops the expired rows.
    pub(crate) fn sweep(&mut self, now: TimestampMs) {
        for id in self.table.expired(now) {
            let was_present = std::mem::take(&mut self.copies[id as usize]) > 0;
            if let Some(index) = self.index.as_mut().filter(|_| was_present) {
                index.remove(id);
            }
            self.table.free(id);
        }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        let index = self.index.as_ref().map_or(0, HashChains::memory_bytes);
        self.table.memory_bytes() + index + self.copies.memory_bytes()
    }
}
