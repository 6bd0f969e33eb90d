//! The rows of a view by their keys, in Arrow's row format.
//!
//! The changes of a checkpoint are collected apart, and become visible at once as a layer above the
//! older rows. The layer is then merged into them. They are divided into shards with a lock each, so
//! a reader rarely meets the writer.

use std::borrow::Borrow;
use std::collections::HashSet;
use std::hash::{Hash, Hasher};
use std::sync::{Arc, PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use arrow::array::{ArrayRef, AsArray as _, RecordBatch};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use rainstorm_engine::RowKind;
use rainstorm_engine::batch::TARGET_BATCH_ROWS;
use rainstorm_engine::connector::TableOptions;

const SHARDS: usize = 256;
/// Up to this many rows are exported in the order of their keys, for people who read them.
const SORTED_ROWS_MAX: usize = 10_000;
/// The memory of an entry beyond its bytes: its slot in a half-empty table, and the allocator's.
const ENTRY_BYTES: usize = 64;

/// A key, followed by its row unless that was deleted. Entries with the same key are equal.
#[derive(Clone)]
struct Entry {
    bytes: Box<[u8]>,
    key_bytes: usize,
}

impl Entry {
    fn key(&self) -> &[u8] {
        &self.bytes[..self.key_bytes]
    }

    fn row(&self) -> Option<&[u8]> {
        Some(&self.bytes[self.key_bytes..]).filter(|row| !row.is_empty())
    }

    fn memory_bytes(&self) -> usize {
        self.bytes.len() + ENTRY_BYTES
    }
}

impl Borrow<[u8]> for Entry {
    fn borrow(&self) -> &[u8] {
        self.key()
    }
}

impl Hash for Entry {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for Entry {}

/// The last entry of each key.
#[derive(Default)]
pub(super) struct Layer {
    entries: HashSet<Entry, ahash::RandomState>,
    pub(super) memory_bytes: usize,
}

impl Layer {
    pub(super) fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    fn put(&mut self, entry: Entry) {
        self.memory_bytes += entry.memory_bytes();
        self.memory_bytes -= self.entries.replace(entry).map_or(0, |old| old.memory_bytes());
    }

    /// Like [`put`](Self::put), for the lowest layer, which needs no record of a deletion.
    fn apply(&mut self, entry: Entry) {
        if entry.row().is_some() {
            self.put(entry);
        } else {
            self.memory_bytes -= self.entries.take(entry.key()).map_or(0, |old| old.memory_bytes());
        }
    }
}

/// The rows of one view. Only one task may change them.
pub(super) struct Rows {
    key_columns: Vec<usize>,
    keys: RowConverter,
    values: RowConverter,
    recent: RwLock<Arc<Layer>>,
    shards: Vec<RwLock<Layer>>,
    hasher: ahash::RandomState,
}

impl Rows {
    /// Creates the empty rows of files whose first column is the row kind.
    pub(super) fn new(files: &TableOptions) -> Result<Self, ArrowError> {
        let fields = files.table_schema.fields();
        let field = |column: usize| SortField::new(fields[column].data_type().clone());
        Ok(Self {
            key_columns: files.primary_key.clone(),
            keys: RowConverter::new(files.primary_key.iter().copied().map(field).collect())?,
            values: RowConverter::new((1..fields.len()).map(field).collect())?,
            recent: RwLock::default(),
            shards: (0..SHARDS).map(|_| RwLock::default()).collect(),
            hasher: ahash::RandomState::new(),
        })
    }

    /// Returns the columns of the row with a key. They are empty if there is none.
    pub(super) fn get(&self, key: &[ArrayRef]) -> Result<Vec<ArrayRef>, ArrowError> {
        let key = self.keys.convert_columns(key)?;
        let key = key.row(0).data();
        let row_in = |layer: &Layer| layer.entries.get(key).map(|it| it.row().map(<[u8]>::to_vec));
        let recent = row_in(&read(&self.recent));
        let row = recent.or_else(|| row_in(&read(self.shard_of(key)))).flatten();
        let parser = self.values.parser();
        self.values.convert_rows(row.iter().map(|row| parser.parse(row)))
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.shards.iter().map(|shard| read(shard).memory_bytes).sum()
    }

    /// Passes the columns of all rows to `emit`, a batch at a time, while that returns `true`. It
    /// must not run beside [`publish`](Self::publish).
    pub(super) fn export(&self, mut emit: impl FnMut(Result<Vec<ArrayRef>, ArrowError>) -> bool) {
        let (shards, parser) =
            (self.shards.iter().map(read).collect::<Vec<_>>(), self.values.parser());
        let mut entries: Vec<_> = shards.iter().flat_map(|shard| &shard.entries).collect();
        if entries.len() <= SORTED_ROWS_MAX {
            entries.sort_unstable_by_key(|entry| entry.key());
        }
        for batch in entries.chunks(TARGET_BATCH_ROWS) {
            let rows = batch.iter().filter_map(|entry| entry.row());
            if !emit(self.values.convert_rows(rows.map(|row| parser.parse(row)))) {
                return;
            }
        }
    }

    /// Adds lines to the changes that are not visible yet.
    pub(super) fn collect(&self, lines: &RecordBatch, into: &mut Layer) -> Result<(), ArrowError> {
        let keys = self.keys.convert_columns(lines.project(&self.key_columns)?.columns())?;
        let rows = self.values.convert_columns(&lines.columns()[1..])?;
        for ((key, row), kind) in keys.iter().zip(&rows).zip(lines.column(0).as_string_view()) {
            let row = if kind == Some(RowKind::Delete.symbol()) { &[] } else { row.data() };
            into.put(Entry {
                bytes: [key.data(), row].concat().into(),
                key_bytes: key.data().len(),
            });
        }
        Ok(())
    }

    /// Makes changes visible, calls `visible`, and merges them.
    pub(super) fn publish(&self, changes: Layer, visible: impl FnOnce()) {
        let changes = Arc::new(changes);
        *write(&self.recent) = Arc::clone(&changes);
        visible();
        for entry in changes.entries.iter().cloned() {
            write(self.shard_of(entry.key())).apply(entry);
        }
        *write(&self.recent) = Arc::default();
    }

    /// Frees all rows.
    pub(super) fn clear(&self) {
        for shard in &self.shards {
            *write(shard) = Layer::default();
        }
    }

    fn shard_of(&self, key: &[u8]) -> &RwLock<Layer> {
        &self.shards[self.hasher.hash_one(key) as usize % SHARDS]
    }
}

fn read<T>(lock: &RwLock<T>) -> RwLockReadGuard<'_, T> {
    lock.read().unwrap_or_else(PoisonError::into_inner)
}

fn write<T>(lock: &RwLock<T>) -> RwLockWriteGuard<'_, T> {
    lock.write().unwrap_or_else(PoisonError::into_inner)
}
