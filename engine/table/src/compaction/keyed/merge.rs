//! Merges runs: streams of rows that are sorted by key and have one row for each key.

use std::cmp::Ordering;
use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::compute::interleave_record_batch;
use arrow::datatypes::{DataType, Schema};
use arrow::error::ArrowError;
use arrow::row::{RowConverter, Rows, SortField};
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::{Error, Result};

/// A stream of batches.
pub type Batches<'a> = BoxStream<'a, Result<RecordBatch>>;

/// Encodes the keys of rows so that they compare as bytes, in ascending order.
pub struct Keys {
    columns: Vec<usize>,
    converter: RowConverter,
}

impl Keys {
    /// `columns` is empty if the whole key is in the partition's name.
    pub fn new(schema: &Schema, columns: &[usize]) -> Result<Self> {
        let types = columns.iter().map(|column| schema.field(*column).data_type().clone());
        let types = types.chain(columns.is_empty().then_some(DataType::Boolean));
        let converter = RowConverter::new(types.map(SortField::new).collect()).map_err(failed)?;
        Ok(Self { columns: columns.to_vec(), converter })
    }

    pub fn none(&self) -> Rows {
        self.converter.empty_rows(0, 0)
    }

    /// Appends the keys of `rows` to `keys`.
    pub fn append(&self, keys: &mut Rows, rows: &RecordBatch) -> Result<()> {
        let mut columns: Vec<ArrayRef> =
            self.columns.iter().map(|column| Arc::clone(rows.column(*column))).collect();
        if columns.is_empty() {
            columns.push(Arc::new(BooleanArray::new_null(rows.num_rows())));
        }
        self.converter.append(keys, &columns).map_err(failed)
    }
}

/// Merges runs, the oldest first. Of the rows with one key, the one in the newest run remains.
/// The merge holds two batches for each run.
pub(super) fn merge<'a>(mut runs: Vec<Batches<'a>>, keys: &'a Keys) -> Batches<'a> {
    if runs.len() < 2 {
        return runs.pop().unwrap_or_else(|| stream::empty().boxed());
    }
    let newer = runs.split_off(runs.len() / 2);
    let cursors = (Cursor::new(merge(runs, keys), keys), Cursor::new(merge(newer, keys), keys));
    let step = move |(mut older, mut newer): (Cursor<'a>, Cursor<'a>)| async move {
        let rows = match (older.fill(keys).await?, newer.fill(keys).await?) {
            (true, true) => merge_batches(&mut older, &mut newer)?,
            (true, false) => older.take_rest(),
            (false, true) => newer.take_rest(),
            (false, false) => return Ok(None),
        };
        Ok::<_, Error>(Some((rows, (older, newer))))
    };
    stream::try_unfold(cursors, step).boxed()
}

/// Passes a run on, and fails with `unsorted` if its keys do not ascend.
pub fn checked<'a>(
    run: Batches<'a>,
    keys: &'a Keys,
    unsorted: impl Fn() -> Error + Send + 'a,
) -> Batches<'a> {
    let mut last: Option<arrow::row::OwnedRow> = None;
    let check = move |rows: Result<RecordBatch>| {
        let (rows, mut encoded) = (rows?, keys.none());
        keys.append(&mut encoded, &rows)?;
        let all = last.iter().map(arrow::row::OwnedRow::row).chain(encoded.iter());
        if !all.is_sorted_by(|one, next| one < next) {
            return Err(unsorted());
        }
        if let Some(key) = encoded.iter().next_back() {
            last = Some(key.owned());
        }
        Ok(rows)
    };
    run.map(check).boxed()
}

/// Merges until one of the current batches ends.
fn merge_batches(older: &mut Cursor<'_>, newer: &mut Cursor<'_>) -> Result<RecordBatch> {
    let mut picked = Vec::new();
    while older.has_rows() && newer.has_rows() && picked.len() < TARGET_BATCH_ROWS {
        let order = older.keys.row(older.next).cmp(&newer.keys.row(newer.next));
        picked.push(if order == Ordering::Less { (0, older.next) } else { (1, newer.next) });
        older.next += usize::from(order != Ordering::Greater);
        newer.next += usize::from(order != Ordering::Less);
    }
    interleave_record_batch(&[&older.rows, &newer.rows], &picked).map_err(failed)
}

/// A position in a run.
struct Cursor<'a> {
    run: Batches<'a>,
    rows: RecordBatch,
    keys: Rows,
    next: usize,
}

impl<'a> Cursor<'a> {
    fn new(run: Batches<'a>, keys: &Keys) -> Self {
        let rows = RecordBatch::new_empty(Arc::new(Schema::empty()));
        Self { run: run.fuse().boxed(), rows, keys: keys.none(), next: 0 }
    }

    fn has_rows(&self) -> bool {
        self.next < self.rows.num_rows()
    }

    /// Reads the next batch if the current one is used up. Returns whether there are more rows.
    async fn fill(&mut self, keys: &Keys) -> Result<bool> {
        while !self.has_rows() {
            let Some(rows) = self.run.try_next().await? else { return Ok(false) };
            self.keys.clear();
            keys.append(&mut self.keys, &rows)?;
            (self.rows, self.next) = (rows, 0);
        }
        Ok(true)
    }

    fn take_rest(&mut self) -> RecordBatch {
        let first = std::mem::replace(&mut self.next, self.rows.num_rows());
        self.rows.slice(first, self.next - first)
    }
}

pub(super) fn failed(error: ArrowError) -> Error {
    Error::compute("merge the changes of a table by key", error)
}
