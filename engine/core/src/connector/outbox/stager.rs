//! Stages the records of one writer.

use std::time::Duration;

use rainstorm_macros::boxed;
use tokio_util::task::AbortOnDropHandle;

use super::chunk;
use super::definition::Outbox;
use super::staged::Staged;
use super::staging::Staging;
use crate::connector::Committable;
use crate::time::ClockRef;
use crate::{Epoch, Error, Result};

/// A chunk is closed once its records reach this size.
const CHUNK_BYTES: usize = 4 << 20;
/// How often a writer that has reached its bound checks whether it may continue.
const RECHECK_INTERVAL: Duration = Duration::from_millis(200);

/// Stores the encoded records of one writer in chunks. It holds one open chunk and one that is
/// being stored.
#[derive(Debug)]
pub struct Stager {
    staging: Staging,
    clock: ClockRef,
    /// The chunks since the last barrier.
    staged: Staged,
    staged_bytes: u64,
    staged_bytes_max: u64,
    records: Vec<u8>,
    upload: Option<AbortOnDropHandle<Result<()>>>,
}

impl Stager {
    /// Creates the stager of a writer, from the arguments of
    /// [`Sink::writer`](crate::connector::Sink::writer).
    ///
    /// # Errors
    /// `Invalid` if the job has no checkpoint store.
    pub fn new(outbox: &Outbox, subtask: usize, attempt: &str) -> Result<Self> {
        let mut numbers = attempt.rsplit('-').skip(1).map(str::parse);
        let (Some(Ok(number)), Some(Ok(generation))) = (numbers.next(), numbers.next()) else {
            return Err(Error::Internal(format!("malformed name of an attempt: {attempt}")));
        };
        let (stamp, ledger) = ([generation, number, 0], outbox.target.ledger_name());
        Ok(Self {
            staging: Staging::of(outbox)?,
            clock: ClockRef::clone(&outbox.context.clock),
            staged: Staged { stamp, writer: subtask, chunks: 0, ledger },
            staged_bytes: 0,
            staged_bytes_max: outbox.staged_bytes_max,
            records: Vec::new(),
            upload: None,
        })
    }

    /// Stages whole records. It waits if the writer has reached its bound while an earlier
    /// checkpoint is still being published.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn write(&mut self, records: &[u8]) -> Result<()> {
        if self.records.len() + records.len() > CHUNK_BYTES {
            self.close_chunk().await?;
            while self.staged_bytes >= self.staged_bytes_max && self.staging.is_delayed().await? {
                self.clock.sleep(RECHECK_INTERVAL).await;
            }
        }
        self.records.extend_from_slice(records);
        Ok(())
    }

    /// Makes the records since the last barrier durable, and returns their committable.
    ///
    /// # Errors
    /// `Storage`.
    #[boxed]
    pub async fn prepare(&mut self, epoch: Epoch) -> Result<Vec<Committable>> {
        self.close_chunk().await?;
        self.await_upload().await?;
        let committable = (self.staged.chunks > 0).then(|| self.staged.encode());
        (self.staged.stamp[2], self.staged.chunks, self.staged_bytes) = (epoch.0, 0, 0);
        Ok(committable.into_iter().collect())
    }

    /// Returns the estimated memory use in bytes.
    #[must_use]
    pub fn memory_bytes(&self) -> usize {
        self.records.capacity()
    }

    async fn close_chunk(&mut self) -> Result<()> {
        if self.records.is_empty() {
            return Ok(());
        }
        let file = chunk::encode(&self.records);
        self.records.clear();
        self.await_upload().await?;
        let (staging, name) = (self.staging.clone(), self.staged.file_name(self.staged.chunks));
        self.staged.chunks += 1;
        self.staged_bytes += file.len() as u64;
        let upload = rainstorm_base::spawn(async move { staging.write(&name, file.into()).await });
        self.upload = Some(AbortOnDropHandle::new(upload));
        Ok(())
    }

    async fn await_upload(&mut self) -> Result<()> {
        let Some(upload) = self.upload.take() else { return Ok(()) };
        upload.await.map_err(|error| Error::Internal(format!("store a chunk: {error}")))?
    }
}
