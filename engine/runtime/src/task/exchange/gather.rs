//! Gathers small batches into one, on both sides of an exchange.

use std::ops::Range;
use std::sync::{Arc, OnceLock};

use arrow::array::{
    Array, ArrayData, ArrayRef, Int8Array, MutableArrayData, UInt32Array, make_array,
};
use arrow::compute::concat;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_BYTES, TARGET_BATCH_ROWS, record_batch, views};
use rainstorm_core::{Error, Result};

/// A batch of at least this many rows is passed on as it is.
pub(super) const LARGE_BATCH_ROWS: usize = TARGET_BATCH_ROWS / 4;

/// A batch of which several receivers get parts.
#[derive(Debug)]
pub(super) struct SharedRows {
    batch: Batch,
    /// Its columns in the form from which ranges are copied.
    columns: OnceLock<Vec<ArrayData>>,
}

impl SharedRows {
    pub(super) fn new(batch: Batch) -> Arc<Self> {
        Arc::new(Self { batch, columns: OnceLock::new() })
    }

    fn column(&self, index: usize) -> &ArrayData {
        let all = || self.batch.rows().columns().iter().map(Array::to_data).collect();
        &self.columns.get_or_init(all)[index]
    }
}

/// Some rows of a batch. Unlike a slice of Arrow, it costs nothing for each column.
#[derive(Debug)]
pub(super) struct Slice {
    pub(super) shared: Arc<SharedRows>,
    pub(super) range: Range<usize>,
    /// An estimate of their size.
    pub(super) bytes: usize,
}

impl Slice {
    pub(super) fn whole(batch: Batch, bytes: usize) -> Self {
        Self { range: 0..batch.num_rows(), shared: SharedRows::new(batch), bytes }
    }

    pub(super) fn into_batch(self) -> Batch {
        let (batch, Range { start, end }) = (&self.shared.batch, self.range);
        if end - start == batch.num_rows() {
            return Arc::try_unwrap(self.shared).map_or_else(|it| it.batch.clone(), |it| it.batch);
        }
        let part = batch.slice(start, end - start);
        match batch.hashed_columns().and_then(|keys| Some((keys, batch.hashes_of(keys)?))) {
            Some((keys, hashes)) => part.with_hashes(keys, hashes.slice(start, end - start)),
            None => part,
        }
    }

    fn schema(&self) -> &SchemaRef {
        self.shared.batch.rows().schema_ref()
    }
}

/// Slices with the same schema, in order.
#[derive(Debug, Default)]
pub(super) struct Gathered {
    slices: Vec<Slice>,
    pub(super) rows: usize,
    pub(super) bytes: usize,
}

impl Gathered {
    /// Returns whether a slice may be added.
    pub(super) fn accepts(&self, slice: &Slice) -> bool {
        self.slices.first().is_none_or(|first| {
            slice.range.len() < LARGE_BATCH_ROWS
                && self.rows + slice.range.len() <= TARGET_BATCH_ROWS
                && self.bytes + slice.bytes <= TARGET_BATCH_BYTES
                && first.schema() == slice.schema()
        })
    }

    /// Returns whether it is a single large slice, which is not worth copying.
    pub(super) fn is_large(&self) -> bool {
        self.slices.len() == 1 && self.rows >= LARGE_BATCH_ROWS
    }

    pub(super) fn push(&mut self, slice: Slice) {
        self.rows += slice.range.len();
        self.bytes += slice.bytes;
        self.slices.push(slice);
    }

    /// Removes the slices and returns their concatenation.
    pub(super) fn take(&mut self) -> Result<Option<Batch>> {
        concatenate(std::mem::take(self).slices)
    }
}

/// Returns the rows of some slices as one batch, which shares their string buffers.
pub(super) fn concatenate(mut slices: Vec<Slice>) -> Result<Option<Batch>> {
    slices.dedup_by(|next, last| {
        let follows = Arc::ptr_eq(&last.shared, &next.shared) && last.range.end == next.range.start;
        last.range.end = if follows { next.range.end } else { last.range.end };
        follows
    });
    if slices.len() <= 1 {
        return Ok(slices.pop().map(Slice::into_batch));
    }
    let (schema, count) = (slices[0].schema(), slices.iter().map(|it| it.range.len()).sum());
    let columns = (0..schema.fields().len()).map(|index| column(&slices, index, count));
    let rows = columns
        .collect::<Result<_, _>>()
        .and_then(|columns| record_batch(Arc::clone(schema), columns, count))
        .map_err(|error| Error::compute("gather rows", error))?;
    let whole = match weights(&slices, count) {
        Some(weights) => Batch::changes(rows, weights)?,
        None => Batch::insert(rows),
    };
    let hashed = slices[0].shared.batch.hashed_columns().and_then(|keys| {
        let all = slices
            .iter()
            .map(|slice| Some(&slice.shared.batch.hashes_of(keys)?.values()[slice.range.clone()]));
        Some((keys, all.collect::<Option<Vec<_>>>()?.concat()))
    });
    Ok(Some(match hashed {
        Some((keys, hashes)) => whole.with_hashes(keys, hashes.into()),
        None => whole,
    }))
}

fn column(slices: &[Slice], index: usize, count: usize) -> Result<ArrayRef, ArrowError> {
    let kind = slices[0].schema().field(index).data_type();
    if !kind.is_primitive() && !matches!(kind, DataType::Utf8View | DataType::Boolean) {
        // `concat` also merges dictionaries, and sizes the buffers of nested types.
        let part = |it: &Slice| it.shared.batch.column(index).slice(it.range.start, it.range.len());
        let parts: Vec<_> = slices.iter().map(part).collect();
        return concat(&parts.iter().map(AsRef::as_ref).collect::<Vec<_>>());
    }
    let sources = slices.iter().map(|slice| slice.shared.column(index)).collect();
    let mut whole = MutableArrayData::new(sources, false, count);
    for (source, Slice { range, .. }) in slices.iter().enumerate() {
        whole.try_extend(source, range.start, range.end)?;
    }
    Ok(make_array(whole.freeze()))
}

/// Concatenates the weights of slices, if any has weights.
fn weights(slices: &[Slice], count: usize) -> Option<Int8Array> {
    slices.iter().find_map(|slice| slice.shared.batch.weights())?;
    let mut all = Vec::with_capacity(count);
    for Slice { shared, range, .. } in slices {
        match shared.batch.weights() {
            Some(weights) => all.extend_from_slice(&weights.values()[range.clone()]),
            None => all.resize(all.len() + range.len(), 1),
        }
    }
    Some(all.into())
}

/// Copies a small batch if it retains much more memory than its rows need.
pub(super) fn detach(batch: Batch) -> Result<Batch> {
    let count = batch.num_rows();
    if count >= LARGE_BATCH_ROWS || held_bytes(batch.rows()) <= 2 * batch.memory_bytes() {
        return Ok(batch);
    }
    let (rows, weights) = batch.take(&UInt32Array::from_iter_values(0..count as u32))?.into_parts();
    let columns = rows.columns().iter().map(views::own).collect();
    let rows = record_batch(Arc::clone(rows.schema_ref()), columns, count)
        .map_err(|error| Error::compute("gather rows", error))?;
    let copy = match weights {
        Some(weights) => Batch::changes(rows, weights)?,
        None => Batch::insert(rows),
    };
    Ok(match batch.hashed_columns().and_then(|keys| Some((keys, batch.hashes_of(keys)?))) {
        Some((keys, hashes)) => copy.with_hashes(keys, hashes.values().to_vec().into()),
        None => copy,
    })
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, RecordBatch, StringViewArray};

    use super::*;

    fn rows() -> RecordBatch {
        let texts = (0..100).map(|row| format!("a text too long for a view, row {row}"));
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..100));
        RecordBatch::try_from_iter([("text", texts), ("n", numbers)]).unwrap()
    }

    #[test]
    fn a_detached_row_retains_no_others() {
        let row = rows().slice(40, 1);
        let detached = detach(Batch::insert(row.clone())).unwrap();
        assert_eq!(detached.rows(), &row);
        assert!(held_bytes(detached.rows()) < 200, "{}", held_bytes(detached.rows()));
    }

    #[test]
    fn insertions_and_retractions_keep_their_order_and_weights() {
        let mut gathered = Gathered::default();
        gathered.push(Slice::whole(Batch::insert(rows().slice(0, 2)), 0));
        let changes = Batch::changes(rows().slice(1, 3), vec![1, -1, 1].into()).unwrap();
        gathered.push(Slice { range: 1..3, ..Slice::whole(changes, 0) });
        let whole = gathered.take().unwrap().unwrap();
        assert_eq!(whole.rows(), &rows().slice(0, 4));
        assert_eq!(whole.weights(), Some(&vec![1, 1, -1, 1].into()));
        assert!(gathered.take().unwrap().is_none());
    }
}
