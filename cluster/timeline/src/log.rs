//! Stores the records of the timeline, and a summary that replaces the older ones.
//!
//! ```text
//! catalog/_timeline/summary
//! catalog/_timeline/records/00000000000000000123
//! ```
//!
//! A record is created once, under the next number. A leader's first record is a *fence*: it takes the
//! number that the leader before would write next, and it is not deleted with the other records.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt as _, PutMode, UpdateVersion};
use rainstorm_base::backoff::Backoff;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_core::time::ClockRef;
use rainstorm_core::{Error, Result};
use rainstorm_sdfs::{FsError, FsErrorKind, using_reserve};

use crate::encoding::{self, Document, decode_object, encode};
use crate::state::record::{Record, VERSION_4};
use crate::state::summary::Summary;

const DIRECTORY: &str = "catalog/_timeline";
/// How many records are read at once.
const READS_AT_ONCE: usize = 64;
/// How often a new leader reads the log again because another leader has changed it.
const OPENINGS_MAX: usize = 20;
/// The shortest and the longest pause before a write is repeated.
const RETRY: (Duration, Duration) = (Duration::from_millis(20), Duration::from_secs(1));

/// Why a record was not stored.
#[derive(Debug)]
pub(crate) enum Refusal {
    /// Another leader has taken its number.
    Fenced,
    /// The disks are full. The next record can have its number.
    Full(Error),
}

/// The files of the timeline. Cheap to clone.
#[derive(Debug, Clone)]
pub(crate) struct Log {
    store: Arc<dyn ObjectStore>,
    clock: ClockRef,
}

impl Log {
    pub(crate) fn new(store: &Arc<dyn ObjectStore>, clock: &ClockRef) -> Self {
        Self { store: Arc::clone(store), clock: Arc::clone(clock) }
    }

    /// Reads the log and fences the earlier leaders. Returns the summary that includes the fence, and
    /// the number of records that the stored summary lacks.
    pub(crate) async fn open(&self, term: u64) -> Result<(Summary, u64)> {
        for _ in 0..OPENINGS_MAX {
            let stored = self.summary().await?.map(|(summary, _)| summary);
            let mut summary = stored.unwrap_or_default();
            let first = summary.next_record;
            let is_complete = self.replay(&mut summary).await?;
            if is_complete {
                self.fence(&mut summary, term).await?;
            }
            // If another leader has stored a summary meanwhile, a record may have been missing only
            // because it was deleted, or a third leader's fence may have taken its place.
            let latest = self.summary().await?.map_or(0, |(summary, _)| summary.next_record);
            if latest > first {
                continue;
            }
            let next = summary.next_record;
            if !is_complete {
                return Err(unreadable(format!("record {next} is missing; restore a backup")));
            }
            return Ok((summary, next - first));
        }
        Err(superseded())
    }

    /// Reads the log without fencing its leader.
    pub(crate) async fn peek(&self) -> Result<Summary> {
        let mut summary = self.summary().await?.map_or_default(|(summary, _)| summary);
        self.replay(&mut summary).await.map(|_| summary)
    }

    /// Applies the records that follow a summary. Returns `false` if it stops at a missing one.
    async fn replay(&self, summary: &mut Summary) -> Result<bool> {
        let end = self.numbers().await?.last().map_or(0, |last| last.saturating_add(1));
        let numbers = futures::stream::iter(summary.next_record..end);
        let mut records = numbers.map(|number| self.record(number)).buffered(READS_AT_ONCE);
        while let Some(Some(record)) = records.try_next().await? {
            summary.apply(record);
        }
        Ok(summary.next_record >= end)
    }

    /// Appends a fence after any records that the former leader still writes.
    async fn fence(&self, summary: &mut Summary, term: u64) -> Result<()> {
        loop {
            if summary.term > term {
                return Err(superseded());
            }
            let at = Timestamp::from_ms(self.clock.now_ms()).max(Timestamp(summary.at.0 + 1));
            let number = summary.next_record;
            let fence =
                Record { version: VERSION_4, term, at, is_fence: true, ..Record::default() };
            let body = encode(&fence)?;
            // Reads need the timeline too, and so does the DROP that frees space.
            match using_reserve(self.create(number, body)).await {
                Ok(()) => {
                    summary.apply(fence);
                    return Ok(());
                }
                Err(object_store::Error::AlreadyExists { .. }) => {
                    self.record(number).await?.into_iter().for_each(|it| summary.apply(it));
                }
                Err(error) => return Err(Error::storage("open the timeline", error)),
            }
        }
    }

    /// Stores a record. It retries until the outcome is known.
    pub(crate) async fn append(&self, number: u64, body: Bytes) -> Result<(), Refusal> {
        let (mut backoff, mut is_in_doubt) = (Backoff::new(RETRY.0, RETRY.1), false);
        loop {
            let create = self.create(number, body.clone());
            // Until a record in doubt is stored, no other can be, not even one that frees space.
            let created = if is_in_doubt { using_reserve(create).await } else { create.await };
            let Err(error) = created else { return Ok(()) };
            let is_refused = is_unavailable(&error) && !is_in_doubt;
            // The loss of a quorum is reported as full disks are, but its outcome is not known.
            if is_refused || matches!(error, object_store::Error::AlreadyExists { .. }) {
                match self.read(&record_path(number)).await {
                    Ok(Some((found, _))) if found == body => return Ok(()),
                    Ok(Some(_)) => return Err(Refusal::Fenced),
                    Ok(None) if is_refused => {
                        return Err(Refusal::Full(Error::storage("store the changes", error)));
                    }
                    // A later leader has replaced the record by a summary, or the store is down.
                    Ok(None) | Err(_) => {}
                }
            }
            let error = Error::storage("write the timeline", error);
            if !std::mem::replace(&mut is_in_doubt, true) {
                tracing::warn!(%error, cause = error.causes().join(": "), "writes are delayed");
            }
            self.clock.sleep(backoff.next_delay()).await;
        }
    }

    /// Returns whether a later leader has opened the timeline, given the number of the next record.
    pub(crate) async fn is_fenced(&self, next_record: u64, term: u64) -> Result<bool> {
        Ok(self.record(next_record).await?.is_some_and(|record| record.term != term))
    }

    /// Stores a summary unless a later one exists, and deletes the records that it replaces. Returns
    /// its size.
    pub(crate) async fn summarize(&self, summary: &Summary, body: Bytes) -> Result<usize> {
        let (path, size) = (summary_path(), body.len());
        let mode = match self.read(&path).await? {
            None => PutMode::Create,
            Some((stored, _))
                if decode_object::<Extent>(&stored).map_err(unreadable)?.next_record
                    >= summary.next_record =>
            {
                return Ok(size);
            }
            Some((_, version)) => PutMode::Update(version),
        };
        let put = self.store.put_opts(&path, body.into(), mode.into()).await;
        put.map_err(failed("write the summary of the timeline"))?;
        let mut old = self.numbers().await?;
        old.retain(|number| *number < summary.next_record && !summary.fences.contains(number));
        let paths = futures::stream::iter(old).map(|number| Ok(record_path(number))).boxed();
        let deleted = self.store.delete_stream(paths).try_collect::<Vec<_>>().await;
        deleted.map(|_| size).map_err(failed("delete old records of the timeline"))
    }

    async fn create(&self, number: u64, body: Bytes) -> object_store::Result<()> {
        let put =
            self.store.put_opts(&record_path(number), body.into(), PutMode::Create.into()).await;
        put.map(drop)
    }

    /// Lists the numbers of the records, in order.
    async fn numbers(&self) -> Result<Vec<u64>> {
        let listed = self.store.list(Some(&Path::from(DIRECTORY).join("records")));
        let files: Vec<_> = listed.try_collect().await.map_err(failed("list the timeline"))?;
        let mut numbers: Vec<u64> =
            files.iter().filter_map(|file| file.location.filename()?.parse().ok()).collect();
        numbers.sort_unstable();
        Ok(numbers)
    }

    async fn record(&self, number: u64) -> Result<Option<Record>> {
        self.read(&record_path(number)).await?.map(|(body, _)| decode(&body)).transpose()
    }

    async fn summary(&self) -> Result<Option<(Summary, UpdateVersion)>> {
        let found = self.read(&summary_path()).await?;
        found.map(|(body, version)| Ok((decode(&body)?, version))).transpose()
    }

    async fn read(&self, path: &Path) -> Result<Option<(Bytes, UpdateVersion)>> {
        let found = match self.store.get(path).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            found => found.map_err(failed("read the timeline"))?,
        };
        let version =
            UpdateVersion { e_tag: found.meta.e_tag.clone(), version: found.meta.version.clone() };
        Ok(Some((found.bytes().await.map_err(failed("read the timeline"))?, version)))
    }
}

/// The part of a summary that says which records it has.
#[derive(serde::Deserialize)]
struct Extent {
    next_record: u64,
}

fn decode<T: Document>(body: &[u8]) -> Result<T> {
    encoding::decode(body).map_err(unreadable)
}

fn unreadable(reason: impl std::fmt::Display) -> Error {
    Error::unreadable(format!("the timeline (sdfs:///{DIRECTORY})"), reason)
}

fn record_path(number: u64) -> Path {
    Path::from(format!("{DIRECTORY}/records/{number:020}"))
}

fn summary_path() -> Path {
    Path::from(DIRECTORY).join("summary")
}

fn failed(context: &'static str) -> impl Fn(object_store::Error) -> Error {
    move |error| Error::storage(context, error)
}

/// Returns the error of a master that no longer leads.
pub(crate) fn superseded() -> Error {
    let message = "the master is no longer the leader".to_owned();
    Error::External { message, is_transient: true }
}

/// Returns whether SDFS has refused a write for lack of space or of nodes.
fn is_unavailable(error: &object_store::Error) -> bool {
    let object_store::Error::Generic { source, .. } = error else { return false };
    source.downcast_ref::<FsError>().is_some_and(|error| error.kind() == FsErrorKind::Unavailable)
}
