//! Publishes the chunks of one lane in transactions.

use std::collections::BTreeMap;
use std::time::Duration;

use futures::StreamExt as _;
use rainstorm_macros::boxed;

use super::chunk;
use super::definition::Outbox;
use super::ledger::{self, Checkpoint, Progress};
use super::staged::Staged;
use super::staging::Staging;
use super::target::{Lane, Session, Visibility};
use crate::connector::Committable;
use crate::{Error, ErrorKind, Generation, JobId, Result};

/// A transaction is committed once its records reach this size.
const TRANSACTION_BYTES: usize = 64 << 20;
/// A transaction is also committed after this time, far below any timeout of the target.
const TRANSACTION_TIME: Duration = Duration::from_secs(2);
/// How many chunks are read at a time.
const READ_AHEAD: usize = 2;

/// The output of one writer for one committed checkpoint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Publication {
    /// The job, by the name that no other job ever has.
    pub run: JobId,
    /// The generation that asks for the publication.
    pub generation: Generation,
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The subtask that staged the output.
    pub writer: usize,
    /// The writer's committables.
    pub committables: Vec<Committable>,
}

impl Publication {
    /// Groups the committables of a sink by writer.
    ///
    /// # Errors
    /// `Restore` if a committable is malformed or of a newer format.
    pub fn by_writer(committables: &[Committable]) -> Result<BTreeMap<usize, Vec<Committable>>> {
        let mut writers = BTreeMap::<_, Vec<_>>::new();
        for committable in committables {
            let writer = Staged::decode(committable)?.writer;
            writers.entry(writer).or_default().push(committable.clone());
        }
        Ok(writers)
    }
}

/// A session, and the lane's progress. If the progress is outdated, the session has been fenced.
struct Recovered {
    session: Box<dyn Session>,
    /// The key of the progress in the ledger.
    key: String,
    progress: Option<Progress>,
}

/// Publishes for one run, generation and writer. It keeps its session between calls.
pub struct Publisher {
    outbox: Outbox,
    recovered: Option<Recovered>,
}

impl Publisher {
    /// Creates a publisher that has not connected yet.
    #[must_use]
    pub fn new(outbox: Outbox) -> Self {
        Self { outbox, recovered: None }
    }

    /// Publishes the next transaction, and returns whether the publication is complete. Any number
    /// of publishers may be asked for the same publication. Cancel safe.
    ///
    /// # Errors
    /// Of the kind `Retry` if the target or the store is unavailable, or if the session was fenced
    /// or timed out. The caller decides whether the job still wants the publication. Any other
    /// error lasts until the user removes its cause.
    #[boxed]
    pub async fn advance(&mut self, publication: &Publication) -> Result<bool> {
        let was_open = self.recovered.is_some();
        let mut recovered = match self.recovered.take() {
            Some(recovered) => recovered,
            None => recover(&self.outbox, publication).await?,
        };
        match transact(&self.outbox, &mut recovered, publication).await {
            Ok(is_complete) => {
                self.recovered = Some(recovered);
                Ok(is_complete)
            }
            // The credentials or the limits that the session was opened with may be outdated.
            Err(error) if was_open && error.kind() != ErrorKind::Retry => {
                Err(Error::External { message: error.to_string(), is_transient: true })
            }
            Err(error) => Err(error),
        }
    }
}

/// Fences a lane and reads its progress.
async fn recover(outbox: &Outbox, publication: &Publication) -> Result<Recovered> {
    let (run, lane) = (&publication.run, Lane { sink: outbox.sink, writer: publication.writer });
    let session = outbox.target.fence(lane).await?;
    let entries = outbox.target.read(Visibility::Committed).await?;
    // A newer generation may have returned to a checkpoint before this one.
    if let Some(newest) = ledger::read_generation(&entries, run)?
        && newest > publication.generation
    {
        let reason = format!("the job was taken over: its generation is now {newest}");
        return Err(outbox.refusal(reason));
    }
    let progress = Progress::read(&entries, run, lane)?;
    Ok(Recovered { session, key: Progress::key(run, lane), progress })
}

/// Runs one transaction, and returns whether the publication is complete.
async fn transact(
    outbox: &Outbox,
    recovered: &mut Recovered,
    publication: &Publication,
) -> Result<bool> {
    let staging = Staging::of(outbox)?;
    let (position, missing) =
        missing_chunks(outbox, &staging, recovered.progress, publication).await?;
    let count = missing.len();
    if count == 0 {
        return Ok(true);
    }
    let sent = send(outbox, &staging, &mut *recovered.session, missing).await?;
    let (checkpoint, position) = (publication.checkpoint, position + sent as u64);
    let progress = Progress { checkpoint, position };
    recovered.session.commit(&recovered.key, &progress.encode()).await?;
    recovered.progress = Some(progress);
    Ok(sent == count)
}

/// Returns the number of chunks that are published, and the names of the others.
async fn missing_chunks(
    outbox: &Outbox,
    staging: &Staging,
    progress: Option<Progress>,
    publication: &Publication,
) -> Result<(u64, Vec<String>)> {
    let (checkpoint, staged) =
        (publication.checkpoint, Staged::decode_all(&publication.committables)?);
    let Some(first) = staged.first() else { return Ok((0, Vec::new())) };
    let ledger = outbox.target.ledger_name();
    // Chunks are deleted only after their publication. So a job that was stopped cleanly resumes
    // even if its ledger has been replaced.
    let is_unknown = progress.is_none() || first.ledger != ledger;
    let is_restored = checkpoint.generation < publication.generation;
    if is_restored && is_unknown && !staging.exists(&first.file_name(0)).await? {
        return Ok((0, Vec::new()));
    }
    if first.ledger != ledger {
        return Err(outbox.refusal(format_args!(
            "checkpoint {} is not completely published, and its progress is under {}. Restore the \
             job with those options first, and change them afterwards",
            checkpoint.epoch, first.ledger
        )));
    }
    let position = match progress {
        Some(progress) if progress.checkpoint > checkpoint => {
            return Err(outbox.refusal(format_args!(
                "another master or a copy of the job has published checkpoint {}, which is newer \
                 than checkpoint {}",
                progress.checkpoint.epoch, checkpoint.epoch
            )));
        }
        Some(progress) if progress.checkpoint == checkpoint => progress.position,
        _ => 0,
    };
    let names = staged.iter().flat_map(|it| (0..it.chunks).map(|chunk| it.file_name(chunk)));
    Ok((position, names.skip(position as usize).collect()))
}

/// Sends chunks until the transaction is full, and returns their number.
async fn send(
    outbox: &Outbox,
    staging: &Staging,
    session: &mut dyn Session,
    names: Vec<String>,
) -> Result<usize> {
    let clock = &outbox.context.clock;
    let deadline = clock.instant() + TRANSACTION_TIME;
    let read = |name: String| async move { (staging.read(&name).await, name) };
    let mut files = futures::stream::iter(names).map(read).buffered(READ_AHEAD).boxed();
    let (mut records, mut sent, mut bytes) = (Vec::new(), 0, 0);
    while let Some((file, name)) = files.next().await {
        let failed = |reason| Error::Restore {
            what: format!("the staged rows in {}", staging.path(&name)),
            reason,
        };
        let file = file?.ok_or_else(|| failed("the file is missing".to_owned()))?;
        chunk::decode(&file, &mut records).map_err(failed)?;
        session.send(&records).await?;
        (sent, bytes) = (sent + 1, bytes + records.len());
        if bytes >= TRANSACTION_BYTES || clock.instant() >= deadline {
            break;
        }
    }
    Ok(sent)
}
