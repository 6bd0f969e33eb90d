//! Formats: how rows are stored in files and messages, and gzip or zstd compression.
//!
//! Each format has a folder. All but Parquet are [message formats](message). Files of CSV, JSON
//! Lines and Parquet have readers of their own, and `encoder` writes them.
//!
//! Most items are public only for the connectors. `rainstorm_engine::format` has the stable ones.

#![expect(missing_docs, clippy::missing_errors_doc, reason = "most items are internal")]

pub mod avro;
mod avro_confluent;
mod canal;
mod compression;
mod csv;
mod debezium;
mod debezium_avro;
#[doc(hidden)]
pub mod decimal_bytes;
mod decimal_text;
mod decoder;
mod encoder;
mod encoding;
mod envelope;
mod field;
mod json;
mod json_confluent;
mod kind;
mod limits;
mod maxwell;
mod parquet;
mod protobuf;
mod protobuf_confluent;
mod raw;
mod record_ends;
mod registry;
#[doc(hidden)]
pub mod saved;
mod subject_columns;
#[cfg(test)]
pub(crate) mod testing;
mod transform;
mod widened_copy;

use arrow::datatypes::Field;
use rainstorm_core::Result;
use rainstorm_core::format::BuiltInFormats;
pub use rainstorm_core::format::{message, message_format, message_formats, notes};

pub use self::csv::beginning::{Beginning, Expected, MissedHeader};
pub use self::csv::header::{
    first_record, has_blank_after_delimiters, hint, is_header, names, names_in_words, unique_names,
};
pub use self::csv::options::csv_options;
pub use self::csv::reader::CsvDecoder;
pub use self::csv::records::Records;
pub use self::csv::separator_rows::SeparatorRows;
pub use self::csv::writer::write_csv;
pub use self::parquet::columns::{adapt, adapt_fields, is_fine_time};
pub use self::parquet::fetch::ParquetBytes;
pub use self::parquet::predicate::{Predicate, is_comparison};
pub use self::parquet::reader::{ParquetFile, ParquetRows};
pub use compression::Compression;
pub use compression::{Compressor, Decompressor};
pub use decoder::{Decoded, Malformed, RowDecoder, RowOrigins, without_line_break};
pub use encoder::json_text;
pub use encoder::{Encoder, parquet_properties, without_views};
pub use encoding::{ENCODING_HINT, Encoding};
pub use field::{check_type, parse_value};
pub use json::options::{JsonFileOptions, JsonLayout, fails_on_missing_field, written_values};
pub use json::reader::{Extent, JsonDecoder};
pub use json::values::JsonValues;
pub use json::{Detection, JsonFile, JsonHead};
pub use kind::Kind;
pub use limits::{
    ExceededLimit, IGNORED_KEYS_MAX, JSON_LINE_BYTES_MAX, MESSAGE_BYTES_MAX, RECORD_BYTES_MAX,
};
pub use notes::SAMPLE_HINT;
pub use protobuf::{decode_varint, encode_varint};
pub use raw::pattern::{LINE_COLUMN, LinePattern};
pub use record_ends::RecordEnds;
#[doc(hidden)]
pub use subject_columns::{has_subject, subject_columns};
pub use transform::{CarriageReturns, Transform};
#[doc(hidden)]
pub use widened_copy::WidenedCopy;

inventory::submit!(BuiltInFormats(&[
    &avro::AvroFormat,
    &avro_confluent::AvroConfluentFormat,
    &canal::CanalFormat,
    &csv::CsvFormat,
    &debezium_avro::DebeziumAvroFormat,
    &debezium::DebeziumFormat,
    &json::JsonFormat,
    &json_confluent::JsonConfluentFormat,
    &maxwell::MaxwellFormat,
    &protobuf::ProtobufFormat,
    &protobuf_confluent::ProtobufConfluentFormat,
    &raw::RawFormat,
]));

/// The encoding of the rows of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// Comma-separated values, RFC 4180.
    Csv,
    /// JSON Lines: one object per line.
    Json,
    /// Apache Parquet.
    Parquet,
}

impl Format {
    /// Returns the name, as in `'format' = 'csv'`. It is also the file extension.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Csv => "csv",
            Self::Json => "json",
            Self::Parquet => "parquet",
        }
    }

    /// Rejects a column whose type the format does not support.
    pub fn check_column(self, field: &Field, rules: ValueRules) -> Result<()> {
        match self {
            Self::Csv => csv::options::check_column(field, rules),
            Self::Json => json::options::check_column(field),
            Self::Parquet => Ok(()),
        }
    }
}

/// The dialect of a CSV file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CsvStyle {
    /// Whether a header line is written.
    pub header: bool,
    /// The field separator.
    pub delimiter: u8,
    /// Encloses fields that contain delimiters or line breaks. Within a field it is doubled or
    /// escaped.
    pub quote: u8,
    /// Makes the next character literal, such as a quote inside quotes or a delimiter outside. As
    /// in Flink, `n`, `r`, `t` and `0` after it are control characters, as in C.
    pub escape: Option<u8>,
    /// The field value that stands for NULL.
    pub null_literal: String,
}

impl Default for CsvStyle {
    fn default() -> Self {
        Self {
            header: true,
            delimiter: b',',
            quote: b'"',
            escape: None,
            null_literal: String::new(),
        }
    }
}

/// The switches of a CSV dialect.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the switches are independent")]
pub struct CsvSyntax {
    /// Whether the quote is an ordinary character.
    pub is_unquoted: bool,
    /// Whether a line that begins with [`COMMENT`] is ignored.
    pub has_comments: bool,
    /// Whether the spaces after a delimiter are ignored.
    pub skips_blanks: bool,
    /// Whether a carriage return without a line feed counts in line numbers.
    pub counts_returns: bool,
}

/// Begins a comment in CSV.
const COMMENT: u8 = b'#';

/// How the fields of a text file become values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[expect(clippy::struct_excessive_bools, reason = "the rules are independent")]
pub struct ValueRules {
    /// Whether an invalid or missing field is NULL, instead of making its row malformed.
    pub nulls_misfits: bool,
    /// Whether an empty CSV field in a string column is NULL, if the null literal is empty.
    pub empty_is_null: bool,
    /// Separates the elements of arrays and rows in a CSV field. Without it they are refused.
    pub element_delimiter: Option<u8>,
    /// Whether decimals are written to CSV without trailing zeros, and with an exponent.
    pub has_scientific_decimals: bool,
    /// How CSV deviates from RFC 4180, beyond its [`CsvStyle`].
    pub syntax: CsvSyntax,
    /// Whether irregular values are accepted, such as `1.0` for an integer. It is false for
    /// messages, and for files that a commit log names.
    pub repairs: bool,
    /// The decimal separator in CSV, if the table declares it.
    pub decimal_separator: Option<u8>,
    /// Whether the columns come from a sample. A value is then invalid if its column's type would
    /// change it, as BIGINT changes `007`.
    pub is_inferred: bool,
}

impl Default for ValueRules {
    fn default() -> Self {
        Self {
            nulls_misfits: false,
            empty_is_null: true,
            element_delimiter: None,
            has_scientific_decimals: false,
            syntax: CsvSyntax::default(),
            repairs: false,
            decimal_separator: None,
            is_inferred: false,
        }
    }
}

/// U+FEFF in UTF-8.
const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Returns the length of the byte order mark at the start of a file (0 if there is none), or `None`
/// if `content` is too short to tell. `ended` is true if no more input follows.
pub fn bom_length(content: &[u8], ended: bool) -> Option<usize> {
    if content.starts_with(BYTE_ORDER_MARK) {
        return Some(BYTE_ORDER_MARK.len());
    }
    (ended || !BYTE_ORDER_MARK.starts_with(content)).then_some(0)
}
