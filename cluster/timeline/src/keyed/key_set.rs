//! A set of keys, against which rows are matched.

use arrow::array::{ArrayRef, RecordBatch};
use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, views};

use super::values::{hashes, is_equal, select};

/// Keys, which may repeat.
#[derive(Debug)]
pub(crate) struct KeySet {
    columns: Vec<ArrayRef>,
    /// The hash and the position of each key, sorted.
    entries: Vec<(u64, usize)>,
}

impl KeySet {
    pub(crate) fn new(columns: Vec<ArrayRef>) -> Result<Self> {
        let mut entries: Vec<_> = hashes(&columns)?.into_iter().zip(0..).collect();
        entries.sort_unstable();
        Ok(Self { columns, entries })
    }

    pub(crate) fn columns(&self) -> &[ArrayRef] {
        &self.columns
    }

    /// Returns the rows that have one of the keys in these columns.
    pub(crate) fn filter(&self, batch: &Batch, key: &[usize]) -> Result<Batch> {
        let positions = self.positions(batch.rows(), key)?;
        let kept = batch.filter(&positions.iter().map(|found| Some(found.is_some())).collect())?;
        kept.with_rows(views::compact(kept.rows()))
    }

    /// Returns, for each row, the last position of the key that it has in these columns.
    pub(crate) fn positions(
        &self,
        rows: &RecordBatch,
        key: &[usize],
    ) -> Result<Vec<Option<usize>>> {
        self.positions_of(&select(rows, key))
    }

    /// Like [`positions`](Self::positions), for the columns of a key.
    pub(crate) fn positions_of(&self, keys: &[ArrayRef]) -> Result<Vec<Option<usize>>> {
        let find = |(row, hash): (usize, u64)| {
            let end = self.entries.partition_point(|(other, _)| *other <= hash);
            let candidates = self.entries[..end].iter().rev().take_while(|entry| entry.0 == hash);
            candidates.map(|entry| entry.1).find(|position| {
                self.columns.iter().zip(keys).all(|(own, key)| is_equal(own, *position, key, row))
            })
        };
        Ok(hashes(keys)?.into_iter().enumerate().map(find).collect())
    }
}
