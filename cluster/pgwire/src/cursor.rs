//! Sends the rows of a result, all at once or a number at a time.

use std::time::Duration;

use arrow::array::RecordBatch;
use bytes::BufMut as _;
use futures::{FutureExt as _, TryFutureExt as _};
use pgwire::messages::data::{FieldDescription, RowDescription};
use rainstorm_planner::prepared::{StatementText, Value};
use rainstorm_sql_service::service::error::{Result, StatementError};
use rainstorm_sql_service::service::rows::{Columns, Execution, Output};
use rainstorm_sql_service::sql_state;
use tokio::time::timeout;

use super::value::{Encoder, Type, is_binary, shown_name};
use super::wire::{Writer, c_string};

/// How long the rows of a bounded result wait for more before they are written.
const FLUSH_DELAY: Duration = Duration::from_millis(10);

/// The rows of a running statement. Dropping it cancels the statement.
pub(super) struct Cursor {
    execution: Execution,
    pub(super) columns: Columns,
    /// The words before the number of rows in its tag.
    pub(super) verb: &'static str,
    /// Rows that have arrived and have not been sent.
    unsent: Option<RecordBatch>,
    /// Its query, if each FETCH must check the privileges: the rows may have arrived before a REVOKE.
    pub(super) query: Option<(StatementText, Vec<Value>)>,
}

/// How a statement begins its answer.
pub(super) enum Opened {
    Rows(Box<Cursor>),
    Finished { rows_written: u64 },
}

impl Cursor {
    /// Waits until a statement announces rows or finishes, and forwards its warnings.
    pub(super) async fn open(mut execution: Execution, out: &mut Writer) -> Result<Opened> {
        while let Some(output) = execution.next().await? {
            match output {
                Output::Columns(columns) => {
                    let cursor =
                        Self { execution, columns, verb: "SELECT", unsent: None, query: None };
                    return Ok(Opened::Rows(Box::new(cursor)));
                }
                Output::Warning(warning) => {
                    out.warning(&warning)?;
                    out.flush().await?;
                }
                Output::Rows(_) | Output::Complete(_) => {}
            }
        }
        Ok(Opened::Finished { rows_written: execution.rows_written() })
    }

    /// Refuses to send all rows of an unbounded result: a driver would wait for their end.
    pub(super) fn check(&self, limit: Option<u64>) -> Result<()> {
        if limit.is_some() || self.columns.is_bounded {
            return Ok(());
        }
        let message = "the query is unbounded, so its result has no end";
        Err(StatementError::new(sql_state::FEATURE_NOT_SUPPORTED, message).with_hint(
            "follow it with COPY (query) TO STDOUT, or DECLARE a cursor and FETCH a number of rows",
        ))
    }

    /// Sends `limit` rows, or fewer if the result ends, and returns their number.
    pub(super) async fn send(
        &mut self,
        formats: &[i16],
        limit: Option<u64>,
        out: &mut Writer,
    ) -> Result<u64> {
        self.check(limit)?;
        let layout = Layout::new(&self.columns, formats)?;
        let (limit, mut sent) = (limit.unwrap_or(u64::MAX), 0);
        while sent < limit
            && let Some(rows) = self.next_rows(limit - sent, out).await?
        {
            let encoders = layout.encoders(&rows, &self.columns)?;
            for row in 0..rows.num_rows() {
                out.send_with(b'D', |body| {
                    body.put_i16(encoders.len() as i16);
                    for encoder in &encoders {
                        encoder.write_field(row, body);
                    }
                });
                if out.is_full() {
                    out.flush().await?;
                }
            }
            sent += rows.num_rows() as u64;
        }
        Ok(sent)
    }

    /// Returns at most `limit` further rows, or `None` once the statement has finished.
    pub(super) async fn next_rows(
        &mut self,
        limit: u64,
        out: &mut Writer,
    ) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(rows) = self.unsent.take().filter(|rows| rows.num_rows() > 0) {
                let length = (rows.num_rows() as u64).min(limit) as usize;
                self.unsent = Some(rows.slice(length, rows.num_rows() - length));
                return Ok(Some(rows.slice(0, length)));
            }
            // The client must not wait for rows that are already here, but the whole answer of a
            // quick query takes one write.
            if !self.columns.is_bounded {
                out.flush().await?;
            }
            let mut next = self.execution.next().boxed();
            let output = match timeout(FLUSH_DELAY, &mut next).await {
                Ok(output) => output,
                Err(_) => out.flush().and_then(|()| next).await,
            };
            match output? {
                Some(Output::Rows(rows)) => self.unsent = Some(rows),
                Some(Output::Warning(warning)) => out.warning(&warning)?,
                Some(Output::Columns(_) | Output::Complete(_)) => {}
                None => return Ok(None),
            }
        }
    }
}

/// The type of each column of a result, and whether it is sent in binary.
pub(super) struct Layout(Vec<(Type, bool)>);

impl Layout {
    /// Applies the format codes of a Bind message. Without any, all columns are text.
    pub(super) fn new(columns: &Columns, formats: &[i16]) -> Result<Self> {
        let fields = columns.schema.fields();
        let layout = fields.iter().enumerate().map(|(index, field)| {
            Ok((Type::of_field(field), is_binary(formats, index, fields.len())?))
        });
        layout.collect::<Result<_>>().map(Self)
    }

    pub(super) fn describe(&self, columns: &Columns, out: &mut Writer) -> Result<()> {
        let fields = columns.schema.fields().iter().zip(&self.0).map(|(field, (of, is_binary))| {
            let (name, modifier) = (c_string(&shown_name(field)), of.modifier(field));
            FieldDescription::new(name, 0, 0, of.oid(), of.size(), modifier, i16::from(*is_binary))
        });
        out.send(&RowDescription::new(fields.collect()))
    }

    pub(super) fn encoders(&self, rows: &RecordBatch, columns: &Columns) -> Result<Vec<Encoder>> {
        let encoders = rows.columns().iter().zip(&self.0);
        encoders
            .map(|(values, (of, is_binary))| Encoder::new(values, *of, *is_binary, columns.zone))
            .collect()
    }
}
