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
use tokio::time::{Instant, sleep_until, timeout};

use super::value::{Encoder, Style, Type, is_binary, shown_name};
use super::wire::{Writer, c_string};

/// How long the rows of a bounded result wait for more before they are written.
const FLUSH_DELAY: Duration = Duration::from_millis(10);
/// The shortest wait for rows. Rows that the leader has ready still need time to arrive.
const WAIT_MIN: Duration = Duration::from_millis(10);

/// How long a read waits for the rows that it has asked for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Wait {
    ForAll,
    /// It waits for one row, and then takes only the rows that are ready.
    ForFirst,
    Until(Instant),
}

/// Returns the end of a wait that begins now.
pub(super) fn deadline_after(timeout: Duration) -> Instant {
    Instant::now() + timeout.max(WAIT_MIN)
}

/// The rows of a running statement. Dropping it cancels the statement.
pub(super) struct Cursor {
    execution: Execution,
    pub(super) columns: Columns,
    /// Whether the session prints intervals as ISO 8601 durations.
    pub(super) has_iso_intervals: bool,
    /// The words before the number of rows in its tag.
    pub(super) verb: &'static str,
    /// Rows that have arrived and have not been sent.
    unsent: Option<RecordBatch>,
    /// Whether a read has reached the end of the result.
    pub(super) has_ended: bool,
    /// Its query, if each FETCH must check the privileges: the rows may have arrived before a REVOKE.
    pub(super) query: Option<(StatementText, Vec<Value>)>,
}

/// How a statement begins its answer.
pub(super) enum Opened {
    Rows(Box<Cursor>),
    Finished { rows_written: u64 },
}

impl Cursor {
    pub(super) fn style(&self) -> Style {
        Style { zone: self.columns.zone, has_iso_intervals: self.has_iso_intervals }
    }

    /// Waits until a statement announces rows or finishes, and forwards its warnings.
    pub(super) async fn open(mut execution: Execution, out: &mut Writer) -> Result<Opened> {
        while let Some(output) = execution.next().await? {
            match output {
                Output::Columns(columns) => {
                    let cursor = Self {
                        execution,
                        columns,
                        has_iso_intervals: false,
                        verb: "SELECT",
                        unsent: None,
                        has_ended: false,
                        query: None,
                    };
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
            "follow it with COPY (query) TO STDOUT, or DECLARE a cursor and FETCH a number of rows; \
             if the driver reads rows as they arrive, SET stream_results = on",
        ))
    }

    /// Sends `limit` rows, or fewer if the result or the wait ends, and returns their number.
    pub(super) async fn send(
        &mut self,
        formats: &[i16],
        limit: Option<u64>,
        mut wait: Wait,
        out: &mut Writer,
    ) -> Result<u64> {
        let layout = Layout::new(&self.columns, formats)?;
        let (limit, mut sent) = (limit.unwrap_or(u64::MAX), 0);
        while sent < limit
            && self.may_read(wait, out).await?
            && let Some(rows) = self.next_rows(limit - sent, out).await?
        {
            let encoders = layout.encoders(&rows, self.style())?;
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
            if wait == Wait::ForFirst {
                wait = Wait::Until(deadline_after(Duration::ZERO));
            }
        }
        Ok(sent)
    }

    /// Returns `false` if a deadline passes before there are more rows or the result ends.
    async fn may_read(&mut self, wait: Wait, out: &mut Writer) -> Result<bool> {
        let Wait::Until(deadline) = wait else { return Ok(true) };
        while Instant::now() < deadline {
            if self.has_ended || self.unsent.as_ref().is_some_and(|rows| rows.num_rows() > 0) {
                return Ok(true);
            }
            out.flush().await?;
            if self.execution.wait(sleep_until(deadline)).boxed().await? {
                let output = self.execution.next().boxed().await?;
                self.accept(output, out)?;
            }
        }
        Ok(false)
    }

    /// Returns at most `limit` further rows, or `None` once the statement has finished.
    pub(super) async fn next_rows(
        &mut self,
        limit: u64,
        out: &mut Writer,
    ) -> Result<Option<RecordBatch>> {
        while !self.has_ended {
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
            let output = {
                let mut next = self.execution.next().boxed();
                match timeout(FLUSH_DELAY, &mut next).await {
                    Ok(output) => output,
                    Err(_) => out.flush().and_then(|()| next).await,
                }
            };
            self.accept(output?, out)?;
        }
        Ok(None)
    }

    fn accept(&mut self, output: Option<Output>, out: &mut Writer) -> Result<()> {
        match output {
            Some(Output::Rows(rows)) => self.unsent = Some(rows),
            Some(Output::Warning(warning)) => out.warning(&warning)?,
            Some(Output::Columns(_) | Output::Complete(_)) => {}
            None => self.has_ended = true,
        }
        Ok(())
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

    pub(super) fn encoders(&self, rows: &RecordBatch, style: Style) -> Result<Vec<Encoder>> {
        let encoders = rows.columns().iter().zip(&self.0);
        encoders
            .map(|(values, (of, is_binary))| Encoder::new(values, *of, *is_binary, style))
            .collect()
    }
}
