//! Compacts string views so that they do not retain unused bytes.
//!
//! A Utf8View or BinaryView column shares its buffers with the batch that it was taken from.
//! Without compaction, a few stored or transmitted rows would retain or carry all those buffers.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, GenericByteViewArray, ListArray, RecordBatch, StructArray,
};
use arrow::buffer::{Buffer, OffsetBuffer};
use arrow::datatypes::{ByteViewType, DataType};

/// Buffers of up to this many bytes are never compacted.
const SLACK_BYTES: usize = 4096;
const SLACK_PERCENT: usize = 200;

/// Buffers are kept up to this size, or up to this percentage of the referenced bytes.
#[derive(Clone, Copy)]
struct Slack {
    bytes: usize,
    percent: usize,
}

/// Copies the strings of view columns, including nested ones, whose buffers are more than twice the
/// size of the referenced bytes. Other columns are shared.
#[must_use]
pub fn compact(rows: &RecordBatch) -> RecordBatch {
    compact_beyond(rows, SLACK_PERCENT)
}

/// Like [`compact`], for buffers of more than `percent` of the size of the referenced bytes.
#[doc(hidden)]
pub fn compact_beyond(rows: &RecordBatch, percent: usize) -> RecordBatch {
    let slack = Slack { bytes: SLACK_BYTES, percent };
    if !rows.columns().iter().any(|column| holds_views(column.data_type())) {
        return rows.clone();
    }
    let columns = rows.columns().iter().map(|it| compact_array(it, slack)).collect();
    // Neither types nor lengths have changed, so the columns still fit their schema.
    RecordBatch::try_new(rows.schema(), columns).unwrap_or_else(|_| rows.clone())
}

/// Like [`compact`], but also for small buffers. For slices that are stored and counted
/// individually.
#[doc(hidden)]
pub fn own(array: &ArrayRef) -> ArrayRef {
    compact_array(array, Slack { bytes: 0, percent: SLACK_PERCENT })
}

/// Returns whether a type is or contains a view of strings or bytes.
#[doc(hidden)]
pub fn holds_views(data_type: &DataType) -> bool {
    match data_type {
        DataType::Utf8View | DataType::BinaryView => true,
        DataType::Struct(fields) => fields.iter().any(|field| holds_views(field.data_type())),
        DataType::List(field) => holds_views(field.data_type()),
        _ => false,
    }
}

fn compact_array(array: &ArrayRef, slack: Slack) -> ArrayRef {
    match array.data_type() {
        data_type if !holds_views(data_type) => Arc::clone(array),
        DataType::Utf8View => compact_view(array, array.as_string_view(), slack),
        DataType::BinaryView => compact_view(array, array.as_binary_view(), slack),
        DataType::Struct(fields) => {
            let parts = array.as_struct();
            let columns = parts.columns().iter().map(|it| compact_array(it, slack)).collect();
            Arc::new(StructArray::new(fields.clone(), columns, parts.nulls().cloned()))
        }
        DataType::List(field) => {
            let list = array.as_list::<i32>();
            // A slice of a list array still references the values of all lists.
            let (first, last) = (list.offsets()[0] as usize, list.offsets()[list.len()] as usize);
            let values = compact_array(&list.values().slice(first, last - first), slack);
            let offsets = OffsetBuffer::from_lengths(list.offsets().lengths());
            Arc::new(ListArray::new(Arc::clone(field), offsets, values, list.nulls().cloned()))
        }
        _ => Arc::clone(array),
    }
}

fn compact_view<T: ByteViewType>(
    array: &ArrayRef,
    view: &GenericByteViewArray<T>,
    slack: Slack,
) -> ArrayRef {
    let held: usize = view.data_buffers().iter().map(Buffer::len).sum();
    if held <= slack.bytes || held * 100 <= slack.percent * view.total_buffer_bytes_used() {
        return Arc::clone(array);
    }
    Arc::new(view.gc())
}

#[cfg(test)]
mod tests {
    use arrow::array::StringViewArray;

    use super::*;

    #[test]
    fn a_few_rows_of_a_large_batch_hold_only_their_own_strings() {
        let text = |row: usize| Some(format!("a string too long for a view, row {row}"));
        let strings: ArrayRef = Arc::new((0..10_000).map(text).collect::<StringViewArray>());
        let parts: ArrayRef = Arc::new(StructArray::from(vec![(
            Arc::new(arrow::datatypes::Field::new("part", DataType::Utf8View, true)),
            Arc::clone(&strings),
        )]));
        let all = RecordBatch::try_from_iter([("text", strings), ("parts", parts)]).unwrap();
        let few = all.slice(5_000, 10);
        assert_eq!(compact(&few), few);
        assert!(few.get_array_memory_size() > 400_000);
        assert!(compact(&few).get_array_memory_size() < 10_000);
        let same = compact(&all);
        assert_eq!(same.get_array_memory_size(), all.get_array_memory_size());
    }
}
