//! Decodes the body of a request into the rows of a table. One malformed line refuses all of them.
//!
//! A body is read by the reader of files, so it may be as irregular as a file.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::{Fields, Schema, SchemaRef};
use bytes::Bytes;
use memchr::memmem;
use rainstorm_core::Error;
use rainstorm_core::connector::{DIALECT, TableLayout, TableOptions};
use rainstorm_core::format::message::IGNORE_PARSE_ERRORS;
use rainstorm_core::option::{OptionResult, Options};
use rainstorm_filesystem::PostedFile;
use rainstorm_formats::{Format, Malformed, adapt_fields, bom_length, without_views};
use rainstorm_macros::boxed;
use serde::de::IgnoredAny;

use super::log::size_of_rows;
use super::options::FORMAT;

/// The largest size of the rows of one request. Short lines can become wide rows.
const ROWS_BYTES_MAX: u64 = 64 << 20;
const LAYOUT: &str = "json.layout";

/// The format of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyFormat {
    /// One JSON object or array of objects on each line, or one in the whole body.
    Json,
    /// CSV, with or without a header.
    Csv,
}

impl BodyFormat {
    fn of_table(table: &TableOptions) -> OptionResult<Self> {
        let name = Options::new(&table.options).choice(&FORMAT)?;
        Ok(if name == Some("csv") { Self::Csv } else { Self::Json })
    }

    fn of_files(self) -> Format {
        match self {
            Self::Json => Format::Json,
            Self::Csv => Format::Csv,
        }
    }
}

/// Why a body was refused.
#[derive(Debug)]
pub enum BodyError {
    /// A line does not fit the format or the columns.
    Malformed {
        /// The first such line, from 1.
        line: u64,
        /// What is wrong with it.
        reason: String,
    },
    /// The rows take more than this many bytes.
    TooLarge(u64),
    /// The table's columns or options do not suit the format.
    Failed(Error),
}

impl<E: Into<Error>> From<E> for BodyError {
    fn from(error: E) -> Self {
        Self::Failed(error.into())
    }
}

impl BodyError {
    fn malformed(Malformed { line, reason, .. }: Malformed) -> Self {
        Self::Malformed { line, reason }
    }
}

/// A decoded body.
#[derive(Debug)]
#[non_exhaustive]
pub struct Body {
    /// The rows, with the types in which a log stores them.
    pub rows: RecordBatch,
    /// For each column, whether each row has a field for it. That field may be NULL.
    pub given: Vec<BooleanArray>,
    /// The line on which each row begins.
    pub lines: Vec<u64>,
    /// The JSON keys or CSV header names that matched no column.
    pub ignored_keys: Vec<String>,
    /// What may not have been meant as it was read.
    pub warnings: Vec<String>,
}

/// Decodes a body, by default in the table's format. The rows have the types in which a log stores
/// them.
///
/// # Errors
/// See [`BodyError`].
#[boxed]
pub async fn decode_body(
    table: &TableOptions,
    format: Option<BodyFormat>,
    body: &[u8],
) -> Result<RecordBatch, BodyError> {
    Ok(read_body(table, format, Bytes::copy_from_slice(body)).await?.rows)
}

/// Like [`decode_body`], but also returns what the sender should know.
///
/// # Errors
/// See [`BodyError`].
#[boxed]
pub async fn read_body(
    table: &TableOptions,
    format: Option<BodyFormat>,
    mut body: Bytes,
) -> Result<Body, BodyError> {
    let format = format.map_or_else(|| BodyFormat::of_table(table), Ok)?.of_files();
    let (mut options, columns) = (file_options(table, format), columns_of(table));
    if format == Format::Json {
        body = without_inner_marks(body);
        if has_documents(&body) && options.get(LAYOUT).is_none_or(|layout| layout == "auto") {
            options.insert(LAYOUT.to_owned(), "documents".to_owned());
        }
    }
    let mut rows = Rows::new(&columns);
    let file = PostedFile::new(format, options, columns)?;
    file.check_columns(format)?;
    let mut posted = Box::pin(file.open(body)).await?.map_err(BodyError::malformed)?;
    while let Some(batch) = posted.read().await?.map_err(BodyError::malformed)? {
        rows.push(&batch)?;
    }
    let rows = concat_batches(&rows.schema, &rows.batches).map_err(not_stored)?;
    let fields = rows.schema_ref().fields().iter();
    let given =
        fields.map(|field| posted.has_field(field.name(), rows.num_rows()).into()).collect();
    Ok(Body {
        rows,
        given,
        lines: posted.take_lines(),
        ignored_keys: posted.ignored_keys(),
        warnings: posted.take_warnings(),
    })
}

/// Checks the options of both formats, and that the table's own format can hold its columns.
pub(super) fn check_columns(table: &TableOptions) -> OptionResult<()> {
    let own = BodyFormat::of_table(table)?.of_files();
    for format in [Format::Csv, Format::Json] {
        let file = PostedFile::new(format, file_options(table, format), columns_of(table))?;
        if format == own {
            file.check_columns(format)?;
        }
    }
    Ok(())
}

fn columns_of(table: &TableOptions) -> SchemaRef {
    TableLayout::of(&table.table_schema).physical
}

/// Returns the options with which a table of files would read a body. Those that tolerate errors are
/// left out, because they apply only to computed columns.
fn file_options(table: &TableOptions, format: Format) -> BTreeMap<String, String> {
    let (mut options, prefix) = (table.options.clone(), format!("{}.", format.name()));
    options.retain(|key, _| {
        (key.starts_with(&prefix) || [DIALECT, "encoding"].contains(&key.as_str()))
            && !key.ends_with(IGNORE_PARSE_ERRORS.key)
    });
    if format == Format::Csv {
        options.entry("csv.array-element-delimiter".to_owned()).or_insert_with(|| ";".to_owned());
    }
    options
}

/// Returns whether JSON is one value, or has a line that begins with an array. The beginning of a
/// file would not always show that.
fn has_documents(body: &[u8]) -> bool {
    let body = &body[bom_length(body, true).unwrap_or(0)..];
    body.split(|byte| *byte == b'\n').any(|line| line.trim_ascii_start().starts_with(b"["))
        || serde_json::from_slice::<IgnoredAny>(body).is_ok()
}

/// Removes the byte order marks that concatenated files leave at the beginning of lines.
fn without_inner_marks(body: Bytes) -> Bytes {
    const MARKED_LINE: &str = "\n\u{feff}";
    match memmem::find(&body, MARKED_LINE.as_bytes()).and_then(|_| str::from_utf8(&body).ok()) {
        Some(text) => text.replace(MARKED_LINE, "\n").into(),
        None => body,
    }
}

/// The rows that have been decoded so far.
struct Rows {
    schema: SchemaRef,
    batches: Vec<RecordBatch>,
    bytes: u64,
}

impl Rows {
    /// Strings are stored without views, which would keep the whole body.
    fn new(columns: &Schema) -> Self {
        let fields: Fields = columns.fields().iter().map(without_views).collect();
        Self { schema: Arc::new(Schema::new(fields)), batches: Vec::new(), bytes: 0 }
    }

    fn push(&mut self, rows: &RecordBatch) -> Result<(), BodyError> {
        let stored = adapt_fields(rows.columns(), rows.schema_ref().fields(), self.schema.fields())
            .and_then(|columns| RecordBatch::try_new(Arc::clone(&self.schema), columns))
            .map_err(not_stored)?;
        self.bytes += size_of_rows(&stored);
        self.batches.push(stored);
        if self.bytes > ROWS_BYTES_MAX { Err(BodyError::TooLarge(ROWS_BYTES_MAX)) } else { Ok(()) }
    }
}

fn not_stored(error: arrow::error::ArrowError) -> Error {
    Error::compute("convert the rows of a request", error)
}
