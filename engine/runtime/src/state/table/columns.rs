//! Builds and reads the columns of state tables.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, RecordBatch};
use arrow::datatypes::{DataType, Field, Int64Type, Schema};
use rainstorm_core::batch::record_batch;
use rainstorm_core::{Error, Result};

/// Creates a batch whose columns have generated names.
pub(crate) fn unnamed_batch(columns: Vec<ArrayRef>, rows: usize) -> Result<RecordBatch> {
    let fields: Vec<_> = columns
        .iter()
        .enumerate()
        .map(|(index, column)| Field::new(format!("c{index}"), column.data_type().clone(), true))
        .collect();
    record_batch(Arc::new(Schema::new(fields)), columns, rows)
        .map_err(|error| Error::compute("build a state table", error))
}

/// Returns column `index` of a state table, which must be `Int64`.
pub(crate) fn int64_column(rows: &RecordBatch, index: usize) -> Result<Int64Array> {
    let found = rows.columns().get(index).cloned();
    found
        .filter(|column| column.data_type() == &DataType::Int64)
        .map(|column| column.as_primitive::<Int64Type>().clone())
        .ok_or_else(|| Error::Restore {
            what: "a state table".to_owned(),
            reason: format!("column {index} is not an integer"),
        })
}

/// Appends a non-nullable column to a batch.
pub(crate) fn with_column(rows: RecordBatch, name: &str, column: ArrayRef) -> Result<RecordBatch> {
    let (schema, mut columns, _) = rows.into_parts();
    let mut fields = schema.fields().to_vec();
    fields.push(Arc::new(Field::new(name, column.data_type().clone(), false)));
    columns.push(column);
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(|error| {
        rainstorm_core::Error::compute(format!("add {name} to rows of state"), error)
    })
}
