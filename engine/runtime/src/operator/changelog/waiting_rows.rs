//! The rows whose comparison with the current time has yet to change: the state of `TimeFilter` and `TimeMark`.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use crate::operator::OperatorContext;
use crate::state::memory::group_table::GroupTable;
use crate::state::memory::pages::Pages;
use crate::state::table::columns::{int64_column, unnamed_batch};
use crate::state::table::keyed_table::KeyedTable;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;
/// How often the clock is compared with the stored rows.
const CHECK_INTERVAL_MS: TimestampMs = 50;
/// The memory of an entry of the index, in bytes.
const ENTRY_BYTES: usize = 32;

/// Stores rows until they are due. The owner chooses the unit of the due times.
///
/// State: the keyed delta `rows`, version 1, with the input columns and the number of copies.
pub(super) struct WaitingRows {
    keys: Vec<usize>,
    schema: SchemaRef,
    /// The keys are whole rows.
    table: KeyedTable,
    copies: Pages<i64>,
    due: Pages<i64>,
    /// The due time and the id of each stored row.
    by_time: BTreeSet<(i64, u32)>,
    last_check: TimestampMs,
    key_group_count: u16,
}

impl WaitingRows {
    /// Creates an empty set of rows that are partitioned by `keys`.
    ///
    /// # Errors
    /// `Invalid` if the rows have no row format.
    pub(super) fn new(
        keys: &[usize],
        schema: &SchemaRef,
        context: &OperatorContext,
    ) -> Result<Self> {
        Ok(Self {
            keys: keys.to_vec(),
            schema: Arc::clone(schema),
            table: KeyedTable::new("rows", VERSION, GroupTable::of_rows(schema.fields())?, None),
            copies: Pages::default(),
            due: Pages::default(),
            by_time: BTreeSet::new(),
            last_check: 0,
            key_group_count: context.key_group_count,
        })
    }

    /// Stores the insertions that have a due time, and removes the retracted rows. Returns for each change
    /// whether it did either.
    pub(super) fn update(
        &mut self,
        batch: &Batch,
        due: impl Fn(usize) -> Option<i64>,
    ) -> Result<Vec<bool>> {
        let mut ids = self.find(batch.num_rows(), batch.rows().columns())?;
        let mut is_waiting = Vec::with_capacity(ids.len());
        for (row, id) in ids.iter().enumerate() {
            let weight = batch.weights().map_or(1, |weights| weights.value(row));
            let stored = (self.copies[*id as usize] > 0).then(|| self.due[*id as usize]);
            let time = if weight > 0 { due(row) } else { stored };
            if let Some(time) = time {
                self.add(*id, stored.unwrap_or(time), weight.into());
            }
            is_waiting.push(time.is_some());
        }
        ids.retain(|id| self.copies[*id as usize] == 0);
        ids.sort_unstable();
        ids.dedup();
        for id in ids {
            self.table.free(id);
        }
        Ok(is_waiting)
    }

    fn find(&mut self, count: usize, rows: &[ArrayRef]) -> Result<Vec<u32>> {
        let ids = self.table.ids_of(count, rows)?;
        self.table.mark(&ids);
        self.copies.grow(self.table.id_bound(), || 0);
        self.due.grow(self.table.id_bound(), || 0);
        Ok(ids)
    }

    /// Changes the number of copies of a row.
    fn add(&mut self, id: u32, time: i64, copies: i64) {
        self.copies[id as usize] += copies;
        self.due[id as usize] = time;
        if self.copies[id as usize] == 0 {
            self.by_time.remove(&(time, id));
        } else {
            self.by_time.insert((time, id));
        }
    }

    fn rows(&self, ids: &[u32]) -> Result<RecordBatch> {
        record_batch(Arc::clone(&self.schema), self.table.keys(ids)?, ids.len())
            .map_err(|error| Error::compute("read the rows that wait for the current time", error))
    }

    /// Returns when [`release`](Self::release) should next be called.
    pub(super) fn next_check(&self) -> Option<TimestampMs> {
        (!self.by_time.is_empty()).then_some(self.last_check + CHECK_INTERVAL_MS)
    }

    /// Passes each copy of the rows that are due by `passed` to `emit`, and forgets the rows.
    pub(super) fn release(
        &mut self,
        now: TimestampMs,
        passed: i64,
        mut emit: impl FnMut(RecordBatch) -> Result<()>,
    ) -> Result<()> {
        self.last_check = now;
        let later = self.by_time.split_off(&(passed.saturating_add(1), 0));
        let due = std::mem::replace(&mut self.by_time, later);
        let copies =
            |(_, id): &(i64, u32)| std::iter::repeat_n(*id, self.copies[*id as usize] as usize);
        for ids in due.iter().flat_map(copies).collect::<Vec<_>>().chunks(TARGET_BATCH_ROWS) {
            emit(self.rows(ids)?)?;
        }
        for (_, id) in due {
            self.copies[id as usize] = 0;
            self.table.free(id);
        }
        Ok(())
    }

    pub(super) fn write(&mut self, writer: &mut StateWriter) -> Result<()> {
        for ids in self.table.take_changes(writer)?.chunks(TARGET_BATCH_ROWS) {
            let mut columns = self.table.keys(ids)?;
            let copies = ids.iter().map(|id| self.copies[*id as usize]);
            columns.push(Arc::new(Int64Array::from_iter_values(copies)));
            let rows = unnamed_batch(columns, ids.len())?;
            let hashes = hash_keys(&rows, &self.keys)?.into_iter();
            let groups = hashes.map(|hash| key_group(hash, self.key_group_count));
            self.table.save(ids, rows, groups.collect(), writer)?;
        }
        Ok(())
    }

    /// Restores the rows, whose times `due` computes again.
    pub(super) fn restore(
        &mut self,
        state: &StateReader,
        due: impl Fn(&RecordBatch) -> Result<Int64Array>,
    ) -> Result<()> {
        let width = self.schema.fields().len();
        for (_, saved) in self.table.saved(state)? {
            let copies = int64_column(&saved, width)?;
            let ids = self.find(saved.num_rows(), &saved.columns()[..width])?;
            let times = due(&self.rows(&ids)?)?;
            for (row, id) in ids.into_iter().enumerate() {
                self.add(id, times.value(row), copies.value(row));
            }
        }
        Ok(())
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.table.memory_bytes()
            + self.copies.memory_bytes()
            + self.due.memory_bytes()
            + self.by_time.len() * ENTRY_BYTES
    }
}
