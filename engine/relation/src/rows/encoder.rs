//! Encodes rows and keys as bytes that are equal exactly if they are.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use arrow::datatypes::{DataType, SchemaRef};
use arrow::row::{RowConverter, Rows, SortField};
use rainstorm_core::Result;
use rainstorm_core::batch::columns::normalise;

use super::columns::{conform, failed, nullable};

/// Encodes some columns of rows, of any type. NULL equals NULL.
#[derive(Debug)]
pub struct RowEncoder {
    columns: SchemaRef,
    converter: RowConverter,
    is_key: bool,
}

impl RowEncoder {
    /// Creates an encoder of whole rows, in which floating-point numbers are compared by their bits.
    ///
    /// # Errors
    /// `Compute` if a type has no encoding.
    pub fn of_rows(columns: &SchemaRef) -> Result<Self> {
        let types = columns.fields().iter().map(|field| field.data_type().clone());
        let types = types.chain(columns.fields().is_empty().then_some(DataType::Boolean));
        let converter = RowConverter::new(types.map(SortField::new).collect()).map_err(failed)?;
        Ok(Self { columns: nullable(columns), converter, is_key: false })
    }

    /// Creates an encoder of keys, in which -0.0 equals 0.0 and all NaNs are equal.
    ///
    /// # Errors
    /// `Compute` if a type has no encoding.
    pub fn of_keys(columns: &SchemaRef) -> Result<Self> {
        Ok(Self { is_key: true, ..Self::of_rows(columns)? })
    }

    /// Returns the columns that it encodes.
    pub fn columns(&self) -> &SchemaRef {
        &self.columns
    }

    /// Encodes rows, whose columns are found by name.
    ///
    /// # Errors
    /// `Compute` if a value does not fit its column.
    pub fn encode(&self, rows: &RecordBatch) -> Result<Rows> {
        let own = conform(rows, &self.columns)?;
        let column = |array: &ArrayRef| if self.is_key { normalise(array) } else { array.clone() };
        let mut columns: Vec<ArrayRef> = own.columns().iter().map(column).collect();
        if columns.is_empty() {
            columns.push(Arc::new(BooleanArray::new_null(rows.num_rows())));
        }
        self.converter.convert_columns(&columns).map_err(failed)
    }
}
