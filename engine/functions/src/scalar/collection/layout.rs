//! Builds columns of arrays and maps from their elements.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, ListArray, MapArray, StructArray};
use arrow::buffer::{NullBuffer, OffsetBuffer};
use arrow::datatypes::{DataType, Field, FieldRef, Fields};
use datafusion::common::{exec_datafusion_err, exec_err};
use datafusion::error::Result;

/// Where the elements of each row end, and which rows are NULL.
#[derive(Default)]
pub(crate) struct Layout {
    lengths: Vec<usize>,
    is_valid: Vec<bool>,
    elements: i32,
}

impl Layout {
    /// Adds a row with a number of elements.
    pub(crate) fn push(&mut self, length: usize) -> Result<()> {
        let elements = i32::try_from(length).ok().and_then(|it| self.elements.checked_add(it));
        self.elements = elements
            .ok_or_else(|| exec_datafusion_err!("one batch of rows has too many elements"))?;
        self.lengths.push(length);
        self.is_valid.push(true);
        Ok(())
    }

    pub(crate) fn push_null(&mut self) {
        self.lengths.push(0);
        self.is_valid.push(false);
    }

    fn into_parts(self) -> (OffsetBuffer<i32>, Option<NullBuffer>) {
        (OffsetBuffer::from_lengths(self.lengths), Some(NullBuffer::from(self.is_valid)))
    }

    pub(crate) fn into_arrays(self, item: FieldRef, elements: ArrayRef) -> Result<ArrayRef> {
        let (offsets, nulls) = self.into_parts();
        Ok(Arc::new(ListArray::try_new(item, offsets, elements, nulls)?))
    }

    /// Builds maps of the type that [`map_type`] returns.
    pub(crate) fn into_maps(self, keys: ArrayRef, values: ArrayRef) -> Result<ArrayRef> {
        if keys.logical_null_count() > 0 {
            return exec_err!("map key cannot be null");
        }
        let fields = entry_fields(keys.data_type().clone(), values.data_type().clone());
        let entries = StructArray::try_new(fields.clone(), vec![keys, values], None)?;
        let (offsets, nulls) = self.into_parts();
        Ok(Arc::new(MapArray::try_new(entries_field(fields), offsets, entries, nulls, false)?))
    }
}

/// Returns the type of a map, as `MAP[…]` has it.
pub(crate) fn map_type(key: DataType, value: DataType) -> DataType {
    DataType::Map(entries_field(entry_fields(key, value)), false)
}

fn entry_fields(key: DataType, value: DataType) -> Fields {
    Fields::from(vec![Field::new("key", key, false), Field::new("value", value, true)])
}

fn entries_field(fields: Fields) -> FieldRef {
    Arc::new(Field::new("entries", DataType::Struct(fields), false))
}

/// Returns the indices of a row's elements, or `None` if the array is NULL.
pub(super) fn elements(arrays: &ListArray, row: usize) -> Option<Range<usize>> {
    arrays.is_valid(row).then(|| between(arrays.value_offsets(), row))
}

/// Returns the indices of a row's entries, or `None` if the map is NULL.
pub(super) fn entries(maps: &MapArray, row: usize) -> Option<Range<usize>> {
    maps.is_valid(row).then(|| between(maps.value_offsets(), row))
}

fn between(offsets: &[i32], row: usize) -> Range<usize> {
    offsets[row] as usize..offsets[row + 1] as usize
}
