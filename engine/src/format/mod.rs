//! File formats: CSV, JSON Lines and Parquet, and gzip or zstd compression.
//!
//! `csv`, `json` and `parquet` hold the code of each format. `encoder` writes all three.

pub(crate) mod avro;
mod avro_confluent;
mod canal;
mod compression;
mod csv;
mod debezium;
mod decimal_text;
mod encoder;
mod envelope;
mod field;
mod json;
mod limits;
mod maxwell;
pub mod message;
mod parquet;
mod protobuf;
mod raw;
mod record_ends;
mod registry;
#[cfg(test)]
pub(crate) mod testing;
mod time_text;

use arrow::array::RecordBatch;
use arrow::datatypes::Field;

pub(crate) use self::csv::header::{FirstRecord, first_record, hint, is_header, names};
pub(crate) use self::csv::reader::CsvDecoder;
pub use self::csv::writer::write_csv;
pub(crate) use self::parquet::predicate::Predicate;
pub(crate) use self::parquet::reader::{ParquetFile, ParquetRows};
pub use compression::Compression;
pub(crate) use compression::{Compressor, Decompressor};
pub(crate) use encoder::Encoder;
pub use encoder::json_text;
pub(crate) use field::{check_type, parse_value};
pub(crate) use json::reader::JsonDecoder;
pub(crate) use limits::{ExceededLimit, JSON_LINE_BYTES_MAX, RECORD_BYTES_MAX, shortened};
pub(crate) use record_ends::RecordEnds;
pub use registry::{message_format, message_formats};
pub(crate) use time_text::{TimestampFormatter, column_as_text};

use crate::Result;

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
    pub(crate) fn check_column(self, field: &Field, rules: ValueRules) -> Result<()> {
        match self {
            Self::Csv
                if rules.element_delimiter.is_some() && csv::nested::is_flat(field.data_type()) =>
            {
                Ok(())
            }
            Self::Csv => check_type("csv", field),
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

/// How the fields of a text file become values.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ValueRules {
    /// Whether an invalid or missing field is NULL, instead of making its row malformed.
    pub(crate) nulls_misfits: bool,
    /// Whether an empty CSV field in a string column is NULL, if the null literal is empty.
    pub(crate) empty_is_null: bool,
    /// Separates the elements of arrays and rows in a CSV field. Without it they are refused.
    pub(crate) element_delimiter: Option<u8>,
}

impl Default for ValueRules {
    fn default() -> Self {
        Self { nulls_misfits: false, empty_is_null: true, element_delimiter: None }
    }
}

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// Returns the length of the byte order mark at the start of a file (0 if there is none), or `None`
/// if `content` is too short to tell. `ended` is true if no more input follows.
pub(crate) fn bom_length(content: &[u8], ended: bool) -> Option<usize> {
    if content.starts_with(BYTE_ORDER_MARK) {
        return Some(BYTE_ORDER_MARK.len());
    }
    (ended || !BYTE_ORDER_MARK.starts_with(content)).then_some(0)
}

/// Buffers the records of a text file and decodes them into batches.
///
/// A decoder consumes no input beyond a full batch. The number of bytes consumed is therefore the
/// file position after the batch's last row.
pub(crate) trait RowDecoder: Send {
    /// Consumes input and returns the number of bytes consumed: all, unless the batch is full.
    fn push(&mut self, input: &[u8]) -> usize;

    /// Signals the end of the input.
    fn finish(&mut self);

    /// Returns whether the batch is full.
    fn is_full(&self) -> bool;

    /// Returns the 1-based line on which the next row begins.
    fn line(&self) -> u64;

    /// Returns whether a record is incomplete, in which case the batch cannot be taken yet.
    fn is_inside_record(&self) -> bool;

    /// Returns the current record as malformed if it exceeds a limit. Its end may never arrive.
    fn oversized(&self) -> Option<Malformed>;

    /// Decodes and removes the buffered records.
    fn take(&mut self) -> Result<Decoded>;

    /// Returns the estimated memory use in bytes.
    fn memory_bytes(&self) -> usize;
}

/// The result of decoding a batch of records.
#[derive(Debug)]
pub(crate) struct Decoded {
    /// The valid rows.
    pub(crate) rows: RecordBatch,
    /// The malformed records, in file order.
    pub(crate) malformed: Vec<Malformed>,
    /// The records among the rows in which a field was replaced with NULL.
    pub(crate) nulled: Vec<Malformed>,
}

/// A record that does not match the format or the schema.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Malformed {
    /// The 1-based line on which it begins.
    pub(crate) line: u64,
    /// Which field, what was found and what was expected.
    pub(crate) reason: String,
}
