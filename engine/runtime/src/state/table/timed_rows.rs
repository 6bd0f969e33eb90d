//! The rows of each key, in the order of their times.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, Int64Array, RecordBatch};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::size::allocated_bytes;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::graph::SortKey;
use rainstorm_core::hash::{hash_keys, key_group};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::columns::{int64_column, unnamed_batch};
use super::due_keys::DueKeys;
use super::slots::ChangedSlots;
use crate::state::memory::pages::Pages;
use crate::state::memory::row_codec::RowCodec;
use crate::state::spill::layout::TableLayout;
use crate::state::{StateReader, StateWriter};

const VERSION: u16 = 1;

/// A list of rows for each key of a [`DueKeys`]. Each row has a *time*, which is any integer, and a
/// *mark*, which means what the owner wants. A list is ordered by time, then by the sort keys, and
/// then by arrival.
///
/// State, version 1: a keyed delta with one slot per row, whose columns are those of the rows, the
/// time, the number of arrival and the mark; and the list `NAME arrivals` with the next number.
pub(crate) struct TimedRows {
    name: &'static str,
    schema: SchemaRef,
    keys: Vec<usize>,
    /// The encoded columns: the sort keys, `None` for the number of arrival, and the others.
    encoded: Vec<Option<usize>>,
    codec: RowCodec,
    rows: Pages<StoredRow>,
    free_rows: Vec<u32>,
    lists: Pages<RowList>,
    changed: ChangedSlots,
    arrivals: i64,
    heap_bytes: usize,
    key_group_count: u16,
}

/// A row, or a free place if it has no bytes.
#[derive(Default)]
struct StoredRow {
    bytes: Box<[u8]>,
    time: i64,
    is_marked: bool,
}

/// A row in a list.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Entry {
    pub(crate) time: i64,
    pub(crate) row: u32,
}

/// Rows are appended, and sorted only when they are read.
#[derive(Default)]
struct RowList {
    entries: VecDeque<Entry>,
    /// How many entries at the front are in order.
    sorted: usize,
    /// The highest time, unless the list is empty.
    latest: i64,
}

impl RowList {
    fn heap_bytes(&self) -> usize {
        allocated_bytes(self.entries.capacity() * size_of::<Entry>())
    }
}

impl TimedRows {
    /// Creates a table of rows with this schema, which is checkpointed under `name`.
    pub(crate) fn new(
        name: &'static str,
        schema: &SchemaRef,
        keys: &[usize],
        order_by: &[SortKey],
        key_group_count: u16,
    ) -> Result<Self> {
        let is_sort_key = |column: &usize| order_by.iter().any(|key| key.column == *column);
        let others = (0..schema.fields().len()).filter(|column| !is_sort_key(column));
        let sort_keys = order_by.iter().map(|&SortKey { column, descending, nulls_first }| {
            (Some(column), SortOptions { descending, nulls_first })
        });
        let rest = [None].into_iter().chain(others.map(Some));
        let all: Vec<_> = sort_keys.chain(rest.map(|it| (it, SortOptions::default()))).collect();
        let data_type = |column: Option<usize>| {
            column.map_or(DataType::Int64, |column| schema.field(column).data_type().clone())
        };
        let fields: Vec<_> = all.iter().map(|(it, order)| (data_type(*it), *order)).collect();
        Ok(Self {
            name,
            schema: Arc::clone(schema),
            keys: keys.to_vec(),
            encoded: all.into_iter().map(|(column, _)| column).collect(),
            codec: RowCodec::new(&fields).map_err(failed)?,
            rows: Pages::default(),
            free_rows: Vec::new(),
            lists: Pages::default(),
            changed: ChangedSlots::default(),
            arrivals: 0,
            heap_bytes: 0,
            key_group_count,
        })
    }

    /// Encodes rows for [`push`](Self::push), and returns the id of each row's key.
    pub(crate) fn stage(&mut self, rows: &RecordBatch, keys: &mut DueKeys) -> Result<Vec<u32>> {
        let first = self.arrivals;
        self.arrivals += rows.num_rows() as i64;
        self.encode(rows, &(Arc::new(Int64Array::from_iter_values(first..self.arrivals)) as _))?;
        keys.intern(rows, &self.keys)
    }

    fn encode(&mut self, rows: &RecordBatch, arrivals: &ArrayRef) -> Result<()> {
        let column = |it: &Option<usize>| Arc::clone(it.map_or(arrivals, |it| rows.column(it)));
        let columns: Vec<_> = self.encoded.iter().map(column).collect();
        self.codec.encode(&columns, None).map_err(failed)
    }

    /// Adds the staged row with this index to the list of a key.
    pub(crate) fn push(&mut self, key: u32, index: usize, time: i64, is_marked: bool) {
        let stored = StoredRow { bytes: self.codec.row(index).into(), time, is_marked };
        self.heap_bytes += allocated_bytes(stored.bytes.len());
        let row = self.free_rows.pop().unwrap_or_else(|| {
            self.rows.push(StoredRow::default());
            self.rows.len() as u32 - 1
        });
        self.rows[row as usize] = stored;
        self.changed.mark(row);

        self.lists.grow(key as usize + 1, RowList::default);
        let list = &mut self.lists[key as usize];
        self.heap_bytes -= list.heap_bytes();
        if list.entries.is_empty() {
            list.entries.reserve_exact(1);
            list.latest = time;
        }
        let is_in_order = list.entries.is_empty() || time > list.latest;
        list.sorted += usize::from(is_in_order && list.sorted == list.entries.len());
        list.latest = list.latest.max(time);
        list.entries.push_back(Entry { time, row });
        self.heap_bytes += list.heap_bytes();
    }

    /// Returns the highest time in a key's list.
    pub(crate) fn latest(&self, key: u32) -> Option<i64> {
        let list = ((key as usize) < self.lists.len()).then(|| &self.lists[key as usize]);
        list.filter(|list| !list.entries.is_empty()).map(|list| list.latest)
    }

    /// Puts a key's list in order. The cost depends on how far its new rows are out of order.
    pub(crate) fn sort(&mut self, key: u32) {
        self.lists.grow(key as usize + 1, RowList::default);
        let (list, rows) = (&mut self.lists[key as usize], &self.rows);
        let Some(earliest) = list.entries.range(list.sorted..).map(|it| it.time).min() else {
            return;
        };
        let unaffected = list.entries.range(..list.sorted).rposition(|it| it.time < earliest);
        let first = unaffected.map_or(0, |last| last + 1);
        // A wrapped deque would otherwise be moved as a whole.
        let mut tail: Vec<Entry> = list.entries.drain(first..).collect();
        let bytes = |entry: &Entry| &rows[entry.row as usize].bytes;
        tail.sort_by(|a, b| a.time.cmp(&b.time).then_with(|| bytes(a).cmp(bytes(b))));
        list.entries.extend(tail);
        list.sorted = list.entries.len();
    }

    /// Returns the rows of a key that has been [sorted](Self::sort).
    #[inline]
    pub(crate) fn list(&self, key: u32) -> &VecDeque<Entry> {
        &self.lists[key as usize].entries
    }

    #[inline]
    pub(crate) fn is_marked(&self, row: u32) -> bool {
        self.rows[row as usize].is_marked
    }

    pub(crate) fn mark(&mut self, row: u32) {
        if !std::mem::replace(&mut self.rows[row as usize].is_marked, true) {
            self.changed.mark(row);
        }
    }

    /// Removes the first rows of a key that has been [sorted](Self::sort).
    pub(crate) fn remove_first(&mut self, key: u32, count: usize) {
        let list = &mut self.lists[key as usize];
        for Entry { row, .. } in list.entries.drain(..count) {
            let stored = std::mem::take(&mut self.rows[row as usize]);
            self.heap_bytes -= allocated_bytes(stored.bytes.len());
            self.changed.mark(row);
            self.free_rows.push(row);
        }
        list.sorted -= count;
        if list.entries.len() <= list.entries.capacity() / 8 {
            self.heap_bytes -= list.heap_bytes();
            list.entries.shrink_to_fit();
            self.heap_bytes += list.heap_bytes();
        }
    }

    /// Decodes rows.
    pub(crate) fn decode(&self, rows: &[u32]) -> Result<RecordBatch> {
        Ok(self.decode_with_arrivals(rows)?.0)
    }

    fn decode_with_arrivals(&self, rows: &[u32]) -> Result<(RecordBatch, ArrayRef)> {
        let bytes = rows.iter().map(|row| &*self.rows[*row as usize].bytes);
        let decoded = self.codec.decode(bytes).map_err(failed)?;
        let find = |wanted: Option<usize>| {
            let place = self.encoded.iter().position(|it| *it == wanted);
            Arc::clone(&decoded[place.expect("every column is encoded")])
        };
        let fields = self.schema.fields().iter().enumerate();
        let columns = fields.map(|(index, field)| cast_to_field(find(Some(index)), field));
        let columns = columns.collect::<Result<_>>()?;
        let rows = record_batch(Arc::clone(&self.schema), columns, rows.len());
        Ok((rows.map_err(failed)?, find(None)))
    }

    fn arrivals_name(&self) -> String {
        format!("{} arrivals", self.name)
    }

    /// Writes the rows that have changed since the last snapshot.
    pub(crate) fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        let arrivals = Arc::new(Int64Array::from(vec![self.arrivals]));
        writer.list(&self.arrivals_name(), VERSION, unnamed_batch(vec![arrivals], 1)?)?;
        self.changed.prepare(writer);
        let (deleted, mut rows) = self.changed.take(self.rows.len());
        writer.tombstones(self.name, VERSION, &deleted)?;
        rows.retain(|row| !self.rows[*row as usize].bytes.is_empty());
        rows.chunks(TARGET_BATCH_ROWS).try_for_each(|rows| self.write(rows, writer))
    }

    fn write(&self, rows: &[u32], writer: &mut StateWriter) -> Result<()> {
        let (batch, arrivals) = self.decode_with_arrivals(rows)?;
        let key_groups = if self.keys.is_empty() {
            vec![0; rows.len()]
        } else {
            let hashes = hash_keys(&batch, &self.keys)?.into_iter();
            hashes.map(|hash| key_group(hash, self.key_group_count)).collect()
        };
        let stored = || rows.iter().map(|row| &self.rows[*row as usize]);
        let times = Int64Array::from_iter_values(stored().map(|it| it.time));
        let marks = BooleanArray::new(stored().map(|it| it.is_marked).collect(), None);
        let added: [ArrayRef; 3] = [Arc::new(times), arrivals, Arc::new(marks)];
        let batch = unnamed_batch([batch.columns(), &added].concat(), rows.len())?;
        let slots = rows.iter().map(|row| self.changed.slot(*row)).collect();
        writer.delta(self.name, VERSION, batch, key_groups, slots)
    }

    /// Adds the rows of a checkpoint, and schedules their keys. `due` converts a row's time.
    pub(crate) fn restore(
        &mut self,
        state: &StateReader,
        keys: &mut DueKeys,
        due: impl Fn(i64) -> Option<TimestampMs>,
    ) -> Result<()> {
        for rows in state.list(&self.arrivals_name(), VERSION)? {
            let saved = int64_column(&rows, 0)?;
            self.arrivals = saved.values().iter().copied().fold(self.arrivals, i64::max);
        }
        let (width, name) = (self.schema.fields().len(), self.name);
        let mismatch = || Error::Restore {
            what: format!("state table {name}"),
            reason: "the query uses other columns".to_owned(),
        };
        for saved in state.keyed(self.name, VERSION)? {
            let Some((columns, [_, arrivals, marks])) = saved.columns().split_at_checked(width)
            else {
                return Err(mismatch());
            };
            let rows = record_batch(Arc::clone(&self.schema), columns.to_vec(), saved.num_rows());
            let (rows, times) = (rows.map_err(|_| mismatch())?, int64_column(&saved, width)?);
            let marks = marks.as_boolean_opt().ok_or_else(mismatch)?;
            self.encode(&rows, arrivals)?;
            for (index, id) in keys.intern(&rows, &self.keys)?.into_iter().enumerate() {
                self.push(id, index, times.value(index), marks.value(index));
                if let Some(due) = due(times.value(index)) {
                    keys.schedule(id, due);
                }
            }
        }
        Ok(())
    }

    /// Returns the layout of the table. `due` gets a row's time, its mark and a watermark that has
    /// been reached. It returns the watermark at which the row is needed again.
    pub(crate) fn layout(
        &self,
        due: impl Fn(i64, bool, TimestampMs) -> Option<TimestampMs> + Send + Sync + 'static,
    ) -> TableLayout {
        let width = self.schema.fields().len();
        let layout = TableLayout::new(self.name, VERSION, self.keys.iter().copied());
        layout.due_by(move |rows, passed| {
            let times = int64_column(rows, width)?;
            let marks = rows.columns().last().and_then(AsArray::as_boolean_opt);
            let is_marked = |row| marks.is_some_and(|marks| marks.value(row));
            let times = times.values().iter().enumerate();
            Ok(times.map(|(row, time)| due(*time, is_marked(row), passed)).collect())
        })
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        let tables = self.rows.memory_bytes() + self.lists.memory_bytes();
        tables + self.heap_bytes + self.free_rows.capacity() * size_of::<u32>()
    }
}

fn failed(error: ArrowError) -> Error {
    Error::compute("store rows in the order of their times", error)
}
