//! The files of a log that is on the timeline. The timeline commits its rows and keys, and the leader
//! copies them here later.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::Schema;
use object_store::PutMode;
use rainstorm_base::ids::unique_id;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_relation::{Change, ChangeFile, Part};

use super::admission::{Admitted, Keys, combined, not_combined, with_time};
use super::files::{
    ATTEMPTS_MAX, FREED_PART, Files, SEGMENT_BYTES_MIN, contended, have_same_columns,
};
use super::log::{CHANGES, Log, LogFile, size_of_rows};
use super::options::PATH;

/// The most bytes of one commit that are stored in the timeline's record.
const INLINE_BYTES_MAX: u64 = 256 << 10;
/// The size beyond which a segment takes no further commit.
const SEGMENT_BYTES_MAX: u64 = 8 << 20;
/// The age at which a file of a commit that has failed is deleted.
const ABANDONED_AGE: Duration = Duration::from_hours(24);

/// Describes a log to the timeline. It names no columns, because each of its parts has its own.
#[must_use]
pub fn log_definition(name: &str, url: &str) -> Definition {
    Definition {
        name: name.to_owned(),
        options: BTreeMap::from([(PATH.key.to_owned(), url.to_owned())]),
        schema: Arc::new(Schema::empty()),
        key: Vec::new(),
        partition_by: Vec::new(),
        kind_column: None,
        is_log: true,
    }
}

impl Admitted {
    /// Returns the parts and the notes that the timeline commits. Many rows are first written to a file.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn to_change(
        &self,
        url: &str,
        context: &ConnectorContext,
    ) -> Result<(Vec<Part>, Vec<String>)> {
        let Some(rows) = self.rows.clone() else { return Ok((Vec::new(), Vec::new())) };
        let part = if self.bytes <= INLINE_BYTES_MAX {
            Part::Rows(Batch::insert(rows))
        } else {
            Part::File(write_change(url, rows, context).await?)
        };
        Ok((vec![part], self.notes()?))
    }

    /// Returns the notes that the timeline commits with the rows.
    ///
    /// # Errors
    /// `Internal`.
    pub fn notes(&self) -> Result<Vec<String>> {
        let receipts = Some(&self.receipts).filter(|receipts| !receipts.is_empty());
        receipts.map(|it| LogFile::of_receipts(it.clone()).header()).into_iter().collect()
    }
}

/// Writes the decoded rows of a request that the leader has admitted at a time.
///
/// # Errors
/// `Storage`.
#[boxed]
pub async fn write_request(
    url: &str,
    rows: &RecordBatch,
    time_ms: TimestampMs,
    context: &ConnectorContext,
) -> Result<ChangeFile> {
    write_change(url, with_time(rows, time_ms).map_err(not_combined)?, context).await
}

/// Writes the rows of a commit. The file has the format of a segment, since no one table defines the columns
/// of a log.
async fn write_change(
    url: &str,
    rows: RecordBatch,
    context: &ConnectorContext,
) -> Result<ChangeFile> {
    let (log, name) = (Log::open(url, &context.storage)?, unique_id().simple().to_string());
    let file = ChangeFile {
        url: format!("{url}/{CHANGES}/{name}"),
        rows: rows.num_rows() as u64,
        bytes: size_of_rows(&rows),
        has_retractions: false,
    };
    log.write(&log.change_path(&name), &LogFile::of_rows(0, rows), PutMode::Overwrite).await?;
    Ok(file)
}

/// A change of the files.
#[derive(Clone, Copy)]
enum Edit<'a> {
    Open,
    Store { changes: &'a [Arc<Change>], segment_bytes: u64 },
    MakeRoom { wanted: u64, size_limit: u64, read: u64 },
    Expire { retention: Duration, read: u64 },
}

/// Writes the files of one log. It is safe beside the writer of a former leader, because both write only
/// what the timeline has committed.
#[derive(Debug)]
pub struct StoredLog {
    url: String,
    context: ConnectorContext,
    /// `None` if the stored state is unknown, as after an error.
    files: Option<Files>,
}

impl StoredLog {
    /// Creates the writer without any I/O.
    #[must_use]
    pub fn new(url: &str, context: &ConnectorContext) -> Self {
        Self { url: url.to_owned(), context: context.clone(), files: None }
    }

    /// Marks a log as being on the timeline, after which no [`LogWriter`](super::LogWriter) can commit
    /// to it. Returns the offset after its last stored row. A log without files stays without them.
    ///
    /// # Errors
    /// `Storage`, and `Invalid` if the log cannot be read.
    #[boxed]
    pub async fn take_over(url: &str, context: &ConnectorContext) -> Result<u64> {
        let log = Log::open(url, &context.storage)?;
        for _ in 0..ATTEMPTS_MAX {
            let (mut head, Some(version)) = log.head().await? else { return Ok(0) };
            if !head.put_on_timeline()
                || log.write(&log.head_path(), &head, PutMode::Update(version)).await?.is_some()
            {
                return Ok(head.end());
            }
        }
        Err(contended())
    }

    /// Like [`take_over`](Self::take_over), and creates the head if there is none. It must precede the
    /// first commit to the timeline.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over).
    #[boxed]
    pub async fn open(&mut self) -> Result<u64> {
        Ok(self.apply(Edit::Open).await?.head.end())
    }

    /// Reads the stored keys.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over).
    #[boxed]
    pub async fn keys(&mut self) -> Result<Keys> {
        self.apply(Edit::Open).await?.keys().await
    }

    /// Returns the size of the stored rows, unless the last call has failed.
    #[must_use]
    pub fn bytes(&self) -> Option<u64> {
        self.files.as_ref().map(Files::bytes)
    }

    /// Stores the rows and keys of consecutive changes, except those that are stored already.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over), and `Invalid` if the files lack earlier rows.
    #[boxed]
    pub async fn store(&mut self, changes: &[Arc<Change>], size_limit: u64) -> Result<()> {
        let segment_bytes = (size_limit / FREED_PART).clamp(SEGMENT_BYTES_MIN, SEGMENT_BYTES_MAX);
        self.apply(Edit::Store { changes, segment_bytes }).await.map(drop)
    }

    /// Removes rows before the offset `read`, until `wanted` more bytes fit well within the limit.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over).
    #[boxed]
    pub async fn make_room(&mut self, wanted: u64, size_limit: u64, read: u64) -> Result<()> {
        self.apply(Edit::MakeRoom { wanted, size_limit, read }).await.map(drop)
    }

    /// Returns whether [`expire_rows`](Self::expire_rows) may have something to do.
    #[must_use]
    pub fn has_expired_rows(&self, retention: Duration) -> bool {
        let now_ms = self.context.clock.now_ms();
        self.files.as_ref().is_none_or(|files| files.has_expired_rows(retention, now_ms))
    }

    /// Removes the expired rows before the offset `read`.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over).
    #[boxed]
    pub async fn expire_rows(&mut self, retention: Duration, read: u64) -> Result<()> {
        self.apply(Edit::Expire { retention, read }).await.map(drop)
    }

    /// Deletes the files whose keys have all expired, and returns whether there were any.
    ///
    /// # Errors
    /// As [`take_over`](Self::take_over).
    #[boxed]
    pub async fn expire_keys(&mut self) -> Result<bool> {
        let now_ms = self.context.clock.now_ms();
        let has_expired = self.files.as_mut().is_some_and(|files| files.expire_keys(now_ms));
        self.apply(Edit::Open).await?;
        Ok(has_expired)
    }

    /// Deletes the files of commits that have failed. All older changes must have been stored.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn sweep(&self) -> Result<()> {
        let log = Log::open(&self.url, &self.context.storage)?;
        let before_ms = self.context.clock.now_ms() - ABANDONED_AGE.as_millis() as i64;
        log.delete(log.change_files(before_ms).await?).await
    }

    async fn apply(&mut self, edit: Edit<'_>) -> Result<&Files> {
        for _ in 0..ATTEMPTS_MAX {
            let mut files = match self.files.take() {
                Some(files) => files,
                None => Files::read(Log::open(&self.url, &self.context.storage)?).await?,
            };
            files.is_changed |= files.head.put_on_timeline();
            match edit {
                Edit::Open => {}
                Edit::Store { changes, segment_bytes } => {
                    if !add_changes(&mut files, changes, segment_bytes).await? {
                        continue;
                    }
                }
                Edit::MakeRoom { wanted, size_limit, read } => {
                    files.make_room(wanted, size_limit, read);
                }
                Edit::Expire { retention, read } => {
                    files.expire_rows(retention, self.context.clock.now_ms(), read);
                }
            }
            if let Some(files) = files.commit().await? {
                return Ok(&*self.files.insert(files));
            }
        }
        Err(contended())
    }
}

/// Adds the changes that the files lack. Returns `false` if the file of a change is gone, because
/// another leader has stored it.
async fn add_changes(
    files: &mut Files,
    changes: &[Arc<Change>],
    segment_bytes: u64,
) -> Result<bool> {
    let mut end = files.head.end();
    let mut pending: Vec<RecordBatch> = files.head.rows.iter().cloned().collect();
    let mut pending_bytes: u64 = pending.iter().map(size_of_rows).sum();
    for change in changes {
        let change_end = change.first_row + change.parts.iter().map(Part::rows).sum::<u64>();
        if change_end <= end {
            continue;
        }
        if change.first_row != end {
            return Err(Error::Invalid(format!(
                "/{} ends at offset {end}, but the next rows begin at {}",
                files.log.head_path(),
                change.first_row
            )));
        }
        for part in &change.parts {
            let Some(rows) = files.log.rows_of(part).await? else { return Ok(false) };
            let bytes = size_of_rows(&rows);
            let is_full =
                pending_bytes >= SEGMENT_BYTES_MIN && pending_bytes + bytes > segment_bytes;
            if is_full || pending.first().is_some_and(|first| !have_same_columns(first, &rows)) {
                files.head.rows = combined(&std::mem::take(&mut pending))?;
                files.seal_rows().await?;
                pending_bytes = 0;
            }
            pending_bytes += bytes;
            pending.push(rows);
        }
        for note in &change.notes {
            files.head.receipts.extend(LogFile::of_header(note)?.receipts);
        }
        (end, files.is_changed) = (change_end, true);
    }
    files.head.rows = combined(&pending)?;
    if files.is_changed {
        if files.is_head_full() {
            files.seal_rows().await?;
        }
        files.seal_keys().await?;
    }
    Ok(true)
}
