//! Encodes rows as JSON objects.

use std::sync::Arc;

use arrow::array::{Array, RecordBatch, StructArray};
use arrow::datatypes::Field;
use arrow::json::writer::{EncoderOptions, make_encoder};
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_core::{Error, Result};

use super::options::written_values;
use super::values::JsonValues;

/// Encodes rows as the options of a format say.
#[derive(Debug)]
pub(crate) struct JsonWriter(EncoderOptions);

impl JsonWriter {
    pub(crate) fn new(values: JsonValues) -> Self {
        let options = EncoderOptions::default().with_explicit_nulls(true);
        Self(options.with_encoder_factory(Arc::new(values)))
    }

    /// Creates the writer of a format with these options.
    pub(crate) fn of_options(options: &Options) -> OptionResult<Self> {
        written_values(options).map(Self::new)
    }

    /// Calls `visit` with the index and the object of each row. The keys are the names of the
    /// batch's columns.
    pub(crate) fn each_object(
        &self,
        rows: &RecordBatch,
        mut visit: impl FnMut(usize, &[u8]),
    ) -> Result<()> {
        let rows = StructArray::from(rows.clone());
        let field = Arc::new(Field::new("", rows.data_type().clone(), false));
        let mut encoder = make_encoder(&field, &rows, &self.0)
            .map_err(|error| Error::compute("write rows as json", error))?;
        let mut object = Vec::new();
        for row in 0..rows.len() {
            object.clear();
            encoder.encode(row, &mut object);
            visit(row, &object);
        }
        Ok(())
    }
}
