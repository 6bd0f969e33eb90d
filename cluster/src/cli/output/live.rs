//! Shows an updating result as a table that is redrawn in place.

use std::fmt::Write as _;
use std::io;
use std::time::{Duration, Instant};

use arrow::array::{Int8Array, RecordBatch};
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use rainstorm_core::escape;
use rainstorm_proto::client::{RowsStarted, SortColumn};
use rainstorm_sql_service::Consolidator;

use super::stdout::write_exact;
use super::{Style, terminal_width};

/// The shortest time between two frames.
const INTERVAL: Duration = Duration::from_millis(200);
/// After a frame, the pause is at least this many times as long as the frame took.
const PAUSE_FACTOR: u32 = 4;
/// The lines of the screen that are left for the statement and the progress line.
const RESERVED_LINES: usize = 2;
/// The height of a terminal that reports none.
const DEFAULT_HEIGHT: usize = 24;

/// The current rows of an unbounded result, and the frame that shows them.
pub(super) struct LiveTable {
    consolidator: Consolidator,
    /// The result's description, with the order in which its rows are shown.
    order: RowsStarted,
    /// The number of lines of the frame on the screen.
    lines: usize,
    is_outdated: bool,
    next_frame: Instant,
}

impl LiveTable {
    /// Creates an empty table. Rows are ordered by the query's ORDER BY, then by their key and then
    /// by their values, so that an updated row keeps its place.
    pub(super) fn new(schema: &SchemaRef, started: &RowsStarted) -> Result<Self, ArrowError> {
        let key = started.upsert_key.iter().flat_map(|key| key.columns.iter().copied());
        let is_sortable = |index: &u32| {
            schema.fields().get(*index as usize).is_some_and(|it| !it.data_type().is_nested())
        };
        let ascending = |index| SortColumn { index, descending: false, nulls_first: false };
        let mut order = started.clone();
        order.order_by.extend(key.chain(0..started.visible).filter(is_sortable).map(ascending));
        let consolidator = Consolidator::new(SchemaRef::clone(schema), true)?;
        Ok(Self { consolidator, order, lines: 0, is_outdated: true, next_frame: Instant::now() })
    }

    pub(super) fn push(
        &mut self,
        rows: RecordBatch,
        weights: Option<&Int8Array>,
    ) -> Result<(), ArrowError> {
        self.is_outdated = true;
        self.consolidator.push(rows, weights)
    }

    /// Returns the time until the next frame is due, or `None` if the screen is current.
    pub(super) fn delay(&self) -> Option<Duration> {
        self.is_outdated.then(|| self.next_frame.saturating_duration_since(Instant::now()))
    }

    /// Replaces the frame on the screen, and returns the number of rows of the result.
    pub(super) fn draw(&mut self, style: Style) -> io::Result<usize> {
        let (text, rows) = self.render(style).map_err(io::Error::other)?;
        write_exact(text.as_bytes()).map(|()| rows)
    }

    /// Returns the text that replaces the frame, and the number of rows of the result.
    fn render(&mut self, style: Style) -> Result<(String, usize), ArrowError> {
        let began = Instant::now();
        let size = terminal_size::terminal_size_of(io::stdout());
        let height = size.map_or(DEFAULT_HEIGHT, |(_, height)| usize::from(height.0));
        let style = Style { width: terminal_width(), ..style };
        let rows = self.consolidator.result(&self.order)?;
        let lines = frame(&rows, style, height.saturating_sub(RESERVED_LINES))?;
        // Wrapping is off, so that each line takes one line of the screen.
        let mut text = self.move_to_top() + "\x1b[?7l";
        for line in &lines {
            // Writing into a string does not fail.
            let _ = writeln!(text, "\x1b[K{}", escape::text(line));
        }
        (self.lines, self.is_outdated) = (lines.len(), false);
        self.next_frame = Instant::now() + INTERVAL.max(PAUSE_FACTOR * began.elapsed());
        Ok((text + "\x1b[J\x1b[?7h", rows.num_rows()))
    }

    /// Removes the frame from the screen, so that other text can be written above the next one.
    pub(super) fn erase(&mut self) -> io::Result<()> {
        let text = self.move_to_top() + "\x1b[J";
        (self.lines, self.is_outdated) = (0, true);
        write_exact(text.as_bytes())
    }

    fn move_to_top(&self) -> String {
        if self.lines == 0 { "\r".to_owned() } else { format!("\r\x1b[{}A", self.lines) }
    }
}

/// Returns the lines that show as many of the first rows as fit into `height` lines.
fn frame(rows: &RecordBatch, style: Style, height: usize) -> Result<Vec<String>, ArrowError> {
    let total = rows.num_rows();
    let mut shown = total.min(height.max(1));
    loop {
        let text = style.inserted(&rows.slice(0, shown))?;
        let mut lines: Vec<_> = String::from_utf8_lossy(&text).lines().map(str::to_owned).collect();
        if lines.len() > height && shown > 1 {
            // A row may take several lines.
            shown = (shown * height / lines.len()).clamp(1, shown - 1);
            continue;
        }
        let footer = lines.pop().filter(|_| shown == total);
        lines.truncate(height.saturating_sub(1));
        lines.push(footer.unwrap_or_else(|| format!("(first {shown} of {total} rows)")));
        return Ok(lines);
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use arrow::array::{ArrayRef, Int64Array};
    use rainstorm_core::time::Zone;

    use super::super::{Expanded, Format};
    use super::*;

    const STYLE: Style =
        Style { format: Format::Table, width: None, records: Expanded::Auto, zone: Zone::UTC };

    fn counts(rows: &[(i64, i64)]) -> RecordBatch {
        let column = |of: fn(&(i64, i64)) -> i64| -> ArrayRef {
            Arc::new(Int64Array::from_iter_values(rows.iter().map(of)))
        };
        let columns = [("k", column(|row| row.0)), ("n", column(|row| row.1))];
        RecordBatch::try_from_iter(columns).unwrap()
    }

    #[test]
    fn an_updated_row_keeps_its_place_and_the_frame_is_replaced() {
        let first = counts(&[(1, 1), (2, 1)]);
        let started = RowsStarted { visible: 2, retracts: true, ..RowsStarted::default() };
        let mut table = LiveTable::new(&first.schema(), &started).unwrap();
        table.push(first, None).unwrap();
        table.render(STYLE).unwrap();
        assert_eq!(table.delay(), None);
        table.push(counts(&[(1, 1), (1, 2)]), Some(&Int8Array::from(vec![-1, 1]))).unwrap();
        let text = table.render(STYLE).unwrap().0.replace("\x1b[K", "");
        assert!(text.starts_with("\r\x1b[5A"), "{text:?}");
        assert!(text.contains(" 1 | 2\n 2 | 1\n(2 rows)\n"), "{text:?}");
    }

    #[test]
    fn a_frame_fits_the_screen_and_counts_the_other_rows() {
        let rows = counts(&(0..100).map(|key| (key, 1)).collect::<Vec<_>>());
        for records in [Expanded::Off, Expanded::On] {
            let lines = frame(&rows, Style { records, ..STYLE }, 10).unwrap();
            assert!((7..=10).contains(&lines.len()), "{lines:?}");
            assert!(lines.last().unwrap().ends_with(" of 100 rows)"), "{lines:?}");
        }
    }
}
