//! Decodes the body of a request into the rows of a table. One malformed line refuses all of them.

use std::sync::Arc;

use arrow::array::{BinaryArray, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::{Fields, Schema, SchemaRef};
use serde::de::IgnoredAny;

use super::log::size_of_rows;
use super::options::FORMAT;
use crate::Error;
use crate::connector::{ConnectorContext, DEAD_LETTER_TABLE, ON_ERROR, TableLayout, TableOptions};
use crate::format::message::{CodecSpec, IGNORE_PARSE_ERRORS, MessageDecoder};
use crate::format::{
    CsvDecoder, RowDecoder as _, adapt_fields, csv_options, first_record, is_header,
    message_format, names, without_views,
};
use crate::option::{OptionResult, Options};

/// The largest size of the rows of one request. Short lines can become wide rows.
const ROWS_BYTES_MAX: u64 = 64 << 20;
/// How many JSON lines are decoded before their size is checked.
const LINES_AT_ONCE: usize = 1024;

/// The format of a body.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum BodyFormat {
    /// One JSON object or array of objects on each line, or one in the whole body.
    Json,
    /// CSV, with or without a header.
    Csv,
}

impl BodyFormat {
    fn of_table(options: &Options) -> OptionResult<Self> {
        Ok(if options.choice(&FORMAT)? == Some("csv") { Self::Csv } else { Self::Json })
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

/// Decodes a body, by default in the table's format. The rows have the types in which a log stores
/// them.
///
/// # Errors
/// See [`BodyError`].
pub async fn decode_body(
    table: &TableOptions,
    format: Option<BodyFormat>,
    body: &[u8],
) -> Result<RecordBatch, BodyError> {
    let (options, columns) = (strict_options(table), TableLayout::of(&table.table_schema).physical);
    let mut rows = Rows::new(&columns);
    match format.map_or_else(|| BodyFormat::of_table(&options), Ok)? {
        BodyFormat::Json => {
            decode_json(decoder("json", &options, &columns)?, body, &mut rows).await
        }
        BodyFormat::Csv => decode_csv(&options, &columns, body, &mut rows),
    }?;
    Ok(concat_batches(&rows.schema, &rows.batches).map_err(not_stored)?)
}

/// Checks that the table's format can hold its columns.
pub(super) fn check_columns(table: &TableOptions) -> OptionResult<()> {
    let (options, columns) = (strict_options(table), TableLayout::of(&table.table_schema).physical);
    decoder(options.choice(&FORMAT)?.unwrap_or("json"), &options, &columns).map(drop)
}

/// Returns the options without those that tolerate errors, which apply to computed columns only.
fn strict_options(table: &TableOptions) -> Options {
    let mut options = table.options.clone();
    options.retain(|key, _| {
        ![ON_ERROR.key, DEAD_LETTER_TABLE.key].contains(&key.as_str())
            && !key.ends_with(IGNORE_PARSE_ERRORS.key)
    });
    Options::new(&options)
}

fn decoder(
    format: &str,
    options: &Options,
    columns: &SchemaRef,
) -> OptionResult<Box<dyn MessageDecoder>> {
    let ConnectorContext { storage, clock } = ConnectorContext::for_planning();
    let (columns, output) = (Arc::clone(columns), Arc::clone(columns));
    let options = options.under(&format!("{format}."));
    let spec = CodecSpec { options, columns, output, subject: None, storage, clock };
    message_format(FORMAT.key, format)?.decoder(&spec)
}

async fn decode_json(
    mut decoder: Box<dyn MessageDecoder>,
    body: &[u8],
    rows: &mut Rows,
) -> Result<(), BodyError> {
    // A single value may span lines, as a formatted object does.
    let is_one_value = serde_json::from_slice::<IgnoredAny>(body).is_ok();
    let mut lines = body.split(|byte| *byte == b'\n' && !is_one_value).peekable();
    let mut first_line = 1;
    while lines.peek().is_some() {
        let messages: Vec<_> = lines.by_ref().take(LINES_AT_ONCE).collect();
        let decoded = decoder.decode(&BinaryArray::from_vec(messages)).await?;
        if let Some((index, reason)) = decoded.malformed.into_iter().next() {
            return Err(BodyError::Malformed { line: (first_line + index) as u64, reason });
        }
        rows.push(decoded.batch.rows())?;
        first_line += LINES_AT_ONCE;
    }
    Ok(())
}

fn decode_csv(
    options: &Options,
    columns: &SchemaRef,
    body: &[u8],
    rows: &mut Rows,
) -> Result<(), BodyError> {
    let (style, mut rules) = csv_options(&options.under("csv."))?;
    rules.element_delimiter.get_or_insert(b';');
    let Some(first) = first_record(body, true, &style, rules.syntax) else { return Ok(()) };
    let declared: Vec<_> = columns.fields().iter().map(|field| field.name().clone()).collect();
    let header = names(&first.fields, &declared);
    let (decoder, start) = if is_header(&header, &declared, &declared) {
        let optional = columns.fields().iter().filter(|field| field.is_nullable());
        let optional: Vec<_> = optional.map(|field| field.name().clone()).collect();
        let decoder =
            CsvDecoder::with_added_columns(&style, &header, columns, first.next_line, &optional);
        let misfit = |it: Error| BodyError::Malformed { line: first.line, reason: it.to_string() };
        (decoder.map_err(misfit)?, first.end)
    } else {
        (CsvDecoder::new(&style, &declared, columns, 1)?, first.begin)
    };
    let (mut decoder, mut rest) = (decoder.with_rules(rules), &body[start as usize..]);
    while !rest.is_empty() {
        rest = &rest[decoder.push(rest)..];
        if rest.is_empty() {
            decoder.finish();
        }
        let decoded = decoder.take()?;
        if let Some(malformed) = decoded.malformed.into_iter().min_by_key(|it| it.line) {
            return Err(BodyError::Malformed { line: malformed.line, reason: malformed.reason });
        }
        rows.push(&decoded.rows)?;
    }
    Ok(())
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
