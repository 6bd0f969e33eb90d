//! Remembers which rows have been written while transactions are open, so that these find their
//! conflicts. It does no I/O and stores nothing, because no transaction outlives its leader.
//!
//! A row is known by the hash of its key, or of all its values if its table has no key. Writes are
//! numbered here and not by timestamps, because one that leaves its rows equal gets no timestamp.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Arc, Mutex};

use arrow::array::RecordBatch;
use rainstorm_base::sync::lock;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::hash::{hash_bytes, hash_columns};

/// The most rows that are remembered. Beyond it, all rows of the table with the most count as written.
const ROWS_MAX: usize = 1 << 20;

/// The rows of one table that a statement has removed or may have replaced.
#[derive(Debug, Clone, serde::Serialize, serde::Deserialize)]
pub struct WrittenRows {
    /// The hash of the table's URL.
    table: u64,
    /// The hash of the names of the hashed columns. Hashes of other columns cannot be compared.
    columns: u64,
    /// `None` stands for all rows.
    hashes: Option<Vec<u64>>,
}

impl WrittenRows {
    /// Returns none of the rows of a table.
    pub fn none(table: &Definition) -> Self {
        Self { hashes: Some(Vec::new()), ..Self::all(table) }
    }

    /// Returns all rows of a table.
    pub fn all(table: &Definition) -> Self {
        Self { table: hash_bytes(table.url().as_bytes()), columns: 0, hashes: None }
    }

    /// Adds rows that have the columns of their table.
    pub fn add(&mut self, table: &Definition, rows: &RecordBatch) {
        let Some(known) = &mut self.hashes else { return };
        let indices: Vec<_> = if table.key.is_empty() {
            (0..rows.num_columns()).collect()
        } else {
            table.key.clone()
        };
        let names = indices.iter().map(|index| table.schema.field(*index).name().as_str());
        self.columns = hash_bytes(names.collect::<Vec<_>>().join("\0").as_bytes());
        let columns: Vec<_> = indices.iter().map(|index| normalise(rows.column(*index))).collect();
        let mut hashes = Vec::new();
        if known.len() + rows.num_rows() <= ROWS_MAX && hash_columns(&columns, &mut hashes).is_ok()
        {
            known.extend(hashes);
        } else {
            self.hashes = None;
        }
    }

    /// Returns whether it has no rows.
    pub fn is_empty(&self) -> bool {
        self.hashes.as_ref().is_some_and(Vec::is_empty)
    }

    /// Returns whether they are rows of this table.
    pub fn are_of(&self, table: &Definition) -> bool {
        self.table == hash_bytes(table.url().as_bytes())
    }

    /// Returns its size.
    pub fn memory_bytes(&self) -> usize {
        size_of::<Self>() + self.hashes.as_deref().map_or(0, size_of_val)
    }
}

/// A position in the sequence of remembered writes.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct WriteMark(u64);

/// The recent writes of one leader. Clones share them.
#[derive(Debug, Clone, Default)]
pub struct RecentWrites(Arc<Mutex<Memory>>);

#[derive(Debug, Default)]
struct Memory {
    last: WriteMark,
    /// The number of watches that began at each mark.
    watches: BTreeMap<WriteMark, usize>,
    tables: HashMap<u64, TableWrites>,
    /// The number of remembered rows, and that number after they were last pruned.
    rows: usize,
    rows_after_pruning: usize,
}

#[derive(Debug, Default)]
struct TableWrites {
    /// See [`WrittenRows::columns`].
    columns: u64,
    /// The last write of each row.
    rows: HashMap<u64, WriteMark>,
    /// Up to this write, the rows are not known.
    unknown_until: WriteMark,
    last: WriteMark,
}

impl TableWrites {
    /// Makes all rows count as written, and returns how many it has forgotten.
    fn forget_rows(&mut self) -> usize {
        self.unknown_until = self.last;
        std::mem::take(&mut self.rows).len()
    }
}

impl Memory {
    fn remember(&mut self, written: &WrittenRows) {
        self.last.0 += 1;
        let table = self.tables.entry(written.table).or_default();
        if table.columns != written.columns {
            self.rows -= table.forget_rows();
            table.columns = written.columns;
        }
        table.last = self.last;
        let Some(hashes) = &written.hashes else {
            self.rows -= table.forget_rows();
            return;
        };
        for hash in hashes {
            self.rows += usize::from(table.rows.insert(*hash, self.last).is_none());
        }
        if self.rows > ROWS_MAX.min(2 * self.rows_after_pruning) {
            self.prune();
        }
    }

    /// Forgets the writes before the oldest watch, and more if the rest would soon exceed the limit.
    fn prune(&mut self) {
        let oldest = self.watches.keys().next().copied().unwrap_or(self.last);
        self.tables.retain(|_, table| {
            table.rows.retain(|_, mark| *mark > oldest);
            table.rows.shrink_to(2 * table.rows.len());
            table.last > oldest
        });
        self.rows = self.tables.values().map(|table| table.rows.len()).sum();
        while self.rows > ROWS_MAX - ROWS_MAX / 16
            && let Some(largest) = self.tables.values_mut().max_by_key(|table| table.rows.len())
        {
            self.rows -= largest.forget_rows();
        }
        self.rows_after_pruning = self.rows;
    }
}

impl RecentWrites {
    /// Remembers writes from now on, until the result is dropped.
    pub fn watch(&self) -> WriteWatch {
        let mut memory = lock(&self.0);
        let began = memory.last;
        *memory.watches.entry(began).or_default() += 1;
        WriteWatch { writes: self.clone(), began }
    }

    pub(crate) fn is_watched(&self) -> bool {
        !lock(&self.0).watches.is_empty()
    }

    /// Returns the guard of a commit that writes these rows. It must precede the commit's locks, so that
    /// it is dropped after the commit is visible and before another writer gets the rows.
    pub fn committing(&self, written: Vec<WrittenRows>) -> Committing {
        Committing { writes: self.clone(), written }
    }
}

/// Remembers the rows of a commit when it is dropped. A watch that begins later needs none of them,
/// because its snapshot has the commit.
#[derive(Debug)]
pub struct Committing {
    writes: RecentWrites,
    written: Vec<WrittenRows>,
}

impl Drop for Committing {
    fn drop(&mut self) {
        for written in self.written.iter().filter(|written| !written.is_empty()) {
            let mut memory = lock(&self.writes.0);
            if !memory.watches.is_empty() {
                memory.remember(written);
            }
        }
    }
}

/// Keeps the writes since it began in memory.
#[derive(Debug)]
pub struct WriteWatch {
    writes: RecentWrites,
    began: WriteMark,
}

impl WriteWatch {
    /// Returns the present position. A snapshot that is taken afterwards has all writes up to it.
    pub fn mark(&self) -> WriteMark {
        lock(&self.writes.0).last
    }

    /// Returns whether one of these rows may have been written after a mark of this watch.
    pub fn conflicts(&self, written: &WrittenRows, since: WriteMark) -> bool {
        let memory = lock(&self.writes.0);
        let table = memory.tables.get(&written.table);
        let Some(table) = table.filter(|table| table.last > since && !written.is_empty()) else {
            return false;
        };
        let are_known = table.unknown_until <= since && table.columns == written.columns;
        let is_written = |hash: &u64| table.rows.get(hash).is_some_and(|mark| *mark > since);
        !are_known || written.hashes.as_ref().is_none_or(|hashes| hashes.iter().any(is_written))
    }
}

impl Drop for WriteWatch {
    fn drop(&mut self) {
        let mut memory = lock(&self.writes.0);
        let count = memory.watches.entry(self.began).or_insert(1);
        *count -= 1;
        if *count == 0 {
            memory.watches.remove(&self.began);
        }
        if memory.watches.is_empty() {
            memory.prune();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(table: u64, hashes: impl IntoIterator<Item = u64>) -> WrittenRows {
        WrittenRows { table, columns: 1, hashes: Some(hashes.into_iter().collect()) }
    }

    #[test]
    fn only_later_writes_of_the_same_rows_conflict() {
        let writes = RecentWrites::default();
        let in_flight = writes.committing(vec![rows(1, [7])]);
        let watch = writes.watch();
        let start = watch.mark();
        drop(in_flight);
        assert!(watch.conflicts(&rows(1, [6, 7]), start));
        assert!(!watch.conflicts(&rows(1, [6]), start) && !watch.conflicts(&rows(2, [7]), start));
        assert!(!watch.conflicts(&rows(1, [7]), watch.mark()));
        assert!(watch.conflicts(&WrittenRows { columns: 2, ..rows(1, [6]) }, start));
    }

    #[test]
    fn memory_follows_the_oldest_watch() {
        let writes = RecentWrites::default();
        let mut watch = writes.watch();
        for hash in 0..1000 {
            drop(writes.committing(vec![rows(1, [hash])]));
            drop(std::mem::replace(&mut watch, writes.watch()));
            assert!(lock(&writes.0).rows <= 3);
        }
        drop(watch);
        drop(writes.committing(vec![rows(1, [1])]));
        assert!(lock(&writes.0).tables.is_empty());
    }

    #[test]
    fn beyond_the_limit_all_rows_of_the_largest_table_conflict() {
        let writes = RecentWrites::default();
        let watch = writes.watch();
        let start = watch.mark();
        drop(writes.committing(vec![rows(1, [1]), rows(2, 1..=ROWS_MAX as u64)]));
        assert_eq!(lock(&writes.0).rows, 1);
        assert!(watch.conflicts(&rows(2, [0]), start) && !watch.conflicts(&rows(1, [0]), start));
        assert!(!watch.conflicts(&rows(2, [1]), watch.mark()));
    }
}
