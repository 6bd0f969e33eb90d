//! Previews a consolidated result while the pipe that it reads is still open.
//!
//! The pipe of `cat file` ends, and its query prints final rows. The pipe of `tail -F` does not.
//! Only time tells them apart, so the preview starts when the first rows have waited for a while.

use std::io::{self, IsTerminal as _, Write};
use std::time::{Duration, Instant};

use arrow::array::{Int8Array, RecordBatch};
use rainstorm_proto::client::RowsStarted;
use rainstorm_sql_service::Consolidator;

use super::{Destination, Mode, RowWriter, Style};
use crate::cli::stderr::write_stderr;

/// How long new rows wait for the end of the pipe before they are previewed.
const DELAY: Duration = Duration::from_secs(1);

/// The preview of one result.
pub(super) struct Preview {
    kind: Kind,
    /// When the rows that have not been shown are due.
    due: Option<Instant>,
}

enum Kind {
    /// The rows so far, then each change as it comes. The writer exists once the preview runs.
    Changes(Option<Box<RowWriter>>),
    /// The whole result whenever it differs from the one shown last. Changes would not say which
    /// rows a LIMIT keeps.
    Snapshots(Option<RecordBatch>),
    /// A program reads the output and gets only final rows. The user at the terminal is told once.
    Hint { is_told: bool },
}

impl Preview {
    /// Returns the preview of a consolidated result, if it depends on a pipe and a user can see it.
    pub(super) fn of(started: &RowsStarted, out: &Destination) -> Option<Self> {
        let kind = if !out.is_terminal() {
            io::stderr().is_terminal().then_some(Kind::Hint { is_told: false })?
        } else if super::is_limited(started) {
            Kind::Snapshots(None)
        } else {
            Kind::Changes(None)
        };
        started.reads_pipe.then_some(Self { kind, due: None })
    }

    /// Returns the time until [`Self::show`] is due.
    pub(super) fn flush_delay(&self) -> Option<Duration> {
        self.due.map(|due| due.saturating_duration_since(Instant::now()))
    }

    /// Returns whether changes are written as they come.
    pub(super) fn shows_changes(&self) -> bool {
        matches!(self.kind, Kind::Changes(Some(_)))
    }

    /// Takes changes that also go into the consolidator.
    pub(super) fn push(
        &mut self,
        rows: &RecordBatch,
        weights: Option<&Int8Array>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        match &mut self.kind {
            Kind::Changes(Some(writer)) => return writer.push(rows.clone(), weights, out),
            Kind::Hint { is_told: true } => {}
            _ => self.due = self.due.or_else(|| Some(Instant::now() + DELAY)),
        }
        Ok(())
    }

    /// Shows the rows that are due.
    pub(super) fn show(
        &mut self,
        consolidator: &Consolidator,
        started: &RowsStarted,
        style: Style,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        self.due = None;
        match &mut self.kind {
            Kind::Changes(writer) => {
                write_stderr("note: the input is still open; changes are shown as they come\n");
                let rows = consolidator.current_rows().map_err(io::Error::other)?;
                let mode = Mode::direct(started.retracts);
                let changes = RowWriter::in_mode(mode, style, started.clone(), rows.schema());
                writer.insert(Box::new(changes)).push(rows, None, out)
            }
            Kind::Snapshots(shown) => {
                let rows = consolidator.result(started).map_err(io::Error::other)?;
                if shown.as_ref() == Some(&rows) {
                    return Ok(());
                }
                write_stderr("note: the input is still open; these are the rows so far\n");
                out.write_all(&style.inserted(shown.insert(rows)).map_err(io::Error::other)?)
            }
            Kind::Hint { is_told } => {
                *is_told = true;
                let way_out = if super::is_limited(started) {
                    ""
                } else {
                    "; --format changelog writes changes as they come"
                };
                write_stderr(&format!(
                    "note: rows are written when the input ends or at Ctrl-C{way_out}\n"
                ));
                Ok(())
            }
        }
    }
}
