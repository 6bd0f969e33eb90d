//! COPY … FROM STDIN.
//!
//! The data is kept until it is complete, and is then inserted by one statement with one commit. So
//! a COPY writes all of its rows or none.

use std::fmt::Write as _;

use pgwire::messages::PgWireFrontendMessage as Frontend;
use pgwire::messages::copy::CopyInResponse;
use rainstorm_engine::time::Zone;
use tokio::task::block_in_place;

use super::super::value::to_json;
use super::super::wire::{Writer, violation};
use super::Format;
use super::records::{Fields, Records};
use super::target::{TableColumns, Target};
use crate::service::error::{Result, StatementError};
use crate::service::rows::Output;
use crate::service::session::Session;
use crate::sql_state;

/// The most data, as it is sent and as JSON. The JSON must fit into a statement.
const DATA_BYTES_MAX: usize = 15 << 20;
/// How many characters of an invalid value an error shows.
const SHOWN_CHARACTERS: usize = 100;

/// A COPY that is receiving its data.
pub(crate) struct Import {
    target: Target,
    format: Format,
    /// The zone of the instants that have no offset.
    zone: Zone,
    data: Vec<u8>,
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
        out.send(&CopyInResponse::new(0, width as i16, vec![0; width]))?;
        out.flush().await?;
        Ok(Self { target, format: format.clone(), zone, data: Vec::new() })
    }

    /// Takes the client's next message. Returns `None` once the rows are written.
    pub(crate) async fn receive(
        mut self,
        message: Frontend,
        session: &mut Session,
        out: &mut Writer,
    ) -> Result<Option<Self>> {
        match message {
            Frontend::CopyData(part) if self.data.len() + part.data.len() > DATA_BYTES_MAX => {
                return Err(too_large(&format!("COPY {}", self.target.table)));
            }
            Frontend::CopyData(part) => self.data.extend_from_slice(&part.data),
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

    async fn write(self, session: &mut Session, out: &mut Writer) -> Result<()> {
        let (rows, count) = block_in_place(|| self.json_lines())?;
        if count > 0 {
            let mut execution = session.write_atomically(&self.target.script(&rows)).await?;
            while let Some(output) = execution.next().await? {
                if let Output::Warning(warning) = output {
                    out.warning(&warning)?;
                    out.flush().await?;
                }
            }
        }
        out.complete(format!("COPY {count}"))
    }

    /// Converts the data, and counts its rows.
    fn json_lines(&self) -> Result<(String, u64)> {
        let mut records = Records::new(&self.data, &self.format);
        let (mut rows, mut count, mut quotes) = (String::new(), 0, 0);
        loop {
            let (line, start) = (records.line, rows.len());
            let is_header = self.format.has_header && start == 0;
            let fields = records.next(self.target.columns.len()).map_err(|reason| {
                let message = format!("{}: {reason}", self.place(line));
                StatementError::new(sql_state::BAD_COPY_FORMAT, message)
            })?;
            let Some(fields) = fields else { return Ok((rows, count)) };
            if !is_header {
                self.write_object(&fields, line, &mut rows)?;
                count += 1;
            }
            // The header becomes a blank line, so that the errors of the JSON format count it.
            rows.push('\n');
            // The script doubles each quote.
            quotes += rows[start..].matches('\'').count();
            if rows.len() + quotes > DATA_BYTES_MAX {
                return Err(too_large(&self.place(line)));
            }
        }
    }

    fn write_object(&self, fields: &Fields, line: usize, rows: &mut String) -> Result<()> {
        let mut separator = "";
        rows.push('{');
        for (index, column) in self.target.columns.iter().enumerate() {
            let error = |state, reason: &str| {
                let message = format!("{}, column {}: {reason}", self.place(line), column.name);
                StatementError::new(state, message)
            };
            let missing = || error(sql_state::BAD_COPY_FORMAT, "the value is missing");
            let Some(text) = fields.get(index).ok_or_else(missing)? else {
                if column.is_nullable {
                    continue;
                }
                return Err(error(sql_state::NOT_NULL_VIOLATION, "the value cannot be NULL"));
            };
            let json = to_json(&column.data_type, text, self.zone).ok_or_else(|| {
                let reason =
                    format!("'{text:.SHOWN_CHARACTERS$}' is not a valid {}", column.declared);
                error(sql_state::INVALID_TEXT, &reason)
            })?;
            // A string grows.
            let _ = write!(rows, "{separator}\"{}\":{json}", index + 1);
            separator = ",";
        }
        rows.push('}');
        Ok(())
    }

    fn place(&self, line: usize) -> String {
        format!("COPY {}, line {line}", self.target.table)
    }
}

fn too_large(place: &str) -> StatementError {
    let message = format!("{place}: the rows exceed the limit of {} MiB", DATA_BYTES_MAX >> 20);
    StatementError::new(sql_state::LIMIT_EXCEEDED, message)
        .with_hint("nothing was written; send the rows with several COPY statements")
}
