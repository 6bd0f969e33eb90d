//! Encodes values that JSON has no type for, as Flink does. BYTES are base64 (RFC 4648, section 4).
//! Timestamps and non-finite numbers are strings.

use std::sync::{Arc, LazyLock};

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BinaryBuilder, StringArray, StringViewArray, make_array,
};
use arrow::datatypes::{DataType, FieldRef, Float32Type, Float64Type};
use arrow::error::ArrowError;
use arrow::json::writer::{Encoder, EncoderFactory, EncoderOptions, NullableEncoder, make_encoder};
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rainstorm_core::time::text::column_as_text;

use crate::decimal_text::scientific_texts;
use rainstorm_core::json::string::quote;

/// Makes Arrow's JSON writer use these encodings, also in nested values. By default it writes
/// binary as hexadecimal and non-finite numbers as null.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct JsonValues {
    /// Whether a `T` separates the date from the time, instead of a space.
    pub(crate) has_iso_timestamps: bool,
    /// Whether decimals are written without trailing zeros, and with an exponent if Java has one.
    pub(crate) has_scientific_decimals: bool,
    /// Whether the NULL fields of rows are left out.
    pub(crate) omits_null_fields: bool,
}

impl EncoderFactory for JsonValues {
    fn make_default_encoder<'a>(
        &self,
        field: &'a FieldRef,
        array: &'a dyn Array,
        options: &'a EncoderOptions,
    ) -> Result<Option<NullableEncoder<'a>>, ArrowError> {
        let encoder: Option<Box<dyn Encoder>> = match array.data_type() {
            DataType::Binary => {
                Some(Box::new(Bytes { array: array.as_binary(), text: String::new() }))
            }
            DataType::Float32 => {
                let values = array.as_primitive::<Float32Type>().values();
                not_finite(values.iter().map(|value| f64::from(*value)), field, array)?
            }
            DataType::Float64 => {
                let values = array.as_primitive::<Float64Type>().values();
                not_finite(values.iter().copied(), field, array)?
            }
            DataType::Timestamp(..) => {
                let texts = column_as_text(&make_array(array.to_data()))?;
                let separator = if self.has_iso_timestamps { b'T' } else { b' ' };
                Some(Box::new(Times(texts.as_string().clone(), separator)))
            }
            DataType::Decimal128(..) if self.has_scientific_decimals => {
                Some(Box::new(Decimals(scientific_texts(array.as_primitive()))))
            }
            DataType::Struct(fields) if self.omits_null_fields => {
                let mut members = Vec::with_capacity(fields.len());
                for (field, column) in fields.iter().zip(array.as_struct().columns()) {
                    let mut key = String::new();
                    quote(field.name(), &mut key);
                    members.push((key + ":", make_encoder(field, column, options)?));
                }
                Some(Box::new(SparseRows(members)))
            }
            _ => None,
        };
        Ok(encoder.map(|encoder| NullableEncoder::new(encoder, array.nulls().cloned())))
    }
}

/// Encodes timestamps with the precision of their type, and this byte between date and time.
struct Times(StringArray, u8);

impl Encoder for Times {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        out.push(b'"');
        let start = out.len();
        out.extend_from_slice(self.0.value(row).as_bytes());
        if self.1 != b' '
            && let Some(space) = out[start..].iter_mut().find(|byte| **byte == b' ')
        {
            *space = self.1;
        }
        out.push(b'"');
    }
}

/// Encodes decimals that have been formatted.
struct Decimals(StringViewArray);

impl Encoder for Decimals {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        out.extend_from_slice(self.0.value(row).as_bytes());
    }
}

/// Encodes rows without their NULL fields. Arrow's own option would drop entries of maps too.
struct SparseRows<'a>(Vec<(String, NullableEncoder<'a>)>);

impl Encoder for SparseRows<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        out.push(b'{');
        let present = self.0.iter_mut().filter(|(_, values)| !values.is_null(row));
        for (index, (key, values)) in present.enumerate() {
            if index > 0 {
                out.push(b',');
            }
            out.extend_from_slice(key.as_bytes());
            values.encode(row, out);
        }
        out.push(b'}');
    }
}

struct Bytes<'a> {
    array: &'a BinaryArray,
    /// The buffer for one value; retained to reuse the allocation.
    text: String,
}

impl Encoder for Bytes<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        self.text.clear();
        BASE64_STANDARD.encode_string(self.array.value(row), &mut self.text);
        out.push(b'"');
        out.extend_from_slice(self.text.as_bytes());
        out.push(b'"');
    }
}

/// The options for values that Arrow encodes itself.
static PLAIN: LazyLock<EncoderOptions> = LazyLock::new(EncoderOptions::default);

/// Encodes a column that contains non-finite numbers.
struct Numbers<'a> {
    finite: NullableEncoder<'a>,
    /// The strings for the non-finite values.
    texts: Vec<Option<&'static str>>,
}

/// Returns an encoder if a column contains non-finite numbers, and otherwise `None`.
fn not_finite<'a>(
    numbers: impl Iterator<Item = f64> + Clone,
    field: &'a FieldRef,
    array: &'a dyn Array,
) -> Result<Option<Box<dyn Encoder + 'a>>, ArrowError> {
    if numbers.clone().all(f64::is_finite) {
        return Ok(None);
    }
    let text = |number: f64| match number {
        f64::INFINITY => Some("\"Infinity\""),
        f64::NEG_INFINITY => Some("\"-Infinity\""),
        number => number.is_nan().then_some("\"NaN\""),
    };
    let finite = make_encoder(field, array, &PLAIN)?;
    Ok(Some(Box::new(Numbers { finite, texts: numbers.map(text).collect() })))
}

impl Encoder for Numbers<'_> {
    fn encode(&mut self, row: usize, out: &mut Vec<u8>) {
        match self.texts[row] {
            Some(text) => out.extend_from_slice(text.as_bytes()),
            None => self.finite.encode(row, out),
        }
    }
}

/// Decodes base64 strings.
///
/// # Errors
/// The first string that is not valid base64.
pub(crate) fn bytes_of(texts: &StringViewArray) -> Result<ArrayRef, String> {
    let mut bytes = BinaryBuilder::with_capacity(texts.len(), 0);
    for text in texts {
        match text.map(|text| BASE64_STANDARD.decode(text).map_err(|_| text.to_owned())) {
            Some(decoded) => bytes.append_value(decoded?),
            None => bytes.append_null(),
        }
    }
    Ok(Arc::new(bytes.finish()))
}
