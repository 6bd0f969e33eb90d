//! COPY … FROM STDIN.
//!
//! The rows are kept until they are complete, in memory or else in SDFS. One statement then inserts
//! them with one commit, so a COPY writes all of its rows or none.

use std::borrow::Cow;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use arrow::datatypes::Field;
use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::copy::CopyInResponse;
use rainstorm_core::condition::Condition;
use rainstorm_core::postgres::label::Label;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::time::Zone;
use rainstorm_formats::json_text;
use rainstorm_formats::saved::{SavedText, regular_form};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::Output;
use rainstorm_sql_service::service::session::Session;
use rainstorm_sql_service::sql_state;
use tokio::task::block_in_place;

use super::super::wire::{Writer, violation};
use super::Format;
use super::binary::{self, Next};
use super::columns::ColumnValues;
use super::layout::{Layout, style_of};
use super::records::{Fields, NOT_CLOSED, NOT_UTF8, Records};
use super::staged::Staged;
use super::target::Column;
use super::target::{TableColumns, Target};
use crate::value::{Type, binary_text};

/// How much data is converted at a time. Less than this is sent as a part of the statement.
const PART_BYTES: usize = 1 << 20;
/// The longest record.
const RECORD_BYTES_MAX: usize = 15 << 20;
/// How many characters of an invalid value an error shows.
const SHOWN_CHARACTERS: usize = 100;
const ENCODING_HINT: &str = "if the data is in Latin-1 or Windows-1252, add ENCODING 'WIN1252'";

/// A COPY that is receiving its data.
pub(crate) struct Import {
    target: Target,
    format: Format,
    /// Prepares the client's bytes. `None` until their beginning has been examined.
    text: Option<Box<SavedText>>,
    layout: Box<Layout>,
    semantics: Semantics,
    /// The data that has not been converted, the number of its first line, and the length at which
    /// the next part is due.
    data: Vec<u8>,
    line: usize,
    due_bytes: usize,
    /// The number of converted rows.
    count: u64,
    staged: Option<Box<Staged>>,
}

impl Import {
    /// Checks the table, and asks the client for the data.
    pub(crate) async fn start(
        (named, format): (&TableColumns, &Format),
        zone: Zone,
        session: &mut Session,
        out: &mut Writer,
    ) -> Result<Self> {
        let target = Target::resolve(named, session).await;
        let target = target.map_err(|error| StatementError { position: None, ..error })?;
        let width = target.columns.len();
        let code = i16::from(format.is_binary);
        out.send(&CopyInResponse::new(code as i8, width as i16, vec![code; width]))?;
        out.flush().await?;
        let (format, data) = (format.clone(), Vec::new());
        let dialect = if session.is_postgres() { Dialect::Postgres } else { Dialect::Default };
        Ok(Self {
            target,
            format,
            text: None,
            layout: Box::default(),
            semantics: Semantics { dialect, zone, ..Semantics::default() },
            data,
            line: 1,
            due_bytes: PART_BYTES,
            count: 0,
            staged: None,
        })
    }

    /// Takes the client's next message. Returns `None` once the rows are written.
    pub(crate) async fn receive(
        mut self,
        message: Frontend,
        session: &mut Session,
        out: &mut Writer,
    ) -> Result<Option<Self>> {
        match message {
            Frontend::CopyData(part) => {
                match &mut self.text {
                    Some(text) => text.push(&part.data, &mut self.data).map_err(not_encoded)?,
                    None => self.data.extend_from_slice(&part.data),
                }
                if self.data.len() >= self.due_bytes {
                    self.stage(false, session).await?;
                }
            }
            Frontend::CopyDone(_) => return self.write(session, out).await.map(|()| None),
            Frontend::CopyFail(failure) => {
                let message = format!("the client abandoned the COPY: {}", failure.message);
                return Err(StatementError::new(sql_state::QUERY_CANCELED, message));
            }
            // Drivers send these after every statement.
            Frontend::Sync(_) | Frontend::Flush(_) => {}
            _ => return Err(violation("expected the data of COPY FROM STDIN")),
        }
        Ok(Some(self))
    }

    /// Converts the data. Unless it `is_complete`, its last record stays.
    fn take_rows(&mut self, is_complete: bool) -> Result<RecordBatch> {
        self.prepare(is_complete)?;
        let columns = self.target.columns.iter();
        let mut columns: Vec<_> =
            columns.map(|column| ColumnValues::new(column, self.semantics)).collect();
        self.convert(is_complete, &mut columns)?;
        self.batch_of(columns)
    }

    /// Converts the data, and adds its rows to the file.
    async fn stage(&mut self, is_complete: bool, session: &Session) -> Result<&mut Staged> {
        let rows = block_in_place(|| self.take_rows(is_complete))?;
        let staged = match self.staged.take() {
            Some(staged) => staged,
            None => Box::new(Staged::create(session).await?),
        };
        let staged = self.staged.insert(staged);
        staged.append(&rows).await?;
        Ok(staged)
    }

    async fn write(mut self, session: &mut Session, out: &mut Writer) -> Result<()> {
        let (script, file) = if self.staged.is_none() && self.data.len() < PART_BYTES {
            let lines =
                block_in_place(|| Ok::<_, StatementError>(json_text(&self.take_rows(true)?)?))?;
            (self.target.insert_lines(&String::from_utf8_lossy(&lines)), None)
        } else {
            let file = self.stage(true, session).await?.finish().await?;
            (self.target.insert_file(&file), Some(file))
        };
        if self.count > 0 {
            let mut execution = session.write_atomically(&script, file.as_deref()).await?;
            while let Some(output) = execution.next().await? {
                if let Output::Warning(warning) = output {
                    out.warning(&warning)?;
                    out.flush().await?;
                }
            }
        }
        for warning in &self.layout.warnings {
            out.warning(&format!("COPY {}: {warning}", self.target.table))?;
        }
        out.complete(format!("COPY {}", self.count))
    }

    /// Examines the beginning of the data unless that has been done, and ends complete data.
    fn prepare(&mut self, is_complete: bool) -> Result<()> {
        if self.format.is_binary {
            return Ok(());
        }
        if self.text.is_none() {
            let encoding = self.format.encoding.as_deref();
            let mut text = SavedText::begin(&mut self.data, encoding).map_err(not_encoded)?;
            *self.layout = Layout::of(&self.data, &self.format, &self.target)?;
            self.layout.omit_defaults(&mut self.target);
            if self.is_sheet() {
                text.drop_separator_rows(&style_of(&self.format), &mut self.data);
            }
            self.text = Some(Box::new(text));
        }
        if let Some(text) = self.text.as_mut().filter(|_| is_complete)
            && let dropped @ 1.. = text.finish(&mut self.data).map_err(not_encoded)?
        {
            self.layout.warnings.push(format!(
                "dropped {dropped} {} of only delimiters at the end of the data; to read such rows \
                 as NULLs, leave out the header",
                if dropped == 1 { "row" } else { "rows" }
            ));
        }
        Ok(())
    }

    fn convert(&mut self, is_complete: bool, rows: &mut [ColumnValues]) -> Result<()> {
        if self.format.is_binary {
            return self.convert_binary(is_complete, rows);
        }
        let whole_lines =
            memchr::memrchr(self.layout.line_end(), &self.data).map_or(0, |end| end + 1);
        let length = if is_complete { self.data.len() } else { whole_lines };
        let mut records = Records::new(&self.data[..length], &self.format, &self.layout, self.line);
        let mut converted = 0;
        loop {
            let fields = records.next();
            if !is_complete && (records.unread_bytes() == 0 || fields == Err(NOT_CLOSED)) {
                break;
            }
            let fields = fields.map_err(|reason| {
                let message = format!("{}: {reason}", self.target.place(self.line));
                let error = StatementError::new(sql_state::BAD_COPY_FORMAT, message);
                if reason == NOT_UTF8 { error.with_hint(ENCODING_HINT) } else { self.hinted(error) }
            })?;
            let Some(fields) = fields else { break };
            if self.line > self.layout.header_line && !self.is_blank(&fields) {
                let written = self.write_row(&fields, self.line, rows);
                written.map_err(|error| self.hinted(error))?;
                self.count += 1;
            }
            (self.line, converted) = (records.line, length - records.unread_bytes());
        }
        self.advance(converted)
    }

    /// Converts data in the binary format, in which a row counts as a line. Its header and its end
    /// marker stay in the data.
    fn convert_binary(&mut self, is_complete: bool, rows: &mut [ColumnValues]) -> Result<()> {
        let width = self.target.columns.len();
        self.layout.places = (0..width).map(Some).collect();
        let types: Vec<_> = self
            .target
            .columns
            .iter()
            .map(|column| {
                Label::new(&column.sql_type).attach(&Field::new("", column.data_type.clone(), true))
            })
            .map(|field| Type::of_field(&field))
            .collect();
        let malformed = |line, reason: &str| {
            StatementError::new(
                sql_state::BAD_COPY_FORMAT,
                format!("{}: {reason}", self.target.place(line)),
            )
        };
        let (mut rest, mut line) = (&self.data[..], self.line);
        let header = binary::skip_header(&mut rest).unwrap_or(Err("the header is incomplete"));
        header.map_err(|reason| malformed(line, reason))?;
        let start = self.data.len() - rest.len();
        let mut converted = start;
        loop {
            let fields = match binary::next(&mut rest, width)
                .transpose()
                .map_err(|it| malformed(line, it))?
            {
                Some(Next::Row(fields)) => fields,
                Some(Next::End) if !rest.is_empty() => {
                    return Err(malformed(line, "data follows the end marker"));
                }
                None if is_complete && converted < self.data.len() => {
                    return Err(malformed(line, "the data ends within a row"));
                }
                Some(Next::End) | None => break,
            };
            let text = |((bytes, of), column): ((Option<&[u8]>, &Type), &Column)| {
                bytes
                    .map(|bytes| {
                        binary_text(*of, bytes).map(Cow::from).ok_or_else(|| {
                            let message = format!(
                                "{}, column {}: invalid binary value of type {of}",
                                self.target.place(line),
                                column.name
                            );
                            StatementError::new(sql_state::INVALID_BINARY, message)
                        })
                    })
                    .transpose()
            };
            let fields = fields.into_iter().zip(&types).zip(&self.target.columns).map(text);
            self.write_row(&fields.collect::<Result<_>>()?, line, rows)?;
            (line, converted) = (line + 1, self.data.len() - rest.len());
        }
        (self.count, self.line) = (line as u64 - 1, line);
        self.data.drain(start..converted);
        self.advance(0)
    }

    /// Drops the data that has been converted, and checks the length of the rest.
    fn advance(&mut self, converted: usize) -> Result<()> {
        self.data.drain(..converted);
        self.due_bytes = self.data.len() + PART_BYTES;
        if self.data.len() > RECORD_BYTES_MAX {
            let (place, limit) = (self.target.place(self.line), RECORD_BYTES_MAX >> 20);
            let message = format!("{place}: the row exceeds the limit of {limit} MiB");
            return Err(StatementError::new(sql_state::LIMIT_EXCEEDED, message)
                .with_hint("nothing was written; check that its quotes are closed"));
        }
        Ok(())
    }

    /// Returns whether the data is CSV with a header and several fields, as a spreadsheet saves it.
    fn is_sheet(&self) -> bool {
        self.format.is_csv && self.layout.header_line > 0 && self.layout.width > 1
    }

    /// Returns whether a record is a blank line of such data.
    fn is_blank(&self, fields: &Fields<'_>) -> bool {
        self.is_sheet()
            && matches!(&fields[..], [only] if only.as_ref().is_none_or(|it| it.trim().is_empty()))
    }

    /// Adds the hint about the first lines, if the current line is one of them.
    fn hinted(&self, error: StatementError) -> StatementError {
        match &self.layout.hint {
            Some((line, hint)) if self.line <= *line => error.with_hint(hint),
            _ => error,
        }
    }

    fn write_row(&self, fields: &Fields<'_>, line: usize, rows: &mut [ColumnValues]) -> Result<()> {
        for (index, column) in self.target.columns.iter().enumerate() {
            let error = |state, reason: &str| {
                let message =
                    format!("{}, column {}: {reason}", self.target.place(line), column.name);
                StatementError::new(state, message)
            };
            let missing = || error(sql_state::BAD_COPY_FORMAT, "the value is missing");
            let field =
                self.layout.places[index].map(|place| fields.get(place).ok_or_else(missing));
            let Some(Some(text)) = field.transpose()? else {
                if column.is_nullable {
                    rows[index].push(None, line);
                    continue;
                }
                return Err(error(sql_state::NOT_NULL_VIOLATION, "the value cannot be NULL"));
            };
            let mut add = |text: &str| rows[index].push(Some(text), line);
            let repaired = || regular_form(&column.data_type, text).filter(|_| self.is_sheet());
            add(text).or_else(|| add(&repaired()?)).ok_or_else(|| {
                let reason = format!(
                    "'{text:.SHOWN_CHARACTERS$}' is not a valid {}",
                    column.sql_type.sql(&column.data_type)
                );
                error(sql_state::INVALID_TEXT, &reason)
                    .with_condition(condition_of(text, &column.data_type))
            })?;
        }
        Ok(())
    }

    /// Returns the rows of a part, whose columns are named by their numbers.
    fn batch_of(&self, columns: Vec<ColumnValues>) -> Result<RecordBatch> {
        let array = |((number, column), values): ((usize, &Column), ColumnValues)| {
            let values = values.finish().map_err(|(line, reason)| {
                let place = self.target.place(line.unwrap_or(self.line));
                StatementError::new(
                    sql_state::INVALID_TEXT,
                    format!("{place}, column {}: {reason}", column.name),
                )
            });
            values.map(|values| (number.to_string(), values, true))
        };
        let columns: Vec<_> =
            (1..).zip(&self.target.columns).zip(columns).map(array).collect::<Result<_>>()?;
        Ok(RecordBatch::try_from_iter_with_nullable(columns)?)
    }
}

fn not_encoded(reason: String) -> StatementError {
    StatementError::new(sql_state::BAD_COPY_FORMAT, reason)
}

/// Returns why a text is not a value of a type, if that has a SQLSTATE of its own.
fn condition_of(text: &str, data_type: &DataType) -> Option<Condition> {
    let text = text.trim();
    let is_number = if data_type.is_integer() {
        text.parse::<i128>().is_ok()
    } else {
        data_type.is_numeric() && text.parse::<f64>().is_ok_and(|number| !number.is_nan())
    };
    is_number
        .then_some(Condition::OutOfRange)
        .or(data_type.is_temporal().then_some(Condition::InvalidTime))
}
