//! The stored rows of an input with retractions, as distinct rows with multiplicities.

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::record_batch;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::side::InputRows;
use super::table::RowTable;
use crate::operator::join::probe::pairs::Pairs;
use crate::state::memory::hash_chains::HashChains;
use crate::state::memory::pages::Pages;
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{Counts, StateWriter};

/// The rows of a side with retractions.
///
/// A retraction may arrive before its insertion. The row's multiplicity is then negative, and it
/// counts as absent until the insertion arrives.
pub(crate) struct CountedRows {
    schema: SchemaRef,
    /// The distinct rows.
    pub(crate) table: KeyedTable,
    /// The present rows, by key hash.
    index: HashChains,
    copies: Pages<Copies>,
    pub(crate) counts: Counts,
    /// Scratch space for the current batch.
    hashes: Vec<u64>,
    ids: Vec<u32>,
}

/// The multiplicity of a row.
#[derive(Debug, Clone, Copy, Default)]
struct Copies {
    /// Insertions minus retractions.
    count: i32,
    /// The number of copies that have been joined with the other side.
    joined: i32,
}

impl CountedRows {
    /// Creates an empty store. The keys of `table` are whole rows of `schema`.
    pub(crate) fn new(schema: &SchemaRef, table: KeyedTable) -> Self {
        Self {
            schema: schema.clone(),
            table,
            index: HashChains::default(),
            copies: Pages::default(),
            counts: Counts::default(),
            hashes: Vec::new(),
            ids: Vec::new(),
        }
    }

    /// Applies a batch to the multiplicities. Returns the rows that affect the other side, with
    /// their numbers. An insertion that cancels an earlier retraction, or one in the same batch, is
    /// omitted.
    pub(crate) fn count(&mut self, incoming: InputRows, now: TimestampMs) -> Result<InputRows> {
        self.intern(&incoming.rows)?;
        self.table.mark(&self.ids);
        self.table.renew(&self.ids, now);
        for (row, id) in self.ids.iter().enumerate() {
            let count = &mut self.copies[*id as usize].count;
            if *count == 0 && incoming.weight(row) < 0 && self.table.drops_unknown() {
                self.table.count_dropped(&mut self.counts, 1);
                continue;
            }
            *count = count.checked_add(incoming.weight(row).into()).ok_or_else(|| {
                Error::Internal("a row of a join has more than 2^31 copies".to_owned())
            })?;
        }
        let mut effective = Vec::with_capacity(self.ids.len());
        for (row, id) in self.ids.iter().enumerate() {
            let copies = &mut self.copies[*id as usize];
            let missing = copies.count.max(0) - copies.joined;
            let weight = i32::from(incoming.weight(row));
            if missing.signum() != weight {
                continue;
            }
            if copies.joined == 0 {
                self.index.insert(*id, incoming.hashes[row]);
            }
            copies.joined += weight;
            if copies.joined == 0 {
                self.index.remove(*id);
            }
            effective.push(row as u32);
        }
        let ids = effective.iter().map(|row| self.ids[*row as usize]).collect();
        Ok(InputRows { ids, ..incoming.take(&effective)? })
    }

    fn intern(&mut self, rows: &RecordBatch) -> Result<()> {
        hash_columns(rows.columns(), &mut self.hashes)?;
        self.table.intern(rows.num_rows(), rows.columns(), &self.hashes, &mut self.ids)?;
        self.copies.grow(self.table.id_bound(), Copies::default);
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
            if self.copies[*id as usize].count == 0 {
                self.table.free(*id);
            }
        }
    }

    /// Visits the rows with the given key hash.
    #[inline]
    pub(crate) fn find(&self, hash: u64, visit: impl FnMut(u32)) {
        self.index.find(hash, visit);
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
        // `joined` is never negative.
        self.copies[id as usize].joined as usize
    }

    /// Begins a snapshot. Returns the changed rows, including those with a negative multiplicity.
    pub(crate) fn take_changes(&mut self, writer: &mut StateWriter) -> Result<Vec<u32>> {
        let mut ids = self.table.take_changes(writer)?;
        ids.retain(|id| self.copies.len() > *id as usize && self.copies[*id as usize].count != 0);
        Ok(ids)
    }

    /// Returns a row's insertions minus its retractions.
    pub(crate) fn copies(&self, id: u32) -> i32 {
        self.copies[id as usize].count
    }

    /// Restores rows with their multiplicities, and returns their numbers.
    pub(crate) fn restore(
        &mut self,
        rows: &RecordBatch,
        hashes: &[u64],
        copies: &[i32],
    ) -> Result<Vec<u32>> {
        self.intern(rows)?;
        for ((id, hash), count) in self.ids.iter().zip(hashes).zip(copies) {
            self.copies[*id as usize] = Copies { count: *count, joined: (*count).max(0) };
            if *count > 0 {
                self.index.insert(*id, *hash);
            }
        }
        Ok(self.ids.clone())
    }

    /// Drops the expired rows.
    pub(crate) fn sweep(&mut self, now: TimestampMs) {
        for id in self.table.expired(now) {
            if std::mem::take(&mut self.copies[id as usize]).joined > 0 {
                self.index.remove(id);
            }
            self.table.free(id);
        }
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes() + self.index.memory_bytes() + self.copies.memory_bytes()
    }
}
