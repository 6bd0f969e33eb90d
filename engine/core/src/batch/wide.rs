//! Batches of wide rows.
//!
//! A join repeats a string by reference, so a batch of a few megabytes can stand for gigabytes,
//! which its reader then copies. An array is copied by the join itself.

use std::ops::Range;

use arrow::array::{Array, AsArray, RecordBatch};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::DataType;

use super::size::row_bytes;
use super::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};

/// Rows above this size are wide.
pub(crate) const WIDE_ROW_BYTES: usize = 4 << 10;

/// Returns the mean size of the rows in a batch, if those are wide.
pub fn wide_row_bytes(rows: &RecordBatch) -> Option<usize> {
    // The size of the buffers is quicker to find.
    let count = rows.num_rows().max(1);
    let may_be_wide = rows.get_array_memory_size() > count * WIDE_ROW_BYTES;
    may_be_wide.then(|| row_bytes(rows) / count).filter(|bytes| *bytes > WIDE_ROW_BYTES)
}

/// If a batch is large because its rows are wide, returns how many of the first make a batch of the
/// usual size. That is at least one row, and not all of them.
pub fn first_rows(rows: &RecordBatch) -> Option<usize> {
    let mut count = rows.num_rows();
    if count < 2 || row_bytes(rows) <= count.max(TARGET_BATCH_ROWS) * WIDE_ROW_BYTES {
        return None;
    }
    while count > 1 && row_bytes(&rows.slice(0, count)) > TARGET_BATCH_BYTES {
        count /= 2;
    }
    Some(count)
}

/// Returns whether repeating a value of this type copies a variable number of bytes.
pub fn is_copied(data_type: &DataType) -> bool {
    match data_type {
        DataType::Struct(fields) => fields.iter().any(|field| is_copied(field.data_type())),
        other => {
            matches!(
                other,
                DataType::List(_) | DataType::Map(..) | DataType::Utf8 | DataType::Binary
            )
        }
    }
}

/// Returns the bytes that are copied to repeat one value.
pub fn copied_bytes(array: &dyn Array, row: usize) -> usize {
    copied_range(array, row..row + 1)
}

fn copied_range(array: &dyn Array, rows: Range<usize>) -> usize {
    let entries = |ends: &OffsetBuffer<i32>| ends[rows.start] as usize..ends[rows.end] as usize;
    match array.data_type() {
        DataType::List(_) => {
            let list = array.as_list::<i32>();
            copied_range(list.values(), entries(list.offsets()))
        }
        DataType::Map(..) => {
            copied_range(array.as_map().entries(), entries(array.as_map().offsets()))
        }
        DataType::Struct(_) => {
            array.as_struct().columns().iter().map(|it| copied_range(it, rows.clone())).sum()
        }
        DataType::Utf8 => entries(array.as_string::<i32>().offsets()).len(),
        DataType::Binary => entries(array.as_binary::<i32>().offsets()).len(),
        other => rows.len() * other.primitive_width().unwrap_or(size_of::<u128>()),
    }
}

/// Returns a function that gives the [bytes](copied_bytes) of a row's columns, except the `skipped`.
pub fn copied_row_bytes<'a>(
    rows: &'a RecordBatch,
    skipped: &[usize],
) -> impl Fn(usize) -> usize + use<'a> {
    let columns = rows.columns().iter().enumerate();
    let columns =
        columns.filter(|(index, it)| is_copied(it.data_type()) && !skipped.contains(index));
    let columns: Vec<_> = columns.map(|(_, column)| column).collect();
    move |row| columns.iter().map(|column| copied_bytes(column.as_ref(), row)).sum()
}
