//! Reads a log, which is one split.

use std::collections::{BTreeMap, VecDeque};
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, new_null_array};
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use object_store::UpdateVersion;
use rainstorm_base::format::Format;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::{
    ConnectorContext, Fetch, Origin, Origins, RowDetails, SourceReader, Split, SplitEnumerator,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionResult, Options, metadata_key};
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;
use serde::{Deserialize, Serialize};

use super::log::{Log, LogFile, Segment};
use super::options::{BOUNDED_MODE, LogSettings, STARTUP_MODE};

/// The keys of the metadata columns.
pub(super) const OFFSET: &str = "offset";
pub(super) const TIMESTAMP: &str = "timestamp";
const FORMAT: Format = Format::new("http position", 1);
/// The pause before a reader that has read all rows looks for new ones.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Position {
    version: u32,
    /// The offset of the next row. `None` stands for the oldest row, whichever that is by then.
    next: Option<u64>,
    /// The offset at which a bounded read ends.
    end: Option<u64>,
}

impl Position {
    fn parse(split: &Split) -> Result<Self> {
        let what = format!("the position in the log of table '{}'", split.id);
        FORMAT.decode(split.position.as_bytes()).map_err(|error| Error::restore(what, error))
    }

    fn print(self) -> String {
        serde_json::json!(self).to_string()
    }
}

#[derive(Debug, Clone)]
pub(super) struct LogSource {
    table: String,
    url: String,
    schema: SchemaRef,
    starts_at_latest: bool,
    is_bounded: bool,
    context: ConnectorContext,
}

impl LogSource {
    pub(super) fn new(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::new(&spec.options);
        Ok(Self {
            table: spec.table.clone(),
            url: LogSettings::parse(&options)?.url,
            schema: Arc::clone(&spec.schema),
            starts_at_latest: options.choice(&STARTUP_MODE)? == Some("latest-offset"),
            is_bounded: options.choice(&BOUNDED_MODE)? == Some("latest-offset"),
            context: context.clone(),
        })
    }

    fn log(&self) -> Result<Log> {
        Log::open(&self.url, &self.context.storage)
    }

    /// Checks that the log still has the rows from an offset on.
    fn check_offset(&self, next: u64, head: &LogFile) -> Result<()> {
        let (table, start) = (&self.table, head.start);
        let problem = if head.is_dropped && next >= head.end() {
            "gets no more rows, because the table was dropped".to_owned()
        } else if next < start {
            format!(
                "has removed the rows at offsets {next} to {} before they were read; raise \
                 'retention' or 'size-limit'",
                start - 1
            )
        } else if next > head.end() {
            format!("ends before offset {next}, because the table was dropped or restored")
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!(
            "the log of table '{table}' {problem}; a job can start over with --fresh"
        )))
    }

    /// Returns stored rows, whose first has the offset `first`, with the columns of the source.
    fn project(&self, stored: &RecordBatch, first: u64) -> Result<RecordBatch, ArrowError> {
        let (count, times) = (stored.num_rows(), stored.num_columns() - 1);
        let column = |field: &FieldRef| -> Result<ArrayRef, ArrowError> {
            let index = match metadata_key(field) {
                Some(OFFSET) => {
                    let offsets = (first as i64..).take(count);
                    return Ok(Arc::new(Int64Array::from_iter_values(offsets)));
                }
                Some(_) => Some(times),
                None => stored.schema_ref().index_of(field.name()).ok(),
            };
            // A column that was added later is NULL.
            let added = || Ok(new_null_array(field.data_type(), count));
            index.map_or_else(added, |index| adapt(stored.column(index), field.data_type()))
        };
        let columns = self.schema.fields().iter().map(column).collect::<Result<_, _>>()?;
        record_batch(Arc::clone(&self.schema), columns, count)
    }
}

#[async_trait]
impl SplitEnumerator for LogSource {
    fn bounded(&self) -> bool {
        self.is_bounded
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let end = self.log()?.head().await?.0.end();
        let (next, end) = (self.starts_at_latest.then_some(end), self.is_bounded.then_some(end));
        let position = Position { version: FORMAT.version(), next, end }.print();
        Ok(vec![Split { id: self.table.clone(), position }])
    }

    fn position_in_log(&self, splits: &[Split]) -> Option<(String, u64)> {
        let next = splits.iter().filter_map(|split| self.next_offset(split)).min();
        Some((self.url.clone(), next.unwrap_or(u64::MAX)))
    }

    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        let (head, _) = self.log()?.head().await?;
        let start = if self.starts_at_latest { head.end() } else { head.start };
        Ok([(self.table.clone(), start..head.end())].into())
    }

    fn next_offset(&self, split: &Split) -> Option<u64> {
        Some(Position::parse(split).ok().and_then(|it| it.next).unwrap_or(0))
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        let (head, _) = self.log()?.head().await?;
        for split in splits {
            Position::parse(split)?.next.map_or(Ok(()), |next| self.check_offset(next, &head))?;
        }
        Ok(())
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        let (source, log, clock) = (self.clone(), self.log()?, Arc::clone(&self.context.clock));
        let finder = Finder { source, log, clock, head: None, segments: VecDeque::new() };
        Ok(Box::new(Reader {
            source: self.clone(),
            position: Position { version: FORMAT.version(), next: None, end: None },
            finder: Some(finder),
            search: None,
            file: LogFile::default(),
            log_end: None,
        }))
    }
}

/// Finds the file that has the next row.
struct Finder {
    source: LogSource,
    log: Log,
    clock: ClockRef,
    /// The head as it was last read.
    head: Option<(LogFile, Option<UpdateVersion>)>,
    /// The segments that were listed and not yet read.
    segments: VecDeque<Segment>,
}

/// A file, the offset to read from in it, and the end of the log. The offset is the file's end if
/// there are no new rows.
type Found = (LogFile, u64, u64);

impl Finder {
    async fn find(&mut self, wanted: Option<u64>) -> Result<Found> {
        let mut missing = None;
        loop {
            let head = self.current_head(wanted).await?;
            let (next, end) = (wanted.unwrap_or(head.start), head.end());
            self.source.check_offset(next, &head)?;
            if next >= head.first {
                return Ok((head, next, end));
            }
            self.segments.retain(|segment| segment.end > next);
            if self.segments.is_empty() {
                self.segments = self.log.segments(next).await?.into();
            }
            if let Some(segment) = self.segments.pop_front().filter(|it| it.first <= next)
                && let Some((file, _)) =
                    self.log.read(&self.log.segment_path(&segment), None).await?
            {
                return Ok((file, next, end));
            }
            // The rows may have been removed since the head was read.
            if missing.replace(next) == Some(next) {
                let table = &self.source.table;
                let message =
                    format!("the log of table '{table}' lacks the file with offset {next}");
                return Err(Error::Invalid(message));
            }
            (self.head, self.segments) = (None, VecDeque::new());
        }
    }

    /// Returns the head. If the known one has no rows from `wanted` on, it waits for a later one.
    async fn current_head(&mut self, wanted: Option<u64>) -> Result<LogFile> {
        let Some((mut head, mut version)) = self.head.take() else {
            return Ok(self.head.insert(self.log.head().await?).0.clone());
        };
        while wanted.unwrap_or(head.start) == head.end() && !head.is_dropped {
            self.clock.sleep(POLL_INTERVAL).await;
            if let Some(later) = self.log.read(&self.log.head_path(), version.as_ref()).await? {
                (head, version) = (later.0, Some(later.1));
            }
        }
        Ok(self.head.insert((head, version)).0.clone())
    }
}

struct Reader {
    source: LogSource,
    position: Position,
    /// `None` while `search` has it.
    finder: Option<Finder>,
    search: Option<BoxFuture<'static, (Finder, Result<Found>)>>,
    /// The file that is being read.
    file: LogFile,
    log_end: Option<u64>,
}

impl Reader {
    /// Makes `file` the file with the next row. It is cancel safe.
    async fn advance(&mut self) -> Result<()> {
        if let Some(mut finder) = self.finder.take() {
            let wanted = self.position.next;
            let search = async move {
                let found = finder.find(wanted).await;
                (finder, found)
            };
            self.search = Some(search.boxed());
        }
        let Some(search) = &mut self.search else { return Ok(()) };
        let (finder, found) = search.await;
        (self.finder, self.search) = (Some(finder), None);
        let (file, next, end) = found?;
        (self.file, self.position.next, self.log_end) = (file, Some(next), Some(end));
        Ok(())
    }

    fn has_ended(&self) -> bool {
        self.position.end.is_some_and(|end| self.position.next.unwrap_or(0) >= end)
    }
}

#[async_trait]
impl SourceReader for Reader {
    fn add(&mut self, split: &Split) -> Result<()> {
        self.position = Position::parse(split)?;
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        if !self.has_ended() && self.position.next.is_none_or(|next| next >= self.file.end()) {
            self.advance().await?;
        }
        let first = self.position.next.unwrap_or(0);
        let end = self.file.end().min(self.position.end.unwrap_or(u64::MAX));
        let count = (end.saturating_sub(first) as usize).min(TARGET_BATCH_ROWS);
        let rows = match self.file.rows.as_ref().filter(|_| count > 0) {
            None => RecordBatch::new_empty(Arc::clone(&self.source.schema)),
            Some(rows) => {
                let rows = rows.slice((first - self.file.first) as usize, count);
                let failed =
                    |error| Error::compute(format!("read table '{}'", self.source.table), error);
                self.source.project(&rows, first).map_err(failed)?
            }
        };
        self.position.next = Some(first + count as u64);
        let origins = Offsets { table: self.source.table.clone(), first };
        let details = RowDetails { origins: Some(Arc::new(origins)), ..RowDetails::default() };
        Ok(Fetch { split: 0, rows, details, is_last: self.has_ended() })
    }

    fn position(&self, _split: usize) -> String {
        self.position.print()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        Some(self.position.end.or(self.log_end)?.saturating_sub(self.position.next?))
    }

    fn memory_bytes(&self) -> usize {
        self.file.extent().map_or(0, |segment| segment.bytes as usize)
    }
}

/// The origins of consecutive rows.
#[derive(Debug)]
struct Offsets {
    table: String,
    first: u64,
}

impl Origins for Offsets {
    fn origin(&self, row: usize) -> Origin {
        let position = format!("table {}, offset {}", self.table, self.first + row as u64);
        Origin { position, bytes: None }
    }
}
