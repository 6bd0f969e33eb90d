//! Formats query results and writes them to standard output, a pager or a file.

mod destination;
mod live;
mod preview;
mod records;
mod stdout;
mod table;
mod text;
mod values;
mod wrap;

use std::io::{self, Write};
use std::os::fd::AsFd as _;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{Int8Array, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use rainstorm_core::time::{Zone, take_shown_zone};
use rainstorm_core::{RowKind, row_kinds};
use rainstorm_formats::json_text;
use rainstorm_functions::shown_in_zone;
use rainstorm_proto::client::RowsStarted;
use rainstorm_sql_service::Consolidator;
use tokio::io::Interest;
use tokio::net::unix::pipe;

pub(crate) use self::destination::Destination;
use self::live::LiveTable;
use self::preview::Preview;
use self::stdout::write_failed;
pub(crate) use self::stdout::{Stdout, write_results, write_screen, write_text};
use self::table::Table;
use self::values::with_intervals;
use super::error::CliError;

/// Column widths are computed from up to this many rows.
const LAYOUT_ROWS: usize = 1000;
/// How long those rows are buffered if no more arrive.
const LAYOUT_DELAY: Duration = Duration::from_millis(100);

/// The output format of query results.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub enum Format {
    /// Aligned columns that fit the terminal
    Table,
    /// Comma-separated values with a header
    Csv,
    /// One JSON object per line
    Json,
    /// Every change as it happens, as CSV with an `op` column: +I, -U, +U or -D
    Changelog,
}

/// When the table format shows each row as a record, like psql's `\x`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub(crate) enum Expanded {
    On,
    Off,
    /// Only if the table does not fit.
    #[default]
    Auto,
}

/// The display options of a result.
#[derive(Clone, Copy)]
struct Style {
    format: Format,
    /// The terminal's width.
    width: Option<usize>,
    records: Expanded,
    /// The zone in which instants are shown. Rows are sorted and consolidated as instants.
    zone: Zone,
}

impl Style {
    /// Returns a whole result as text. In a changelog all its rows are insertions.
    fn inserted(self, rows: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let rows = &shown_in_zone(rows, self.zone)?;
        let rows = match self.format {
            Format::Changelog => &text::with_op(rows, &vec![RowKind::Insert; rows.num_rows()])?,
            _ => rows,
        };
        final_text(self.format, rows, self.width, self.records)
    }
}

/// Writes the rows of one result.
pub(crate) struct RowWriter {
    style: Style,
    started: RowsStarted,
    preview: Option<Preview>,
    mode: Mode,
    rows: usize,
    schema: SchemaRef,
}

enum Mode {
    /// The leader sends all final rows at once. They are written together, in one layout.
    Whole(Vec<RecordBatch>),
    /// Changes are consolidated here, and the rows are written when the result is complete. This
    /// serves the result of a pipe, which may be previewed, and the leader of an earlier release.
    Final(Consolidator),
    /// The first rows are buffered to compute column widths. The mode then becomes `Direct`.
    Buffered(Vec<RecordBatch>),
    /// The current rows are redrawn in place.
    Live(Box<LiveTable>),
    /// Rows are written as they arrive. `op` adds a column with the row kind.
    Direct { op: bool, layout: Option<Layout>, header_written: bool },
}

impl Mode {
    fn direct(op: bool) -> Self {
        Self::Direct { op, layout: None, header_written: false }
    }
}

fn is_limited(started: &RowsStarted) -> bool {
    started.limit.is_some() || started.offset > 0
}

/// The layout chosen for the table format.
enum Layout {
    Table(Table),
    /// Expanded display: one line per value.
    Expanded,
}

impl RowWriter {
    /// Begins a result. The changes of a bounded result are consolidated, unless the format is
    /// `changelog`. Rows that do not depend on the end of the input are written as they arrive.
    /// `width` is the terminal's width.
    ///
    /// # Errors
    /// If a column's type cannot be compared.
    pub(crate) fn new(
        format: Format,
        started: RowsStarted,
        schema: SchemaRef,
        width: Option<usize>,
        records: Expanded,
    ) -> Result<Self, ArrowError> {
        let mut schema = Arc::unwrap_or_clone(schema);
        let zone = take_shown_zone(&mut schema)
            .map_err(|error| ArrowError::ExternalError(error.into()))?;
        let schema = with_intervals(RecordBatch::new_empty(Arc::new(schema)))?.schema();
        let is_limited = is_limited(&started);
        let waits = started.retracts || is_limited || !started.order_by.is_empty();
        // Changes are written as they arrive, but the rows of a LIMIT are known only at the end.
        let shows_changes = format == Format::Changelog && !is_limited;
        let mode = if started.bounded && format == Format::Table && !waits {
            Mode::Buffered(Vec::new())
        } else if started.bounded && waits && !shows_changes {
            Mode::Final(Consolidator::new(Arc::clone(&schema), started.retracts)?)
        } else {
            Mode::direct(format == Format::Changelog || (started.retracts && !started.bounded))
        };
        Ok(Self::in_mode(mode, Style { format, width, records, zone }, started, schema))
    }

    fn in_mode(mode: Mode, style: Style, started: RowsStarted, schema: SchemaRef) -> Self {
        Self { style, started, preview: None, mode, rows: 0, schema }
    }

    /// Writes the rows together, because the leader has consolidated them.
    pub(crate) fn at_once(self) -> Self {
        Self { mode: Mode::Whole(Vec::new()), ..self }
    }

    /// Adds a preview if the rows wait for the end of a pipe and a user watches.
    pub(crate) fn with_preview(self, out: &Destination) -> Self {
        let is_consolidated = matches!(self.mode, Mode::Final(_));
        Self { preview: Preview::of(&self.started, out).filter(|_| is_consolidated), ..self }
    }

    /// Shows the result as a table that is redrawn in place, if it is unbounded and updating.
    ///
    /// # Errors
    /// If a column's type cannot be compared.
    pub(crate) fn with_live_table(mut self) -> Result<Self, ArrowError> {
        if self.style.format == Format::Table && self.started.retracts && !self.started.bounded {
            self.mode = Mode::Live(Box::new(LiveTable::new(&self.schema, &self.started)?));
        }
        Ok(self)
    }

    /// Returns whether the result is redrawn in place.
    pub(crate) fn is_live(&self) -> bool {
        matches!(self.mode, Mode::Live(_))
    }

    /// Removes a table that is redrawn in place, so that a message can be written above it.
    ///
    /// # Errors
    /// If writing fails.
    pub(crate) fn make_room(&mut self) -> io::Result<()> {
        if let Mode::Live(table) = &mut self.mode { table.erase() } else { Ok(()) }
    }

    /// Returns whether rows wait for the end of a pipe. A pipe cannot be read again, so these rows
    /// are printed even if the query is cancelled.
    pub(crate) fn waits_for_pipe(&self) -> bool {
        self.started.reads_pipe && !matches!(self.mode, Mode::Direct { .. } | Mode::Live(_))
    }

    /// Returns whether the changes shown so far are about to be followed by the whole result.
    pub(crate) fn previews_changes(&self) -> bool {
        self.preview.as_ref().is_some_and(Preview::shows_changes)
    }

    /// Returns the number of columns, including those that only sort.
    pub(crate) fn columns(&self) -> usize {
        self.schema.fields().len()
    }

    /// Adds rows. A weight of -1 marks a retraction.
    ///
    /// # Errors
    /// If formatting or writing fails.
    pub(crate) fn push(
        &mut self,
        rows: RecordBatch,
        weights: Option<&Int8Array>,
        out: &mut dyn Write,
    ) -> io::Result<()> {
        let rows = with_intervals(rows).map_err(io::Error::other)?;
        match &mut self.mode {
            Mode::Final(consolidator) => {
                if let Some(preview) = &mut self.preview {
                    preview.push(&rows, weights, out)?;
                }
                return consolidator.push(rows, weights).map_err(io::Error::other);
            }
            Mode::Whole(batches) => {
                batches.push(rows);
                return Ok(());
            }
            Mode::Buffered(buffered) => {
                buffered.push(rows);
                let count = buffered.iter().map(RecordBatch::num_rows).sum::<usize>();
                return if count < LAYOUT_ROWS { Ok(()) } else { self.flush_buffered(out) };
            }
            Mode::Live(table) => return table.push(rows, weights).map_err(io::Error::other),
            Mode::Direct { .. } => {}
        }
        let text = self.direct_text(&rows, weights)?;
        self.rows += rows.num_rows();
        out.write_all(&text)?;
        out.flush()
    }

    /// Returns how long buffered rows may wait for more rows, or `None` if none are buffered.
    pub(crate) fn flush_delay(&self) -> Option<Duration> {
        match &self.mode {
            Mode::Buffered(rows) if !rows.is_empty() => Some(LAYOUT_DELAY),
            Mode::Live(table) => table.delay(),
            _ => self.preview.as_ref().and_then(Preview::flush_delay),
        }
    }

    /// Writes the buffered rows, as a preview or as the start of the table.
    ///
    /// # Errors
    /// If formatting or writing fails.
    pub(crate) fn flush_buffered(&mut self, out: &mut dyn Write) -> io::Result<()> {
        if let (Mode::Final(consolidator), Some(preview)) = (&self.mode, &mut self.preview) {
            return preview.show(consolidator, &self.started, self.style, out);
        }
        if let Mode::Live(table) = &mut self.mode {
            return table.draw(self.style).map(drop);
        }
        let Mode::Buffered(buffered) = &mut self.mode else { return Ok(()) };
        let rows = concat_batches(&self.schema, &std::mem::take(buffered));
        self.mode = Mode::direct(false);
        self.push(rows.map_err(io::Error::other)?, None, out)
    }

    /// Returns whether rows are written as they arrive, instead of at the end.
    pub(crate) fn is_streaming(&self) -> bool {
        matches!(self.mode, Mode::Direct { .. }) || self.previews_changes()
    }

    /// Returns a doubt about the final rows, if there is one.
    pub(crate) fn warning(&self) -> Option<String> {
        if let Mode::Final(consolidator) = &self.mode { consolidator.warning() } else { None }
    }

    /// Ends the result and returns the number of rows that were shown.
    ///
    /// # Errors
    /// If formatting or writing fails.
    pub(crate) fn finish(mut self, out: &mut dyn Write) -> io::Result<usize> {
        if matches!(self.mode, Mode::Direct { header_written: false, .. }) {
            // An empty result still has a header.
            self.push(RecordBatch::new_empty(Arc::clone(&self.schema)), None, out)?;
        }
        let text = match self.mode {
            Mode::Final(consolidator) => {
                let rows = consolidator.result(&self.started).map_err(io::Error::other)?;
                // The text is as large as the rows, so the collected batches go first.
                drop(consolidator);
                self.rows = rows.num_rows();
                self.style.inserted(&rows).map_err(io::Error::other)?
            }
            Mode::Whole(batches) | Mode::Buffered(batches) => {
                let schema = batches.first().map_or(self.schema, RecordBatch::schema);
                let rows = concat_batches(&schema, &batches).map_err(io::Error::other)?;
                drop(batches);
                let visible = (0..self.started.visible as usize).collect::<Vec<_>>();
                let rows = rows.project(&visible).map_err(io::Error::other)?;
                self.rows = rows.num_rows();
                self.style.inserted(&rows).map_err(io::Error::other)?
            }
            Mode::Live(mut table) => return table.draw(self.style),
            Mode::Direct { layout: Some(_), .. } => table::footer(self.rows).into_bytes(),
            Mode::Direct { .. } => Vec::new(),
        };
        out.write_all(&text)?;
        out.flush()?;
        Ok(self.rows)
    }

    /// Returns the visible columns of rows as text, with their kinds where these are shown.
    fn direct_text(
        &mut self,
        rows: &RecordBatch,
        weights: Option<&Int8Array>,
    ) -> io::Result<Vec<u8>> {
        let Mode::Direct { op, .. } = &self.mode else { return Ok(Vec::new()) };
        let visible = (0..self.started.visible as usize).collect::<Vec<_>>();
        let mut shown = rows.project(&visible).map_err(io::Error::other)?;
        if *op {
            let key = self.started.upsert_key.as_ref().map(|key| &key.columns);
            let key = key.map(|key| key.iter().map(|index| *index as usize).collect::<Vec<_>>());
            let kinds = row_kinds(rows, weights, key.as_deref()).map_err(io::Error::other)?;
            shown = text::with_op(&shown, &kinds).map_err(io::Error::other)?;
        }
        self.visible_text(&shown).map_err(io::Error::other)
    }

    fn visible_text(&mut self, rows: &RecordBatch) -> Result<Vec<u8>, ArrowError> {
        let rows = &shown_in_zone(rows, self.style.zone)?;
        let Mode::Direct { layout, header_written, .. } = &mut self.mode else {
            return Ok(Vec::new());
        };
        let header = !std::mem::replace(header_written, true);
        match self.style.format {
            Format::Json => json_text(rows),
            Format::Csv | Format::Changelog => text::csv(rows, header),
            Format::Table => {
                let mut text = String::new();
                let layout = if let Some(layout) = layout {
                    layout
                } else {
                    let table = match self.style.records {
                        Expanded::On => None,
                        Expanded::Auto if records::has_long_texts(rows)? => None,
                        Expanded::Auto => {
                            Table::for_stream(&rows.schema(), rows, self.style.width)?
                        }
                        Expanded::Off => Table::for_stream(&rows.schema(), rows, None)?,
                    };
                    text.push_str(&table.as_ref().map_or_default(Table::header));
                    layout.insert(table.map_or(Layout::Expanded, Layout::Table))
                };
                text.push_str(&match layout {
                    Layout::Table(table) => table.body(rows)?,
                    Layout::Expanded => records::records(rows, self.rows)?,
                });
                Ok(text.into_bytes())
            }
        }
    }
}

/// Formats a complete batch.
pub(crate) fn format_batch(rows: &RecordBatch, format: Format) -> Result<Vec<u8>, CliError> {
    let width = terminal_width();
    final_text(format, rows, width, Expanded::Auto)
        .map_err(|error| CliError::failed("cannot show rows", &error))
}

/// Returns rows as text for a terminal of a certain width.
#[cfg(test)]
pub(crate) fn format_with_width(rows: &RecordBatch, format: Format, width: usize) -> Vec<u8> {
    final_text(format, rows, Some(width), Expanded::Auto).expect("printable")
}

/// Writes text to standard output, through a pager if it is longer than the screen.
///
/// # Errors
/// `OutputClosed` if the reader has closed it.
pub(crate) fn write_pages(text: &[u8]) -> Result<(), CliError> {
    let mut out = Destination::default();
    out.begin(true);
    out.write_all(text).and_then(|()| out.end()).map_err(write_failed)
}

/// Waits until the reader closes standard output, without writing to it.
pub(crate) async fn output_closed() {
    match io::stdout().as_fd().try_clone_to_owned().and_then(pipe::Sender::from_owned_fd_unchecked)
    {
        Ok(output) if output.ready(Interest::ERROR).await.is_ok() => {}
        _ => std::future::pending().await,
    }
}

/// Returns the width in `COLUMNS`, or else that of the terminal on standard output.
pub(crate) fn terminal_width() -> Option<usize> {
    let columns = std::env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok());
    columns.or_else(|| {
        terminal_size::terminal_size_of(io::stdout()).map(|(width, _)| usize::from(width.0))
    })
}

fn final_text(
    format: Format,
    rows: &RecordBatch,
    width: Option<usize>,
    as_records: Expanded,
) -> Result<Vec<u8>, ArrowError> {
    match format {
        Format::Json => json_text(rows),
        Format::Csv | Format::Changelog => text::csv(rows, true),
        Format::Table => {
            let footer = table::footer(rows.num_rows());
            let lines;
            let mut rows = rows;
            if as_records != Expanded::On
                && rows.num_columns() == 1
                && records::has_long_texts(rows)?
            {
                lines = records::as_lines(rows)?;
                rows = &lines;
            }
            let table = match as_records {
                Expanded::On => None,
                Expanded::Auto if records::has_long_texts(rows)? => None,
                Expanded::Auto => Table::new(&rows.schema(), rows, width)?,
                Expanded::Off => Table::new(&rows.schema(), rows, None)?,
            };
            let text = match table {
                Some(table) => table.header() + &table.body(rows)?,
                None => records::records(rows, 0)?,
            };
            Ok((text + &footer).into_bytes())
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::Int64Array;
    use arrow::datatypes::{DataType, Field, Schema};

    use super::*;

    /// Makes the writer of a bounded table and batches of numbers for it.
    fn table_of_numbers() -> (RowWriter, impl Fn(std::ops::Range<i64>) -> RecordBatch) {
        let schema = Arc::new(Schema::new(vec![Field::new("a", DataType::Int64, false)]));
        let started = RowsStarted { visible: 1, bounded: true, ..RowsStarted::default() };
        let writer =
            RowWriter::new(Format::Table, started, Arc::clone(&schema), None, Expanded::Auto)
                .unwrap();
        let rows = move |range: std::ops::Range<i64>| {
            let column = Int64Array::from_iter_values(range);
            RecordBatch::try_new(Arc::clone(&schema), vec![Arc::new(column)]).unwrap()
        };
        (writer, rows)
    }

    #[test]
    fn a_table_is_shown_once_its_first_rows_are_known_and_then_as_rows_come() {
        let (mut writer, rows) = table_of_numbers();
        let mut out = Vec::new();
        writer.push(rows(0..400), None, &mut out).unwrap();
        assert_eq!((out.len(), writer.flush_delay()), (0, Some(LAYOUT_DELAY)));
        writer.push(rows(400..1000), None, &mut out).unwrap();
        let lines = |out: &[u8]| String::from_utf8_lossy(out).lines().count();
        assert_eq!((lines(&out), writer.flush_delay()), (1002, None));
        writer.push(rows(1000..1001), None, &mut out).unwrap();
        assert_eq!(lines(&out), 1003);
        assert_eq!(writer.finish(&mut out).unwrap(), 1001);
        assert!(String::from_utf8_lossy(&out).ends_with(" 1000\n(1001 rows)\n"));
    }

    #[test]
    fn rows_of_a_table_do_not_wait_for_late_ones() {
        let (mut writer, rows) = table_of_numbers();
        let mut out = Vec::new();
        writer.push(rows(0..1), None, &mut out).unwrap();
        writer.flush_buffered(&mut out).unwrap();
        assert!(String::from_utf8_lossy(&out).ends_with(" 0\n"));
        writer.push(rows(1..2), None, &mut out).unwrap();
        assert_eq!(writer.finish(&mut out).unwrap(), 2);
        assert!(String::from_utf8_lossy(&out).ends_with(" 1\n(2 rows)\n"));
    }

    #[test]
    fn a_short_table_is_as_narrow_as_its_values() {
        let (mut writer, rows) = table_of_numbers();
        let mut out = Vec::new();
        writer.push(rows(1..3), None, &mut out).unwrap();
        writer.finish(&mut out).unwrap();
        assert_eq!(String::from_utf8_lossy(&out), " a\n---\n 1\n 2\n(2 rows)\n");
    }

    #[test]
    fn only_consolidated_results_are_not_streamed() {
        let schema = Arc::new(Schema::new(vec![Field::new("a", DataType::Int64, false)]));
        let at_once = |format, bounded, retracts| {
            let started = RowsStarted { visible: 1, bounded, retracts, ..RowsStarted::default() };
            RowWriter::new(format, started, Arc::clone(&schema), None, Expanded::Auto)
                .unwrap()
                .is_streaming()
        };
        assert!(!at_once(Format::Table, true, true) && !at_once(Format::Csv, true, true));
        assert!(at_once(Format::Table, false, true) && at_once(Format::Csv, true, false));
    }
}
