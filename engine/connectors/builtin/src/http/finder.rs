//! Finds the rows of a log by their offsets: the stored ones in its files, and the later ones at the
//! leader.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use object_store::UpdateVersion;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_relation::{Change, Part, Reply, Request, TimelineLink};

use super::log::{Log, LogFile, Segment};

/// The pause between two reads of the head of a log that is not on the timeline.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long a reader outlasts the absence of a leader, and the pause between its attempts.
const LEADER_TIMEOUT: Duration = Duration::from_secs(30);
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How often rows are looked for. They may move from the leader to the files, and may then be removed.
const LOOKUPS_MAX: usize = 3;

/// The log of a scan.
#[derive(Debug, Clone)]
pub(super) struct ScannedLog {
    pub(super) table: String,
    pub(super) url: String,
    /// Whether the scan was planned with the timeline. Otherwise the head tells if the log is on it.
    pub(super) is_managed: bool,
    pub(super) context: ConnectorContext,
}

impl ScannedLog {
    pub(super) fn files(&self) -> Result<Log> {
        Log::open(&self.url, &self.context.storage)
    }

    fn is_on_timeline(&self, head: &LogFile) -> bool {
        self.is_managed || head.is_on_timeline()
    }

    /// Returns the head, and the offset after the last committed row.
    pub(super) async fn extent(&self) -> Result<(LogFile, u64)> {
        let (head, _) = self.files()?.head().await?;
        let mut end = head.end();
        if self.is_on_timeline(&head) {
            end = end.max(self.tail(u64::MAX, None).await?.1);
        }
        Ok((head, end))
    }

    /// Asks the leader for the recent changes from an offset on, and for the end of the log.
    async fn tail(
        &self,
        next_row: u64,
        until: Option<Timestamp>,
    ) -> Result<(Vec<Arc<Change>>, u64)> {
        let ConnectorContext { storage, clock } = &self.context;
        let TimelineLink(leader) = storage.extension::<TimelineLink>().ok_or_else(|| {
            Error::Invalid(format!(
                "table '{}' can be read only in its running cluster",
                self.table
            ))
        })?;
        let deadline = clock.instant() + LEADER_TIMEOUT;
        // A tick ends with its leader.
        let is_retried = |error: &Error| {
            matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable)
                && until.is_none()
                && clock.instant() < deadline
        };
        loop {
            match leader.call(Request::Tail { url: self.url.clone(), next_row, until }).await {
                Ok(Reply::Tail { changes, end_row }) => return Ok((changes, end_row)),
                Ok(_) => return Err(Error::Internal("the leader gave another reply".to_owned())),
                Err(error) if is_retried(&error) => clock.sleep(RETRY_INTERVAL).await,
                Err(error) => return Err(error),
            }
        }
    }

    /// Checks that the log still has the rows from an offset on. It ends at the offset `end`.
    pub(super) fn check_offset(&self, next: u64, head: &LogFile, end: u64) -> Result<()> {
        let (table, start) = (&self.table, head.start);
        let problem = if head.is_dropped && next >= head.end() {
            "gets no more rows, because the table was dropped".to_owned()
        } else if next < start {
            format!(
                "has removed the rows at offsets {next} to {} before they were read; raise \
                 'retention' or 'size-limit'",
                start - 1
            )
        } else if next > end {
            format!("ends before offset {next}, because the table was dropped or restored")
        } else {
            return Ok(());
        };
        Err(Error::Invalid(format!(
            "the log of table '{table}' {problem}; a job can start over with --fresh"
        )))
    }
}

/// The rows at and after an offset.
pub(super) struct Found {
    /// It ends at `next` if there are no such rows.
    pub(super) file: LogFile,
    pub(super) next: u64,
    /// The end of the log, at the tick if there is one.
    pub(super) end: u64,
}

/// Finds the rows of one reader, in the order of their offsets.
pub(super) struct Finder {
    scanned: ScannedLog,
    log: Log,
    has_begun: bool,
    /// The head as it was last read.
    head: LogFile,
    version: Option<UpdateVersion>,
    /// The segments that were listed and not yet read.
    segments: Vec<Segment>,
    /// The parts that the leader has sent and that were not yet read, each with its first offset.
    parts: VecDeque<(u64, Part)>,
    /// The last tick, and the end of the log in the leader's last reply.
    tick: Option<Timestamp>,
    tail_end: u64,
}

impl Finder {
    pub(super) fn new(scanned: &ScannedLog) -> Result<Self> {
        Ok(Self {
            scanned: scanned.clone(),
            log: scanned.files()?,
            has_begun: false,
            head: LogFile::default(),
            version: None,
            segments: Vec::new(),
            parts: VecDeque::new(),
            tick: None,
            tail_end: 0,
        })
    }

    /// Finds the rows from an offset on, by default from the oldest. It waits for a row, except in its
    /// first call and at a tick.
    pub(super) async fn find(
        &mut self,
        wanted: Option<u64>,
        tick: Option<Timestamp>,
    ) -> Result<Found> {
        let is_first = !std::mem::replace(&mut self.has_begun, true);
        if is_first {
            self.read_head().await?;
        }
        if std::mem::replace(&mut self.tick, tick) != tick {
            self.ask(wanted.unwrap_or(self.head.start)).await?;
        } else if is_first && self.scanned.is_on_timeline(&self.head) {
            self.ask(u64::MAX).await?;
        }
        let mut lookups = 0;
        loop {
            let (next, end) = (wanted.unwrap_or(self.head.start), self.end());
            if tick.is_none() || next < end {
                self.scanned.check_offset(next, &self.head, end)?;
            }
            if next >= end {
                if is_first || tick.is_some() {
                    return Ok(Found { file: LogFile::empty_at(next), next, end });
                }
                self.wait(next).await?;
            } else if let Some(file) = self.file_with(next).await? {
                return Ok(Found { file, next, end: self.end() });
            } else if lookups + 1 < LOOKUPS_MAX {
                lookups += 1;
                (self.segments, self.parts) = (Vec::new(), VecDeque::new());
                self.read_head().await?;
            } else {
                let table = &self.scanned.table;
                let message =
                    format!("the log of table '{table}' lacks the file with offset {next}");
                return Err(Error::Invalid(message));
            }
        }
    }

    /// Returns the bytes of the recent rows that it holds.
    pub(super) fn memory_bytes(&self) -> u64 {
        let inline = self.parts.iter().filter(|(_, part)| matches!(part, Part::Rows(_)));
        inline.map(|(_, part)| part.bytes()).sum()
    }

    fn end(&self) -> u64 {
        if self.tick.is_some() { self.tail_end } else { self.tail_end.max(self.head.end()) }
    }

    async fn read_head(&mut self) -> Result<()> {
        let later = self.log.read(&self.log.head_path(), self.version.as_ref()).await?;
        if let Some((head, version)) = later {
            (self.head, self.version) = (head, Some(version));
        }
        Ok(())
    }

    async fn ask(&mut self, next: u64) -> Result<()> {
        let (changes, end) = self.scanned.tail(next, self.tick).await?;
        let mut offset = changes.first().map_or(0, |change| change.first_row);
        let parts = changes.iter().flat_map(|change| change.parts.iter().cloned()).collect();
        self.parts.clear();
        for part in Part::coalesce(parts) {
            let first = offset;
            offset += part.rows();
            self.parts.push_back((first, part));
        }
        self.tail_end = end;
        Ok(())
    }

    /// Waits some time for a row with this offset. Without one it reads the head, which tells whether
    /// the table has been dropped, or its log has moved to the timeline.
    async fn wait(&mut self, next: u64) -> Result<()> {
        if self.scanned.is_on_timeline(&self.head) {
            self.ask(next).await?;
        } else {
            self.scanned.context.clock.sleep(POLL_INTERVAL).await;
        }
        if self.tail_end > next { Ok(()) } else { self.read_head().await }
    }

    /// Returns `None` if the row is no longer where the last head says.
    async fn file_with(&mut self, next: u64) -> Result<Option<LogFile>> {
        if next < self.head.first {
            return self.segment_with(next).await;
        }
        if next < self.head.end() {
            return Ok(Some(self.head.clone()));
        }
        if self.parts.back().is_none_or(|(first, part)| first + part.rows() <= next) {
            self.ask(next).await?;
        }
        let passed = self.parts.partition_point(|(first, part)| first + part.rows() <= next);
        self.parts.drain(..passed);
        let Some((first, part)) = self.parts.pop_front().filter(|(first, _)| *first <= next) else {
            return Ok(None);
        };
        Ok(self.log.rows_of(&part).await?.map(|rows| LogFile::of_rows(first, rows)))
    }

    async fn segment_with(&mut self, next: u64) -> Result<Option<LogFile>> {
        self.segments.retain(|segment| segment.end > next);
        if self.segments.is_empty() {
            self.segments = self.log.segments(next).await?;
        }
        // Segments may overlap, if a leader was replaced while it wrote them.
        let Some(segment) = self.segments.iter().find(|segment| segment.first <= next) else {
            return Ok(None);
        };
        Ok(self.log.read(&self.log.segment_path(segment), None).await?.map(|(file, _)| file))
    }
}
