//! The current rows of an updating view, from which a subscriber learns what each upsert replaces.

use std::collections::{BTreeMap, HashMap};

use arrow::array::{Array as _, AsArray as _, RecordBatch};
use arrow::compute::interleave_record_batch;
use arrow::error::ArrowError;
use arrow::row::{RowConverter, SortField};
use rainstorm_engine::batch::TARGET_BATCH_ROWS;
use rainstorm_engine::batch::size::held_bytes;
use rainstorm_engine::batch::views::compact;
use rainstorm_engine::connector::TableOptions;
use rainstorm_engine::memory::{MemoryBudget, NO_JOB_LIMIT};
use rainstorm_engine::{Error, Result, RowKind};

/// The name of the rows in errors about memory.
const MEMORY_HOLDER: &str = "the rows of a subscription";
/// The memory of one key, with its entries in the maps.
const KEY_BYTES: usize = 128;
/// How many small batches are kept before they are merged.
const BATCHES_MAX: usize = 256;

/// A batch, and a row in it.
type Place = (usize, usize);

/// Applies lines, whose first column is the row kind, by their key.
pub(super) struct CurrentRows {
    key: Vec<usize>,
    converter: RowConverter,
    batches: Vec<RecordBatch>,
    places: HashMap<Box<[u8]>, Place>,
    /// The row that each changed key had when the changes were last taken.
    before: BTreeMap<Box<[u8]>, Option<Place>>,
    /// The size of `batches`.
    bytes: usize,
    memory: MemoryBudget,
}

impl CurrentRows {
    pub(super) fn new(lines: &TableOptions) -> Result<Self> {
        let key = lines.primary_key.clone();
        let field =
            |column: &usize| SortField::new(lines.table_schema.field(*column).data_type().clone());
        Ok(Self {
            converter: RowConverter::new(key.iter().map(field).collect()).map_err(failed)?,
            key,
            batches: Vec::new(),
            places: HashMap::new(),
            before: BTreeMap::new(),
            bytes: 0,
            memory: MemoryBudget::in_process(NO_JOB_LIMIT),
        })
    }

    pub(super) fn apply(&mut self, lines: &RecordBatch) -> Result<()> {
        let keys = lines.project(&self.key).map_err(failed)?;
        let keys = self.converter.convert_columns(keys.columns()).map_err(failed)?;
        for (row, (key, kind)) in keys.iter().zip(lines.column(0).as_string_view()).enumerate() {
            let replaced = if kind == Some(RowKind::Delete.symbol()) {
                self.places.remove(key.data())
            } else {
                self.places.insert(key.data().into(), (self.batches.len(), row))
            };
            self.before.entry(key.data().into()).or_insert(replaced);
        }
        self.bytes += held_bytes(lines);
        self.batches.push(lines.clone());
        self.account()
    }

    fn account(&self) -> Result<()> {
        let bytes = self.bytes + (self.places.len() + self.before.len()) * KEY_BYTES;
        self.memory.resize(MEMORY_HOLDER, self.memory.held_bytes(), bytes)
    }

    /// Returns the net changes since the last call: the deletions, and then the others by key.
    pub(super) fn take_changes(&mut self) -> Vec<(RowKind, Place)> {
        let (mut deletions, mut others) = (Vec::new(), Vec::new());
        for (key, before) in std::mem::take(&mut self.before) {
            match (before, self.places.get(&key).copied()) {
                (Some(old), None) => deletions.push((RowKind::Delete, old)),
                (None, Some(new)) => others.push((RowKind::Insert, new)),
                (Some(old), Some(new)) if !self.are_equal(old, new) => {
                    others.extend([(RowKind::UpdateBefore, old), (RowKind::UpdateAfter, new)]);
                }
                _ => {}
            }
        }
        [deletions, others].concat()
    }

    fn are_equal(&self, one: Place, other: Place) -> bool {
        let values = |(batch, row): Place| {
            self.batches[batch].columns()[1..].iter().map(move |it| it.slice(row, 1).to_data())
        };
        values(one).eq(values(other))
    }

    /// Returns the lines of some changes.
    pub(super) fn rows_of(&self, changes: &[(RowKind, Place)]) -> Result<RecordBatch> {
        self.lines_at(&changes.iter().map(|(_, place)| *place).collect::<Vec<_>>())
    }

    fn lines_at(&self, places: &[Place]) -> Result<RecordBatch> {
        let lines = interleave_record_batch(&self.batches.iter().collect::<Vec<_>>(), places);
        Ok(compact(&lines.map_err(failed)?))
    }

    /// Frees the rows that have been replaced, once they are the majority. It must follow
    /// [`take_changes`](Self::take_changes), whose places it invalidates.
    pub(super) fn drop_replaced(&mut self) -> Result<()> {
        let (live, held) = (self.places.len(), self.batches.iter().map(RecordBatch::num_rows));
        if held.sum::<usize>() > 2 * live + TARGET_BATCH_ROWS
            || self.batches.len() > live / TARGET_BATCH_ROWS + BATCHES_MAX
        {
            let renumber = |(index, place): (usize, &mut Place)| {
                std::mem::replace(place, (index / TARGET_BATCH_ROWS, index % TARGET_BATCH_ROWS))
            };
            let old: Vec<Place> = self.places.values_mut().enumerate().map(renumber).collect();
            let batches = old.chunks(TARGET_BATCH_ROWS).map(|places| self.lines_at(places));
            self.batches = batches.collect::<Result<_>>()?;
            self.bytes = self.batches.iter().map(held_bytes).sum();
        }
        self.account()
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("apply the changes of a view", error)
}
