//! Turns the columns that the CSV writer does not format itself into strings.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, RecordBatch, StringViewArray, StringViewBuilder,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Float32Type, Float64Type, Schema};
use arrow::error::ArrowError;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;

use super::nested::Elements;
use crate::decimal_text::scientific_texts;
use crate::{CsvStyle, ValueRules};

/// Formats arrays, rows, bytes and some numbers.
pub(crate) struct ScalarColumns<'a> {
    pub(crate) style: &'a CsvStyle,
    pub(crate) rules: ValueRules,
    /// Whether infinity is `Infinity`, which Java reads, instead of `inf`.
    pub(crate) spells_infinity: bool,
}

impl ScalarColumns<'_> {
    /// Returns the rows with only columns that the writer accepts.
    pub(crate) fn of(&self, rows: &RecordBatch) -> Result<RecordBatch, ArrowError> {
        let (mut fields, mut columns) = (Vec::new(), Vec::new());
        for (field, column) in rows.schema_ref().fields().iter().zip(rows.columns()) {
            let column = match Elements::new(self.rules, &self.style.null_literal) {
                Some(elements) if field.data_type().is_nested() => {
                    elements.join(column, field.name(), |values| self.scalars(values))?
                }
                _ => self.scalars(column)?,
            };
            fields.push(Field::new(field.name(), column.data_type().clone(), true));
            columns.push(column);
        }
        RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)
    }

    fn scalars(&self, column: &ArrayRef) -> Result<ArrayRef, ArrowError> {
        Ok(match column.data_type() {
            DataType::Binary => Arc::new(base64_texts(column.as_binary())),
            DataType::Decimal128(..) if self.rules.has_scientific_decimals => {
                Arc::new(scientific_texts(column.as_primitive()))
            }
            _ if self.spells_infinity && has_infinity(column) => {
                let spelled = |text| match text {
                    "inf" => "Infinity",
                    "-inf" => "-Infinity",
                    other => other,
                };
                let texts = cast(column, &DataType::Utf8View)?;
                let texts = texts.as_string_view().iter().map(|text| text.map(spelled));
                Arc::new(texts.collect::<StringViewArray>())
            }
            _ => Arc::clone(column),
        })
    }
}

fn has_infinity(column: &ArrayRef) -> bool {
    let floats = column.as_primitive_opt::<Float32Type>();
    let doubles = column.as_primitive_opt::<Float64Type>();
    floats.is_some_and(|floats| floats.values().iter().any(|value| value.is_infinite()))
        || doubles.is_some_and(|doubles| doubles.values().iter().any(|value| value.is_infinite()))
}

fn base64_texts(values: &BinaryArray) -> StringViewArray {
    let (mut texts, mut text) = (StringViewBuilder::with_capacity(values.len()), String::new());
    for value in values {
        text.clear();
        BASE64_STANDARD.encode_string(value.unwrap_or_default(), &mut text);
        texts.append_option(value.map(|_| &text));
    }
    texts.finish()
}
