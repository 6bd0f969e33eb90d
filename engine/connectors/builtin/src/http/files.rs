//! The files of a log as the leader changes them: adds rows and keys, and removes the old ones.

use std::time::Duration;

use arrow::array::RecordBatch;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use object_store::path::Path;
use object_store::{PutMode, UpdateVersion};
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};

use super::admission::{KEY_LIFETIME, Keys, is_older};
use super::log::{Log, LogFile, Segment};

/// The size at which the head's rows become a segment. SDFS keeps smaller files on the masters.
pub(super) const SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// A full log frees this part of its size, so that it does not have to for every request.
pub(super) const FREED_PART: u64 = 10;
/// How often a commit is tried while another writer changes the log.
pub(super) const ATTEMPTS_MAX: usize = 5;
/// The number of keys at which those of the head get a file of their own.
const KEYS_PER_FILE: usize = 256;
/// How many files of keys are read at once.
const READS_AT_ONCE: usize = 16;

/// The files of a log as of their last commit, with the changes for the next one.
#[derive(Debug)]
pub(super) struct Files {
    pub(super) log: Log,
    pub(super) head: LogFile,
    /// Whether the head must be written.
    pub(super) is_changed: bool,
    version: Option<UpdateVersion>,
    segments: Vec<Segment>,
    stored_keys: Vec<(Path, TimestampMs)>,
    /// Files that are deleted after the next commit.
    obsolete: Vec<Path>,
}

impl Files {
    pub(super) async fn read(log: Log) -> Result<Self> {
        let (mut head, version) = log.head().await?;
        // Only a table has a writer, so a dropped one has come back.
        let is_changed = std::mem::take(&mut head.is_dropped);
        let (mut segments, stored_keys) = (log.segments(0).await?, log.key_files().await?);
        let removed = segments.extract_if(.., |segment| segment.end <= head.start);
        let obsolete = removed.map(|segment| log.segment_path(&segment)).collect();
        // A commit that did not happen has left these.
        segments.retain(|segment| segment.end <= head.first);
        // Such a segment may also overlap those of a later commit. Its rows count once.
        let mut counted = head.start;
        for Segment { first, end, bytes, .. } in &mut segments {
            let repeated = counted.saturating_sub(*first);
            *bytes -= *bytes * repeated / end.saturating_sub(*first).max(1);
            counted = *end;
        }
        Ok(Self { log, head, is_changed, version, segments, stored_keys, obsolete })
    }

    pub(super) async fn keys(&self) -> Result<Keys> {
        let reads: Vec<_> =
            self.stored_keys.iter().map(|(path, _)| self.log.read(path, None)).collect();
        let files: Vec<_> = stream::iter(reads).buffered(READS_AT_ONCE).try_collect().await?;
        let older = files.into_iter().flatten().flat_map(|(file, _)| file.receipts);
        Ok(Keys::of(older.chain(self.head.receipts.iter().copied())))
    }

    pub(super) fn bytes(&self) -> u64 {
        self.segments.iter().chain(&self.head.extent()).map(|segment| segment.bytes).sum()
    }

    /// Removes rows before the offset `read`, until `wanted` more bytes fit well within the limit.
    pub(super) fn make_room(&mut self, wanted: u64, size_limit: u64, read: u64) {
        let kept = size_limit.saturating_sub(wanted + size_limit / FREED_PART);
        self.remove_while(|segment, bytes| segment.end <= read && bytes > kept);
    }

    pub(super) fn has_expired_rows(&self, retention: Duration, now_ms: TimestampMs) -> bool {
        let oldest = self.segments.first().copied().or_else(|| self.head.extent());
        oldest.is_some_and(|segment| is_older(segment.time_ms, retention, now_ms))
    }

    /// Removes the expired rows before the offset `read`.
    pub(super) fn expire_rows(&mut self, retention: Duration, now_ms: TimestampMs, read: u64) {
        self.remove_while(|segment, _| {
            segment.end <= read && is_older(segment.time_ms, retention, now_ms)
        });
    }

    /// Removes the files whose keys have all expired, and returns whether there were any.
    pub(super) fn expire_keys(&mut self, now_ms: TimestampMs) -> bool {
        let is_old = |(_, time_ms): &mut (_, _)| is_older(*time_ms, KEY_LIFETIME, now_ms);
        let before = self.obsolete.len();
        self.obsolete.extend(self.stored_keys.extract_if(.., is_old).map(|(path, _)| path));
        self.obsolete.len() > before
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

    /// Returns whether the head has enough rows for a segment.
    pub(super) fn is_head_full(&self) -> bool {
        self.head.extent().is_some_and(|segment| segment.bytes >= SEGMENT_BYTES_MIN)
    }

    /// Moves the rows of the head to a segment. They must have been committed.
    pub(super) async fn seal_rows(&mut self) -> Result<()> {
        if let Some((segment, rows)) = self.head.extent().zip(self.head.rows.take()) {
            let file = LogFile::of_rows(segment.first, rows);
            self.log.write(&self.log.segment_path(&segment), &file, PutMode::Overwrite).await?;
            self.head.first = segment.end;
            self.segments.push(segment);
        }
        Ok(())
    }

    /// Moves the keys of the head to a file, if there are enough. They must have been committed.
    pub(super) async fn seal_keys(&mut self) -> Result<()> {
        if self.head.receipts.len() >= KEYS_PER_FILE {
            let file = LogFile::of_receipts(std::mem::take(&mut self.head.receipts));
            let time_ms = file.receipts.iter().map(|it| it.time_ms).max().unwrap_or_default();
            let path = self.log.keys_path(self.head.end(), time_ms);
            self.log.write(&path, &file, PutMode::Overwrite).await?;
            self.stored_keys.push((path, time_ms));
        }
        Ok(())
    }

    /// Returns `None` if another writer has changed the log.
    pub(super) async fn commit(mut self) -> Result<Option<Self>> {
        if std::mem::take(&mut self.is_changed) {
            let mode = self.version.take().map_or(PutMode::Create, PutMode::Update);
            self.version = self.log.write(&self.log.head_path(), &self.head, mode).await?;
            if self.version.is_none() {
                return Ok(None);
            }
        }
        if !self.obsolete.is_empty() {
            match self.log.delete(self.obsolete.clone()).await {
                Ok(()) => self.obsolete.clear(),
                Err(error) => {
                    tracing::warn!(%error, "cannot delete old rows of an http table; retrying");
                }
            }
        }
        Ok(Some(self))
    }
}

/// Returns whether two batches can be in one file.
pub(super) fn have_same_columns(one: &RecordBatch, other: &RecordBatch) -> bool {
    one.schema_ref().fields() == other.schema_ref().fields()
}

pub(super) fn contended() -> Error {
    let message = "another master keeps writing the table's log".to_owned();
    Error::External { message, is_transient: true }
}
