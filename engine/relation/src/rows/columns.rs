//! Gives rows other columns, and joins and trims batches.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, GenericByteViewArray, Int8Array, ListArray, MapArray,
    RecordBatch, StructArray, UInt32Array,
};
use arrow::buffer::{Buffer, OffsetBuffer};
use arrow::compute::concat_batches;
use arrow::datatypes::{ByteViewType, DataType, FieldRef, Schema, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::size::held_bytes;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::connector::stored_columns::filled;
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;

/// The most buffers of a view array that are not joined.
const BUFFERS_MAX: usize = 4;
/// How many bytes of other rows a batch may keep alive, beyond its own size.
const SLACK_BYTES: usize = 4 << 10;

/// Returns rows with these columns, which are found by name and cast. A missing one has its fill.
///
/// # Errors
/// `Compute` if a value does not fit its column.
pub fn conform(rows: &RecordBatch, columns: &SchemaRef) -> Result<RecordBatch> {
    if rows.schema_ref() == columns {
        return Ok(rows.clone());
    }
    let column = |field: &FieldRef| match rows.column_by_name(field.name()) {
        Some(column) => adapt(column, field.data_type()),
        None => Ok(filled(field, rows.num_rows())?),
    };
    let arrays = columns.fields().iter().map(column).collect::<Result<_, _>>().map_err(failed)?;
    record_batch(Arc::clone(columns), arrays, rows.num_rows()).map_err(failed)
}

/// Like [`conform`], for weighted rows.
pub(crate) fn conform_batch(batch: &Batch, columns: &SchemaRef) -> Result<Batch> {
    batch.with_rows(conform(batch.rows(), columns)?)
}

/// Returns the columns of `first`, followed by the other columns of `second`. A column of both has
/// its type in `second`.
pub(crate) fn union(first: &Schema, second: &Schema) -> SchemaRef {
    let of_first = first.fields().iter();
    let of_first =
        of_first.map(|field| second.fields().find(field.name()).map_or(field, |it| it.1));
    let others = second.fields().iter().filter(|field| !has_column(first, field.name()));
    Arc::new(Schema::new(of_first.chain(others).cloned().collect::<Vec<_>>()))
}

pub(crate) fn has_column(schema: &Schema, name: &str) -> bool {
    schema.fields().find(name).is_some()
}

/// Returns the columns that pass a test.
pub(crate) fn columns_where(schema: &Schema, test: impl Fn(&FieldRef) -> bool) -> SchemaRef {
    let fields = schema.fields().iter().filter(|field| test(field));
    Arc::new(Schema::new(fields.cloned().collect::<Vec<_>>()))
}

/// Returns the same columns without NOT NULL. A deletion by key may have no other values.
pub(crate) fn nullable(schema: &SchemaRef) -> SchemaRef {
    if schema.fields().iter().all(|field| field.is_nullable()) {
        return Arc::clone(schema);
    }
    let fields = schema.fields().iter().map(|field| field.as_ref().clone().with_nullable(true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

pub(crate) fn count_retractions(batch: &Batch) -> usize {
    batch.weights().map_or(0, |weights| weights.values().iter().filter(|it| **it < 0).count())
}

/// Returns the insertions of a batch, without weights.
pub(crate) fn insertions(batch: &Batch) -> Result<Batch> {
    let Some(weights) = batch.weights().filter(|_| count_retractions(batch) > 0) else {
        return Ok(Batch::insert(batch.rows().clone()));
    };
    let kept = BooleanArray::from_unary(weights, |weight| weight > 0);
    Batch::insert(batch.rows().clone()).filter(&kept)
}

/// Returns the retractions of a batch.
pub(crate) fn retractions(batch: &Batch) -> Result<Batch> {
    match batch.weights() {
        Some(weights) => batch.filter(&BooleanArray::from_unary(weights, |weight| weight < 0)),
        None => Ok(batch.slice(0, 0)),
    }
}

/// Returns the weight of each row, also if the batch has only insertions.
pub(crate) fn weights(batch: &Batch) -> Int8Array {
    batch.weights().cloned().unwrap_or_else(|| Int8Array::from_value(1, batch.num_rows()))
}

/// Joins batches that have this schema.
pub(crate) fn concat(schema: &SchemaRef, batches: &[Batch]) -> Result<Batch> {
    if let [only] = batches {
        return Ok(only.clone());
    }
    let rows = concat_batches(schema, batches.iter().map(Batch::rows)).map_err(failed)?;
    if batches.iter().all(|batch| count_retractions(batch) == 0) {
        return Ok(Batch::insert(rows));
    }
    let mut all: Vec<i8> = Vec::with_capacity(rows.num_rows());
    for batch in batches {
        all.extend_from_slice(weights(batch).values());
    }
    Batch::changes(rows, Int8Array::from(all))
}

/// Returns a batch that keeps no other rows alive, for one that stays in memory for long.
pub(crate) fn owned(batch: &Batch) -> Result<Batch> {
    let batch = batch.with_rows(trimmed(batch.rows())?)?;
    if held_bytes(batch.rows()) <= 2 * batch.memory_bytes() + SLACK_BYTES {
        return Ok(batch);
    }
    batch.take(&UInt32Array::from_iter_values(0..batch.num_rows() as u32))
}

/// Returns rows whose view arrays, also nested ones, hold only their own strings.
///
/// # Errors
/// `Compute` if an array is invalid.
pub fn trimmed(rows: &RecordBatch) -> Result<RecordBatch> {
    let columns = rows.columns().iter().map(trim).collect::<Result<_, _>>().map_err(failed)?;
    record_batch(rows.schema(), columns, rows.num_rows()).map_err(failed)
}

fn trim(array: &ArrayRef) -> Result<ArrayRef, ArrowError> {
    let used = |offsets: &OffsetBuffer<i32>| {
        let (first, last) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
        (OffsetBuffer::<i32>::from_lengths(offsets.lengths()), first, last - first)
    };
    let nulls = array.nulls().cloned();
    Ok(match array.data_type() {
        DataType::Utf8View => Arc::new(trim_views(array.as_string_view())),
        DataType::BinaryView => Arc::new(trim_views(array.as_binary_view())),
        DataType::Struct(_) => Arc::new(trim_struct(array.as_struct())?),
        DataType::List(item) => {
            let list = array.as_list::<i32>();
            let (offsets, first, count) = used(list.offsets());
            let values = trim(&list.values().slice(first, count))?;
            Arc::new(ListArray::try_new(Arc::clone(item), offsets, values, nulls)?)
        }
        DataType::Map(entry, is_sorted) => {
            let map = array.as_map();
            let (offsets, first, count) = used(map.offsets());
            let entries = trim_struct(&map.entries().slice(first, count))?;
            Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, nulls, *is_sorted)?)
        }
        _ => Arc::clone(array),
    })
}

fn trim_struct(rows: &StructArray) -> Result<StructArray, ArrowError> {
    let columns = rows.columns().iter().map(trim).collect::<Result<_, _>>()?;
    let (fields, nulls) = (rows.fields().clone(), rows.nulls().cloned());
    StructArray::try_new_with_length(fields, columns, nulls, rows.len())
}

fn trim_views<T: ByteViewType>(views: &GenericByteViewArray<T>) -> GenericByteViewArray<T> {
    let buffers = views.data_buffers();
    let held: usize = buffers.iter().map(Buffer::len).sum();
    let is_tight = held <= views.total_buffer_bytes_used() && buffers.len() <= BUFFERS_MAX;
    if is_tight { views.clone() } else { views.gc() }
}

pub(crate) fn failed(error: ArrowError) -> Error {
    Error::compute("convert the rows of a table", error)
}
