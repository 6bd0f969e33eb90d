//! The `raw` format: a message is the value of the table's only column.
//!
//! As in Flink, a NULL message is a row with a NULL value, and the reverse. With a `pattern`, the
//! columns are the named groups of a regular expression.

mod charset;
mod groups;
mod log_time;
pub(crate) mod pattern;

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BinaryArray, BinaryBuilder, BooleanArray,
    StringViewBuilder, make_array,
};
use arrow::buffer::MutableBuffer;
use arrow::compute::{cast, filter};
use arrow::datatypes::{DataType, FieldRef, SchemaRef};
use arrow::error::ArrowError;
use async_trait::async_trait;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::option::{OptionError, OptionResult, OptionSpec, OptionSubject, OptionType};
use rainstorm_core::wording::type_sql;
use rainstorm_core::{Error, Result};

use self::charset::Charset;
use self::groups::{GroupDecoder, YEAR};
use self::pattern::{LinePattern, PATTERN};
use super::message::{CodecSpec, DecodedMessages, MessageDecoder, MessageEncoder, MessageFormat};

const CHARSET: OptionSpec = OptionSpec::new(
    "charset",
    OptionType::String,
    "The encoding of a string: UTF-8, US-ASCII, ISO-8859-1, UTF-16, UTF-16BE or UTF-16LE.",
)
.or("UTF-8");

const ENDIANNESS: OptionSpec = OptionSpec::new(
    "endianness",
    OptionType::Choice(&["big-endian", "little-endian"]),
    "The byte order of a number.",
)
.or("big-endian");

/// The format `raw`.
#[derive(Debug)]
pub(super) struct RawFormat;

impl MessageFormat for RawFormat {
    fn name(&self) -> &'static str {
        "raw"
    }

    fn options(&self) -> &'static [OptionSpec] {
        &[CHARSET, ENDIANNESS, PATTERN, YEAR]
    }

    fn decoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageDecoder>> {
        let Some(pattern) = LinePattern::of(&spec.options)? else {
            return Ok(Box::new(RawCodec::new(spec)?));
        };
        let charset = spec.options.parsed(&CHARSET, Charset::NAMES, Charset::named)?;
        Ok(Box::new(GroupDecoder::new(pattern, charset.unwrap_or(Charset::Utf8), spec)?))
    }

    fn encoder(&self, spec: &CodecSpec) -> OptionResult<Box<dyn MessageEncoder>> {
        if LinePattern::of(&spec.options)?.is_some() {
            let message = "format 'raw' with a pattern can be read but not written";
            return Err(OptionError::new(OptionSubject::Connector, message));
        }
        Ok(Box::new(RawCodec::new(spec)?))
    }
}

/// How a value is stored.
#[derive(Debug, Clone, Copy)]
enum Encoding {
    Bytes,
    String(Charset),
    /// One byte, which is 0 for false.
    Boolean,
    /// `is_reversed` says whether the byte order differs from this machine's.
    Number {
        width: usize,
        is_reversed: bool,
    },
}

struct RawCodec {
    column: FieldRef,
    encoding: Encoding,
    /// The column, or nothing if the query does not use it.
    output: SchemaRef,
}

impl RawCodec {
    fn new(spec: &CodecSpec) -> OptionResult<Self> {
        use DataType as T;
        let [column] = &spec.columns.fields()[..] else {
            let count = spec.columns.fields().len();
            let message = format!("format 'raw' needs exactly one physical column, found {count}");
            return Err(OptionError::new(OptionSubject::Connector, message));
        };
        let charset = spec.options.parsed(&CHARSET, Charset::NAMES, Charset::named)?;
        let is_big_endian = spec.options.choice(&ENDIANNESS)? == ENDIANNESS.default;
        let is_reversed = is_big_endian != cfg!(target_endian = "big");
        let encoding = match column.data_type() {
            T::Binary => Encoding::Bytes,
            T::Utf8View => Encoding::String(charset.unwrap_or(Charset::Utf8)),
            T::Boolean => Encoding::Boolean,
            T::Int8 => Encoding::Number { width: 1, is_reversed },
            T::Int16 => Encoding::Number { width: 2, is_reversed },
            T::Int32 | T::Float32 => Encoding::Number { width: 4, is_reversed },
            T::Int64 | T::Float64 => Encoding::Number { width: 8, is_reversed },
            other => {
                let (name, other) = (column.name(), type_sql(other));
                let message = format!(
                    "column '{name}' of type {other} cannot be stored in raw, which holds a \
                     string, bytes, a boolean, an integer, FLOAT or DOUBLE"
                );
                return Err(OptionError::new(OptionSubject::Column(name.clone()), message));
            }
        };
        Ok(Self { column: Arc::clone(column), encoding, output: spec.physical_output() })
    }

    /// Returns why a message is malformed, if it is.
    fn flaw(&self, message: Option<&[u8]>, buffer: &mut String) -> Option<String> {
        let (name, data_type) = (self.column.name(), self.column.data_type());
        let Some(message) = message else {
            let is_required = !self.column.is_nullable();
            return is_required.then(|| format!("it is null, but column '{name}' is NOT NULL"));
        };
        let width = match self.encoding {
            Encoding::Bytes => return None,
            Encoding::String(charset) => {
                let is_invalid = charset.decode(message, buffer).is_none();
                return is_invalid.then(|| format!("field '{name}': invalid in its 'raw.charset'"));
            }
            Encoding::Boolean => 1,
            Encoding::Number { width, .. } => width,
        };
        (message.len() != width).then(|| {
            let (data_type, found) = (type_sql(data_type), message.len());
            format!("field '{name}': expected {data_type} of length {width}, found {found} bytes")
        })
    }

    /// Decodes messages that are not malformed.
    fn values(&self, messages: &BinaryArray) -> Result<ArrayRef, ArrowError> {
        Ok(match self.encoding {
            Encoding::Bytes => Arc::new(messages.clone()),
            Encoding::String(charset) => {
                let mut texts = StringViewBuilder::with_capacity(messages.len());
                let mut buffer = String::new();
                for message in messages {
                    texts.append_option(message.and_then(|it| charset.decode(it, &mut buffer)));
                }
                Arc::new(texts.finish())
            }
            Encoding::Boolean => Arc::new(BooleanArray::from_unary(messages, |it| it != [0])),
            Encoding::Number { width, is_reversed } => {
                let mut bytes = MutableBuffer::from_len_zeroed(width * messages.len());
                for (number, message) in bytes.chunks_exact_mut(width).zip(messages) {
                    number.copy_from_slice(message.unwrap_or(&[0; 8][..width]));
                    if is_reversed {
                        number.reverse();
                    }
                }
                let data = ArrayData::builder(self.column.data_type().clone()).len(messages.len());
                let data = data.add_buffer(bytes.into()).nulls(messages.nulls().cloned());
                make_array(data.align_buffers(true).build()?)
            }
        })
    }
}

#[async_trait]
impl MessageDecoder for RawCodec {
    async fn decode(&mut self, messages: &BinaryArray) -> Result<DecodedMessages> {
        let failed = |error| Error::compute("read raw values", error);
        let (mut owners, mut malformed) = (Vec::with_capacity(messages.len()), Vec::new());
        let (mut sound, mut buffer) = (Vec::with_capacity(messages.len()), String::new());
        for (message, index) in messages.iter().zip(0_u32..) {
            let flaw = self.flaw(message, &mut buffer);
            sound.push(flaw.is_none());
            match flaw {
                Some(reason) => malformed.push((index as usize, reason)),
                None => owners.push(index),
            }
        }
        let mut columns = Vec::new();
        if !self.output.fields().is_empty() {
            let sound = filter(messages, &sound.into()).map_err(failed)?;
            columns.push(self.values(sound.as_binary()).map_err(failed)?);
        }
        let rows = record_batch(Arc::clone(&self.output), columns, owners.len());
        DecodedMessages::of_rows(rows.map_err(failed)?, owners, malformed)
    }
}

#[async_trait]
impl MessageEncoder for RawCodec {
    async fn encode(&mut self, batch: &Batch) -> Result<BinaryArray> {
        let values = cast(batch.column(0), self.column.data_type())
            .map_err(|error| Error::compute("write raw values", error))?;
        let data = values.to_data();
        let (mut messages, mut message) = (BinaryBuilder::new(), Vec::new());
        for row in 0..values.len() {
            if values.is_null(row) {
                messages.append_null();
                continue;
            }
            message.clear();
            match self.encoding {
                Encoding::Bytes => return Ok(values.as_binary().clone()),
                Encoding::String(charset) => charset
                    .encode(values.as_string_view().value(row), &mut message)
                    .map_err(|character| Error::MalformedRow {
                        location: format!("column '{}'", self.column.name()),
                        reason: format!("its 'raw.charset' lacks the character '{character}'"),
                    })?,
                Encoding::Boolean => message.push(values.as_boolean().value(row).into()),
                Encoding::Number { width, is_reversed } => {
                    let start = (data.offset() + row) * width;
                    message.extend_from_slice(&data.buffers()[0][start..start + width]);
                    if is_reversed {
                        message.reverse();
                    }
                }
            }
            messages.append_value(&message);
        }
        Ok(messages.finish())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{block_on, decode, spec, transcode};

    #[test]
    fn values_have_javas_bytes() {
        let little = ("endianness", "little-endian");
        let big = ("endianness", "big-endian");
        let cases: [(&str, _, &[u8], &str); 9] = [
            ("v INT", big, &[0, 0, 1, 2], "258"),
            ("v INT", little, &[2, 1, 0, 0], "258"),
            ("v DOUBLE", big, &[0x3f, 0xf8, 0, 0, 0, 0, 0, 0], "1.5"),
            ("v BOOLEAN", big, &[1], "true"),
            ("v BYTES", big, &[0xff, 0], "ff00"),
            ("v STRING", big, "é".as_bytes(), "é"),
            ("v STRING", ("charset", "ISO-8859-1"), &[0xe9], "é"),
            ("v STRING", ("charset", "UTF-16"), &[0xfe, 0xff, 0, 0xe9], "é"),
            ("v STRING", ("charset", "UTF-16LE"), &[0xe9, 0], "é"),
        ];
        for (column, option, message, value) in cases {
            let spec = spec(column, &[option]);
            assert_eq!(decode(&RawFormat, &spec, &[message]), [format!("0: {value}")]);
            assert_eq!(transcode(&RawFormat, &spec, message), message);
        }
    }

    #[test]
    fn wrong_lengths_and_invalid_strings_are_malformed() {
        let found = decode(&RawFormat, &spec("v INT", &[]), &[&[1], &[0, 0, 0, 7]]);
        assert_eq!(found, ["1: 7", "0! field 'v': expected INT of length 4, found 1 bytes"]);
        let found = decode(&RawFormat, &spec("v STRING", &[]), &[&[0xff], &[]]);
        assert_eq!(found, ["1: ", "0! field 'v': invalid in its 'raw.charset'"]);
    }

    #[test]
    fn a_null_message_is_a_null_value() {
        let mut codec = RawCodec::new(&spec("v BIGINT", &[])).unwrap();
        let messages = BinaryArray::from_opt_vec(vec![None, Some(&[0; 8])]);
        let decoded = block_on(codec.decode(&messages)).unwrap();
        assert_eq!(block_on(codec.encode(&decoded.batch)).unwrap(), messages);
    }
}
