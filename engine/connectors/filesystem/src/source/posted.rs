//! Reads the body of a request as a CSV or JSON file that another program has saved.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use bytes::Bytes;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::option::{OptionError, OptionResult};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Format, Malformed};
use rainstorm_macros::boxed;
use rainstorm_table::options::Options;

use super::context::FileContext;
use super::position::Position;
use super::pushdown::Predicates;
use super::reader::{OpenFile, Opened, ReadRequest};
use super::text_file::{TextFile, TextOrigin};
use super::text_reader::TextRows;

/// How the bodies of one format are read.
#[doc(hidden)]
pub struct PostedFile {
    options: Options,
    columns: SchemaRef,
}

#[doc(hidden)]
impl PostedFile {
    /// Parses the options that a table of such files would have, without its path and format.
    pub fn new(
        format: Format,
        mut options: BTreeMap<String, String>,
        columns: SchemaRef,
    ) -> OptionResult<Self> {
        options.insert("format".to_owned(), format.name().to_owned());
        options.insert("path".to_owned(), String::new());
        Ok(Self { options: Options::parse(&options)?, columns })
    }

    /// Checks that a format can hold the columns.
    pub fn check_columns(&self, format: Format) -> OptionResult<()> {
        self.columns.fields().iter().try_for_each(|field| {
            let checked = format.check_column(field, self.options.values);
            checked.map_err(|error| OptionError::of_column(field.name(), error))
        })
    }

    /// Examines the beginning of a body. If that does not fit the table, the result says why.
    #[boxed]
    pub async fn open(&self, body: Bytes) -> Result<Result<PostedRows, Malformed>> {
        let wanted = ReadRequest {
            options: &self.options,
            table_schema: &self.columns,
            schema: &self.columns,
            predicates: &Predicates::none(&self.columns),
            order_columns: None,
            first_name: None,
            context: &ConnectorContext::for_planning(),
        };
        let file = TextFile { origin: TextOrigin::Posted(body), options: &self.options };
        match OpenFile::open_text(&file, Vec::new(), &Position::default(), &wanted).await {
            Ok(OpenFile { parts, rows: Opened::Text(layout, content) }) => {
                let rows = TextRows::new(layout, content, &parts)?;
                Ok(Ok(PostedRows {
                    file: parts,
                    rows,
                    notes: InputNotes::default(),
                    lines: Vec::new(),
                }))
            }
            Ok(_) => Err(Error::Internal("a body was not opened as text".to_owned())),
            Err(error) => malformed(error).map(Err),
        }
    }
}

/// The rows of one body.
#[doc(hidden)]
pub struct PostedRows {
    file: Arc<FileContext>,
    rows: TextRows,
    notes: InputNotes,
    lines: Vec<u64>,
}

#[doc(hidden)]
impl PostedRows {
    /// Returns the next rows, `None` at the end, or the first malformed record.
    #[boxed]
    pub async fn read(&mut self) -> Result<Result<Option<RecordBatch>, Malformed>> {
        let decoded = match self.rows.read(&self.file).await {
            Ok(Some(decoded)) => decoded,
            Ok(None) => return Ok(Ok(None)),
            Err(error) => return malformed(error).map(Err),
        };
        if let Some(first) = decoded.malformed.into_iter().min_by_key(|it| it.line) {
            return Ok(Err(first));
        }
        let line = |row| decoded.origins.of_row(row).map_or(1, |(line, _)| line);
        self.lines.extend((0..decoded.rows.num_rows()).map(line));
        self.rows.take_notes().into_iter().for_each(|(topic, note)| self.notes.add(topic, note));
        self.file.projection.assemble(decoded.rows, 0).map(|rows| Ok(Some(rows)))
    }

    /// Returns the JSON keys or CSV header names that have matched no column.
    pub fn ignored_keys(&self) -> Vec<String> {
        self.rows.ignored_keys()
    }

    /// Returns for each of the `rows` rows that were read whether it has a field for a column.
    pub fn has_field(&self, column: &str, rows: usize) -> Vec<bool> {
        self.rows.has_field(column, rows)
    }

    /// Returns the first line of each row that was read.
    pub fn take_lines(&mut self) -> Vec<u64> {
        std::mem::take(&mut self.lines)
    }

    /// Returns the warnings about the body. A column that it lacks is no cause for one.
    pub fn take_warnings(&mut self) -> Vec<String> {
        self.notes.take_warnings(false)
    }
}

/// Returns the record that an error of the reader is about. An error about the whole body is given
/// its first line.
fn malformed(error: Error) -> Result<Malformed> {
    match error {
        Error::MalformedRow { location, reason } => {
            let line = location.rsplit_once(':').and_then(|(_, line)| line.parse().ok());
            Ok(Malformed::new(line.unwrap_or(1), reason))
        }
        Error::Invalid(reason) => Ok(Malformed::new(1, reason)),
        other => Err(other),
    }
}
