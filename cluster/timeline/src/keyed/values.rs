//! Hashes and compares the values of rows. Compared columns have the same type.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, ArrowNativeTypeOp as _, ArrowPrimitiveType, AsArray as _, PrimitiveArray,
    RecordBatch, downcast_primitive_array, make_array, make_comparator,
};
use arrow::compute::SortOptions;
use arrow::datatypes::{DataType, SchemaRef};
use arrow::error::ArrowError;
use rainstorm_core::batch::columns::normalise;
use rainstorm_core::batch::record_batch;
use rainstorm_core::hash::hash_columns;
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt_fields;
use rainstorm_functions::holds_floats;

/// Returns some columns of a batch.
pub(crate) fn select(rows: &RecordBatch, columns: &[usize]) -> Vec<ArrayRef> {
    columns.iter().map(|column| Arc::clone(rows.column(*column))).collect()
}

/// Returns the columns of a batch that a schema names, in its types.
pub(crate) fn conform(rows: &RecordBatch, schema: &SchemaRef) -> Result<RecordBatch> {
    let columns = adapt_fields(rows.columns(), rows.schema_ref().fields(), schema.fields());
    columns.and_then(|it| record_batch(Arc::clone(schema), it, rows.num_rows())).map_err(failed)
}

/// Returns the hash of each row. [Equal](is_equal) values have the same.
pub(crate) fn hashes(columns: &[ArrayRef]) -> Result<Vec<u64>> {
    let (columns, mut hashes) = (columns.iter().map(canonical).collect::<Vec<_>>(), Vec::new());
    hash_columns(&columns, &mut hashes).map(|()| hashes)
}

/// Returns whether GROUP BY puts two values into one group.
pub(crate) fn is_equal(left: &ArrayRef, left_row: usize, right: &ArrayRef, row: usize) -> bool {
    if !holds_floats(left.data_type()) {
        return is_identical(left, left_row, right, row);
    }
    is_identical(&canonical(&left.slice(left_row, 1)), 0, &canonical(&right.slice(row, 1)), 0)
}

/// Returns whether two values cannot be told apart. The two zeros can.
pub(crate) fn is_identical(left: &ArrayRef, left_row: usize, right: &ArrayRef, row: usize) -> bool {
    fn has<T: ArrowPrimitiveType>(
        left: &PrimitiveArray<T>,
        at: usize,
        right: (&dyn Array, usize),
    ) -> bool {
        left.value(at).is_eq(right.0.as_primitive::<T>().value(right.1))
    }
    let (left, right) = (left.as_ref(), right.as_ref());
    if left.is_null(left_row) || right.is_null(row) {
        return left.is_null(left_row) && right.is_null(row);
    }
    downcast_primitive_array!(
        left => has(left, left_row, (right, row)),
        DataType::Utf8View => left.as_string_view().value(left_row) == right.as_string_view().value(row),
        _ => make_comparator(left, right, SortOptions::default())
            .is_ok_and(|compare| compare(left_row, row).is_eq()),
    )
}

/// Returns whether two rows with the same columns are [identical](is_identical).
pub(crate) fn is_same_row(
    left: &RecordBatch,
    left_row: usize,
    right: &RecordBatch,
    row: usize,
) -> bool {
    let mut columns = left.columns().iter().zip(right.columns());
    columns.all(|(left, right)| is_identical(left, left_row, right, row))
}

/// Gives both zeros one representation, and all NaNs too, also within nested values.
fn canonical(column: &ArrayRef) -> ArrayRef {
    if !column.data_type().is_nested() || !holds_floats(column.data_type()) {
        return normalise(column);
    }
    let data = column.to_data();
    let children = data.child_data().iter().map(|it| canonical(&make_array(it.clone())).to_data());
    let children = children.collect();
    make_array(data.into_builder().child_data(children).build().expect("only values have changed"))
}

pub(crate) fn failed(error: ArrowError) -> Error {
    Error::compute("read rows by their keys", error)
}
