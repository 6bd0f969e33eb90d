//! Appends requests to a log, and removes the rows and keys that are no longer needed.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{ArrayRef, Int64Array, RecordBatch};
use arrow::compute::concat_batches;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{PutMode, UpdateVersion};
use rainstorm_core::connector::{ConnectorContext, PositionStore};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::log::{Log, LogFile, Receipt, Segment, size_of_rows};
use super::options::LogSettings;

/// How long an idempotency key lasts.
const KEY_LIFETIME: Duration = Duration::from_hours(24);
/// The most keys of one log. The leader holds them in memory.
const KEYS_MAX: usize = 1_000_000;
/// The size at which the head's rows become a segment. SDFS keeps smaller files on the masters.
const SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// The number of keys at which those of the head get a file of their own.
const KEYS_PER_FILE: usize = 256;
/// How many files of keys are read at once.
const READS_AT_ONCE: usize = 16;
/// How often a commit is tried while another writer changes the log.
const ATTEMPTS_MAX: usize = 5;
/// A full log frees this part of its size, so that it does not have to for every request.
const FREED_PART: u64 = 10;

/// Identifies a request, so that a repetition is recognized.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct IdempotencyKey {
    /// A hash of the key.
    pub key: u128,
    /// A hash of the body.
    pub body: u64,
}

/// The rows of one request.
#[derive(Debug, Clone)]
pub struct Append {
    /// The result of [`decode_body`](super::decode_body).
    pub rows: RecordBatch,
    /// Its key, if it has one.
    pub key: Option<IdempotencyKey>,
}

/// What became of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Outcome {
    /// This many rows are durable.
    Stored(u64),
    /// An earlier request with the same key and body stored this many rows.
    Repeated(u64),
    /// An earlier request had the same key and another body.
    KeyReused,
    /// The rows alone exceed the size limit.
    TooLarge,
    /// Unread rows fill the log. The job that is furthest behind is named, if any job reads it.
    Full(Option<String>),
    /// The log has this many keys, and takes no more until some expire.
    TooManyKeys(usize),
}

/// Writes one log. It is safe beside other writers, such as that of a former leader.
#[derive(Debug)]
pub struct LogWriter {
    context: ConnectorContext,
    /// `None` if the stored state is unknown, as after an error.
    state: Option<State>,
}

/// A log as of its last commit, with the changes for the next one.
#[derive(Debug)]
struct State {
    log: Log,
    head: LogFile,
    version: Option<UpdateVersion>,
    segments: Vec<Segment>,
    receipts: HashMap<u128, Receipt>,
    key_files: Vec<(Path, TimestampMs)>,
    /// Files that are deleted after the next commit.
    obsolete: Vec<Path>,
    is_changed: bool,
}

impl LogWriter {
    /// Creates a writer, which reads its log at the first call.
    #[must_use]
    pub fn new(context: ConnectorContext) -> Self {
        Self { context, state: None }
    }

    /// Stores requests with one commit. They must have the same columns.
    ///
    /// # Errors
    /// `Storage`, in which case the requests may or may not be stored. `Invalid` if the log cannot
    /// be read.
    pub async fn append(
        &mut self,
        settings: &LogSettings,
        requests: &[Append],
    ) -> Result<Vec<Outcome>> {
        for _ in 0..ATTEMPTS_MAX {
            let mut state = self.take_state(settings).await?;
            let now_ms = self.context.clock.now_ms();
            let requests = requests.iter().map(|it| Ok((with_time(&it.rows, now_ms)?, it.key)));
            let requests = requests.collect::<Result<Vec<_>, _>>().map_err(not_combined)?;
            let wanted: u64 = requests.iter().map(|(rows, _)| size_of_rows(rows)).sum();
            let mut slowest = None;
            if state.bytes() + wanted > settings.size_limit {
                slowest = self.slowest(settings).await?;
                let freed = settings.size_limit / FREED_PART;
                let kept = settings.size_limit.saturating_sub(wanted + freed);
                let read = slowest.as_ref().map_or(0, |(offset, _)| *offset);
                state.remove_while(|segment, bytes| segment.end <= read && bytes > kept);
            }
            let full = Outcome::Full(slowest.map(|(_, job)| job));
            let outcomes = state.add(requests, settings.size_limit, &full, now_ms).await?;
            if self.commit(state).await? {
                return Ok(outcomes);
            }
        }
        let message = "another master keeps writing the table's log".to_owned();
        Err(Error::External { message, is_transient: true })
    }

    /// Removes expired keys, and the expired rows that no job has yet to read.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub async fn expire(&mut self, settings: &LogSettings) -> Result<()> {
        let mut state = self.take_state(settings).await?;
        let now_ms = self.context.clock.now_ms();
        let is_expired = |segment: &Segment| is_older(segment.time_ms, settings.retention, now_ms);
        if state.oldest().as_ref().is_some_and(is_expired) {
            let read = self.slowest(settings).await?.map_or(u64::MAX, |(offset, _)| offset);
            state.remove_while(|segment, _| segment.end <= read && is_expired(segment));
        }
        let is_old = |(_, time_ms): &mut (_, _)| is_older(*time_ms, KEY_LIFETIME, now_ms);
        let expired: Vec<_> = state.key_files.extract_if(.., is_old).collect();
        if !expired.is_empty() {
            state.obsolete.extend(expired.into_iter().map(|(path, _)| path));
            state.receipts.retain(|_, it| !is_older(it.time_ms, KEY_LIFETIME, now_ms));
        }
        self.commit(state).await.map(drop)
    }

    /// Marks a log that no table has any longer, so that its readers fail at its end instead of
    /// waiting. If another writer interferes, the call must be repeated.
    ///
    /// # Errors
    /// As [`append`](Self::append).
    pub async fn mark_dropped(context: &ConnectorContext, url: &str) -> Result<()> {
        let log = Log::open(url, &context.storage)?;
        let (mut head, version) = log.head().await?;
        if !std::mem::replace(&mut head.is_dropped, true) {
            let mode = version.map_or(PutMode::Create, PutMode::Update);
            log.write(&log.head_path(), &head, mode).await?;
        }
        Ok(())
    }

    /// Returns whether a log has been [marked](Self::mark_dropped) as that of a dropped table.
    ///
    /// # Errors
    /// `Storage` or `Invalid` if its head cannot be read.
    #[doc(hidden)]
    pub async fn is_marked_dropped(context: &ConnectorContext, url: &str) -> Result<bool> {
        Ok(Log::open(url, &context.storage)?.head().await?.0.is_dropped)
    }

    /// Returns the lowest position of a job in the log, with that job's name.
    async fn slowest(&self, settings: &LogSettings) -> Result<Option<(u64, String)>> {
        let all = PositionStore::open(&self.context)?.read().await?;
        Ok(all
            .into_iter()
            .filter_map(|it| Some((*it.offsets.get(&settings.url)?, it.script)))
            .min())
    }

    async fn take_state(&mut self, settings: &LogSettings) -> Result<State> {
        match self.state.take() {
            Some(state) => Ok(state),
            None => State::read(Log::open(&settings.url, &self.context.storage)?).await,
        }
    }

    /// Returns false, and forgets the state, if another writer has changed the log.
    async fn commit(&mut self, mut state: State) -> Result<bool> {
        if std::mem::take(&mut state.is_changed) {
            let mode = state.version.take().map_or(PutMode::Create, PutMode::Update);
            state.version = state.log.write(&state.log.head_path(), &state.head, mode).await?;
            if state.version.is_none() {
                return Ok(false);
            }
        }
        match state.log.delete(state.obsolete.clone()).await {
            Ok(()) => state.obsolete.clear(),
            Err(error) => {
                tracing::warn!(%error, "cannot delete old rows of an http table; retrying");
            }
        }
        self.state = Some(state);
        Ok(true)
    }
}

impl State {
    async fn read(log: Log) -> Result<Self> {
        let (mut head, version) = log.head().await?;
        // Only a table has a writer, so a dropped one has come back.
        let is_changed = std::mem::take(&mut head.is_dropped);
        let (mut segments, key_files) = (log.segments(0).await?, log.key_files().await?);
        let removed = segments.extract_if(.., |segment| segment.end <= head.start);
        let obsolete = removed.map(|segment| log.segment_path(&segment)).collect();
        // A commit that did not happen has left these. Their rows are still in the head.
        segments.retain(|segment| segment.end <= head.first);
        let reads: Vec<_> = key_files.iter().map(|(path, _)| log.read(path, None)).collect();
        let files: Vec<_> = stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
        let older = files.into_iter().flatten().flat_map(|(file, _)| file.receipts);
        let receipts = older.chain(head.receipts.iter().copied()).map(|it| (it.key, it)).collect();
        Ok(Self { log, head, version, segments, receipts, key_files, obsolete, is_changed })
    }

    fn bytes(&self) -> u64 {
        self.segments.iter().chain(&self.head.extent()).map(|segment| segment.bytes).sum()
    }

    fn oldest(&self) -> Option<Segment> {
        self.segments.first().copied().or_else(|| self.head.extent())
    }

    /// Removes the oldest rows while `is_removed` holds for them and for the size of the log.
    fn remove_while(&mut self, is_removed: impl Fn(&Segment, u64) -> bool) {
        let (mut bytes, mut count) = (self.bytes(), 0);
        for segment in self.segments.iter().chain(&self.head.extent()) {
            if !is_removed(segment, bytes) {
                break;
            }
            (bytes, count) = (bytes - segment.bytes, count + 1);
            (self.head.start, self.is_changed) = (segment.end, true);
        }
        if count > self.segments.len() {
            (self.head.first, self.head.rows) = (self.head.start, None);
        }
        let removed = self.segments.drain(..count.min(self.segments.len()));
        self.obsolete.extend(removed.map(|segment| self.log.segment_path(&segment)));
    }

    /// Adds the requests that are new and fit to the head.
    async fn add(
        &mut self,
        requests: Vec<(RecordBatch, Option<IdempotencyKey>)>,
        size_limit: u64,
        full: &Outcome,
        time_ms: TimestampMs,
    ) -> Result<Vec<Outcome>> {
        let (mut bytes, mut added, mut receipts) = (self.bytes(), Vec::new(), Vec::new());
        let decide = |(batch, key): (RecordBatch, Option<IdempotencyKey>)| {
            let (rows, size) = (batch.num_rows() as u64, size_of_rows(&batch));
            let earlier = key.and_then(|it| self.receipts.get(&it.key));
            match earlier.filter(|it| !is_older(it.time_ms, KEY_LIFETIME, time_ms)).zip(key) {
                Some((earlier, key)) if earlier.body == key.body => Outcome::Repeated(earlier.rows),
                Some(_) => Outcome::KeyReused,
                None if rows == 0 => Outcome::Stored(0),
                None if size > size_limit => Outcome::TooLarge,
                None if bytes + size > size_limit => full.clone(),
                None if key.is_some() && self.receipts.len() >= KEYS_MAX => {
                    Outcome::TooManyKeys(KEYS_MAX)
                }
                None => {
                    if let Some(IdempotencyKey { key, body }) = key {
                        let receipt = Receipt { key, body, rows, time_ms };
                        self.receipts.insert(key, receipt);
                        receipts.push(receipt);
                    }
                    bytes += size;
                    added.push(batch);
                    Outcome::Stored(rows)
                }
            }
        };
        let outcomes = requests.into_iter().map(decide).collect();
        if let Some(schema) = added.first().map(RecordBatch::schema) {
            self.seal(&schema).await?;
            let rows = concat_batches(&schema, self.head.rows.iter().chain(&added));
            self.head.rows = Some(rows.map_err(not_combined)?);
            self.head.receipts.extend(receipts);
            self.is_changed = true;
        }
        Ok(outcomes)
    }

    /// Moves the committed rows and keys of the head to files of their own, if there are enough of
    /// them or if the next rows have other columns.
    async fn seal(&mut self, next: &Schema) -> Result<()> {
        if let Some((segment, rows)) = self.head.extent().zip(self.head.rows.clone())
            && (segment.bytes >= SEGMENT_BYTES_MIN || rows.schema_ref().fields() != next.fields())
        {
            let (path, file) =
                (self.log.segment_path(&segment), LogFile::of_rows(segment.first, rows));
            self.log.write(&path, &file, PutMode::Overwrite).await?;
            (self.head.first, self.head.rows) = (segment.end, None);
            self.segments.push(segment);
        }
        if self.head.receipts.len() >= KEYS_PER_FILE {
            let file = LogFile::of_receipts(std::mem::take(&mut self.head.receipts));
            let time_ms = file.receipts.iter().map(|it| it.time_ms).max().unwrap_or_default();
            let path = self.log.keys_path(self.head.end(), time_ms);
            self.log.write(&path, &file, PutMode::Overwrite).await?;
            self.key_files.push((path, time_ms));
        }
        Ok(())
    }
}

fn is_older(time_ms: TimestampMs, age: Duration, now_ms: TimestampMs) -> bool {
    u128::try_from(now_ms - time_ms).is_ok_and(|elapsed| elapsed >= age.as_millis())
}

/// Appends the column with the time at which rows are stored. Readers find it by its position.
fn with_time(rows: &RecordBatch, time_ms: TimestampMs) -> Result<RecordBatch, ArrowError> {
    let field = Arc::new(Field::new("", DataType::Int64, false));
    let fields: Vec<_> = rows.schema_ref().fields().iter().cloned().chain([field]).collect();
    let times: ArrayRef = Arc::new(Int64Array::from_value(time_ms, rows.num_rows()));
    let columns = rows.columns().iter().cloned().chain([times]).collect();
    RecordBatch::try_new(Arc::new(Schema::new(fields)), columns)
}

fn not_combined(error: ArrowError) -> Error {
    Error::compute("combine the rows of requests", error)
}
