//! Reads a log, which is one split.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use arrow::array::{ArrayRef, Int64Array, RecordBatch, new_null_array};
use arrow::datatypes::{FieldRef, SchemaRef};
use arrow::error::ArrowError;
use async_trait::async_trait;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use rainstorm_base::format::Format;
use rainstorm_core::batch::{TARGET_BATCH_ROWS, record_batch};
use rainstorm_core::connector::timeline::{ManagedScan, Reads, Timestamp};
use rainstorm_core::connector::{
    ConnectorContext, Fetch, Origin, Origins, RowDetails, SourceReader, Split, SplitEnumerator,
};
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::option::{OptionResult, Options, metadata_key};
use rainstorm_core::{Error, Result};
use rainstorm_formats::adapt;
use rainstorm_relation::Snapshot;
use serde::{Deserialize, Serialize};

use super::finder::{Finder, Found, ScannedLog};
use super::log::LogFile;
use super::options::{BOUNDED_MODE, LogSettings, PATH, STARTUP_MODE};

/// The keys of the metadata columns.
pub(super) const OFFSET: &str = "offset";
pub(super) const TIMESTAMP: &str = "timestamp";
const FORMAT: Format = Format::new("http position", 1);

/// The offset after the last row of each log at a statement's timestamp, by its URL. It is an extension
/// of the storage of a statement that the leader runs.
#[derive(Debug, Clone, Default)]
pub struct LogEnds(pub BTreeMap<String, u64>);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Position {
    version: u32,
    /// The offset of the next row. `None` stands for the oldest row, whichever that is by then.
    next: Option<u64>,
    /// The offset at which a bounded read ends.
    end: Option<u64>,
    /// The URL of the log, in the position of a view. It only serves [`offset_in_log`].
    #[serde(default, skip_serializing_if = "Option::is_none")]
    log: Option<String>,
}

impl Position {
    fn parse(split: &Split) -> Result<Self> {
        let what = format!("the position in the log of table '{}'", split.id);
        FORMAT.decode(split.position.as_bytes()).map_err(|error| Error::restore(what, error))
    }

    fn print(&self) -> String {
        serde_json::json!(self).to_string()
    }
}

/// Returns the offset of the first row of a log that a view with these splits has yet to read.
#[must_use]
pub fn offset_in_log(url: &str, splits: &[&Split]) -> u64 {
    let positions: Vec<_> = splits.iter().filter_map(|split| Position::parse(split).ok()).collect();
    let lowest = |log: Option<&str>| {
        let in_log = positions.iter().filter(|position| position.log.as_deref() == log);
        in_log.map(|position| position.next.unwrap_or(0)).min()
    };
    // The positions of release 0.2 do not name their logs.
    lowest(Some(url)).or_else(|| lowest(None)).unwrap_or(0)
}

#[derive(Debug, Clone)]
pub(super) struct LogSource {
    log: ScannedLog,
    schema: SchemaRef,
    starts_at_latest: bool,
    is_bounded: bool,
    is_ticked: bool,
    /// The end of the log at the statement's timestamp.
    snapshot_end: Option<u64>,
}

impl LogSource {
    pub(super) fn new(spec: &SourceSpec, context: &ConnectorContext) -> OptionResult<Self> {
        let options = Options::new(&spec.options);
        let url = LogSettings::parse(&options)?.url;
        let unreadable = |()| options.error(&PATH, "was planned by a later release");
        let mark = ManagedScan::of(&spec.options).map_err(drop).map_err(unreadable)?;
        let pinned = mark.as_ref().and_then(|mark| mark.files.as_deref());
        let pinned = pinned.map(serde_json::from_str::<Snapshot>).transpose();
        let pinned = pinned.map_err(drop).map_err(unreadable)?.map(|snapshot| snapshot.end_row);
        let ends = context.storage.extension::<LogEnds>().filter(|_| mark.is_some());
        let snapshot_end = ends.and_then(|ends| ends.0.get(&url).copied()).or(pinned);
        let (table, is_managed) = (spec.table.clone(), mark.is_some());
        Ok(Self {
            log: ScannedLog { table, url, is_managed, context: context.clone() },
            schema: Arc::clone(&spec.schema),
            starts_at_latest: options.choice(&STARTUP_MODE)? == Some("latest-offset"),
            is_bounded: options.choice(&BOUNDED_MODE)? == Some("latest-offset"),
            is_ticked: mark.is_some_and(|mark| matches!(mark.reads, Reads::Ticks(_))),
            snapshot_end,
        })
    }

    fn position(&self, next: Option<u64>, end: Option<u64>) -> Position {
        let log = self.is_ticked.then(|| self.log.url.clone());
        Position { version: FORMAT.version(), next, end, log }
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

    fn is_ticked(&self) -> bool {
        self.is_ticked
    }

    async fn initial_splits(&self) -> Result<Vec<Split>> {
        let end = match self.snapshot_end {
            Some(end) => end,
            None => self.log.extent().await?.1,
        };
        let position =
            self.position(self.starts_at_latest.then_some(end), self.is_bounded.then_some(end));
        Ok(vec![Split { id: self.log.table.clone(), position: position.print() }])
    }

    /// The timeline has the position of a view.
    fn position_in_log(&self, splits: &[Split]) -> Option<(String, u64)> {
        let next = splits.iter().filter_map(|split| self.next_offset(split)).min();
        (!self.is_ticked).then(|| (self.log.url.clone(), next.unwrap_or(u64::MAX)))
    }

    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        let (head, end) = self.log.extent().await?;
        let start = if self.starts_at_latest { end } else { head.start };
        Ok([(self.log.table.clone(), start..end)].into())
    }

    fn next_offset(&self, split: &Split) -> Option<u64> {
        Some(Position::parse(split).ok().and_then(|it| it.next).unwrap_or(0))
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        let (head, end) = self.log.extent().await?;
        for split in splits {
            let next = Position::parse(split)?.next;
            next.map_or(Ok(()), |next| self.log.check_offset(next, &head, end))?;
        }
        Ok(())
    }

    async fn reader(&self) -> Result<Box<dyn SourceReader>> {
        Ok(Box::new(Reader {
            source: self.clone(),
            position: self.position(None, None),
            finder: None,
            search: None,
            file: LogFile::default(),
            log_end: None,
            tick: None,
        }))
    }
}

struct Reader {
    source: LogSource,
    position: Position,
    /// `None` before the first search, and while `search` has it.
    finder: Option<Finder>,
    search: Option<BoxFuture<'static, (Finder, Result<Found>)>>,
    /// The file that is being read.
    file: LogFile,
    /// The end of the log as last seen. A ticked reader sees it only at its ticks.
    log_end: Option<u64>,
    /// The tick whose rows have yet to be returned.
    tick: Option<Timestamp>,
}

impl Reader {
    /// Makes `file` the file with the next row. It is cancel safe.
    async fn advance(&mut self) -> Result<()> {
        if self.search.is_none() {
            let mut finder =
                self.finder.take().map_or_else(|| Finder::new(&self.source.log), Ok)?;
            let (wanted, tick) = (self.position.next, self.tick);
            let search = async move {
                let found = finder.find(wanted, tick).await;
                (finder, found)
            };
            self.search = Some(search.boxed());
        }
        let Some(search) = &mut self.search else { return Ok(()) };
        let (finder, found) = search.await;
        self.search = None;
        let Found { file, next, end } = found?;
        (self.finder, self.file) = (Some(finder), file);
        (self.position.next, self.log_end) = (Some(next), Some(end));
        Ok(())
    }

    fn has_ended(&self) -> bool {
        self.position.end.is_some_and(|end| self.position.next.unwrap_or(0) >= end)
    }
}

#[async_trait]
impl SourceReader for Reader {
    fn add(&mut self, split: &Split) -> Result<()> {
        let Position { next, end, .. } = Position::parse(split)?;
        self.position = self.source.position(next, end);
        Ok(())
    }

    async fn read(&mut self, _wanted: &[usize]) -> Result<Fetch> {
        if self.source.is_ticked && self.tick.is_none() && !self.has_ended() {
            return std::future::pending().await;
        }
        let has_row = self.position.next.is_some_and(|next| next < self.file.end());
        if !self.has_ended() && (!has_row || self.log_end.is_none()) {
            self.advance().await?;
        }
        let (first, table) = (self.position.next.unwrap_or(0), &self.source.log.table);
        let tick_end = self.tick.and(self.log_end).unwrap_or(u64::MAX);
        let end = self.file.end().min(self.position.end.unwrap_or(u64::MAX)).min(tick_end);
        let count = (end.saturating_sub(first) as usize).min(TARGET_BATCH_ROWS);
        let rows = match self.file.rows.as_ref().filter(|_| count > 0) {
            None => RecordBatch::new_empty(Arc::clone(&self.source.schema)),
            Some(rows) => {
                let rows = rows.slice((first - self.file.first) as usize, count);
                let failed = |error| Error::compute(format!("read table '{table}'"), error);
                self.source.project(&rows, first).map_err(failed)?
            }
        };
        let origins = Offsets { table: table.clone(), first };
        self.position.next = Some(first + count as u64);
        if first + count as u64 >= tick_end || self.has_ended() {
            // An idle view holds no rows.
            (self.tick, self.file) = (None, LogFile::default());
        }
        let details = RowDetails { origins: Some(Arc::new(origins)), ..RowDetails::default() };
        Ok(Fetch { split: 0, rows, details, is_last: self.has_ended() })
    }

    fn position(&self, _split: usize) -> String {
        self.position.print()
    }

    fn lag(&self, _split: usize) -> Option<u64> {
        Some(self.position.end.or(self.log_end)?.saturating_sub(self.position.next?))
    }

    fn can_checkpoint(&self) -> bool {
        self.tick.is_none()
    }

    fn tick(&mut self, at: Timestamp) {
        if self.source.is_ticked && !self.has_ended() {
            (self.tick, self.log_end, self.search) = (Some(at), None, None);
        }
    }

    fn memory_bytes(&self) -> usize {
        let recent = self.finder.as_ref().map_or(0, Finder::memory_bytes);
        (recent + self.file.extent().map_or(0, |segment| segment.bytes)) as usize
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
