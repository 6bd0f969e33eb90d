//! How rows come in and go out.
//!
//! A connector is found by its name in `'connector' = '…'`. A source lists its splits, which the
//! master does once per job, and opens a reader per split; readers know their position, which
//! goes into checkpoints. A sink writes in two phases: writers prepare, one committer publishes
//! what the job's head names.

pub mod blackhole;
pub mod datagen;
pub mod filesystem;
pub mod nexmark;
mod options;
mod position_version;
pub mod print;
mod random;
mod registry;
mod row_numbers;
pub mod system;
pub mod values;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;

pub use options::{OptionError, OptionSubject};
pub use registry::{
    ConnectorInfo, awaits_watermark, describe, enforces, is_read_once, names, overlap, sink,
    source, validate,
};

pub use self::is_read_once as comes_once;
use crate::batch::Batch;
use crate::storage::Storage;
use crate::time::{ClockRef, Instant, TimestampMs, Watermark};
use crate::{Epoch, Generation, JobId, Result};

/// A part of a source that is read on its own: a file, a range of sequence numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// Names the split, stable over the life of a job.
    pub id: String,
    /// Where reading begins, in the connector's own JSON. A reader's position has the same form.
    pub position: String,
}

/// What connectors are given to work with.
#[derive(Debug, Clone)]
pub struct ConnectorContext {
    /// Where files are.
    pub storage: Storage,
    /// The time.
    pub clock: ClockRef,
}

/// A table that can be read.
#[async_trait]
pub trait Source: Debug + Send + Sync {
    /// Tells whether the source ends.
    fn bounded(&self) -> bool;

    /// Lists the splits, at best at least `parallelism` of them.
    ///
    /// # Errors
    /// `Storage` or `Invalid` where there is nothing to read.
    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>>;

    /// Cuts a split that has not been read into at most so many, for subtasks that share no process. It stays
    /// whole where that would take reading it.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    async fn cut(&self, split: Split, _parts: usize) -> Result<Vec<Split>> {
        Ok(vec![split])
    }

    /// Tells whether a read that is not answered means that there are no rows for now: those of a pipe are
    /// still to be made, those of a file are not.
    fn waits(&self) -> bool {
        false
    }

    /// Returns the name that users know the split with this id by, such as a file's path.
    fn split_name(&self, id: &str) -> String {
        id.to_owned()
    }

    /// Opens a split at its position.
    ///
    /// # Errors
    /// `Storage` where it cannot be read.
    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>>;

    /// Returns the source as one whose splits several readers can share, where they can.
    fn divisible(self: Arc<Self>) -> Option<Arc<dyn Divisible>> {
        None
    }
}

/// A source whose splits are cut into pieces that are read side by side.
#[async_trait]
pub trait Divisible: Debug + Send + Sync {
    /// Begins to cut a split at its position.
    ///
    /// # Errors
    /// As [`Source::open`].
    async fn pieces(&self, split: &Split, size: PieceSize) -> Result<Box<dyn Pieces>>;

    /// Takes from `splits` those that stand for what is still to come, and looks out for it.
    /// Returns `None` where nothing does.
    ///
    /// # Errors
    /// `Restore` where they cannot be read.
    fn watch(&self, splits: &mut Vec<SplitState>) -> Result<Option<Arc<dyn Watch>>>;
}

/// Looks out for splits that are added to a source which has no end.
#[async_trait]
pub trait Watch: Debug + Send + Sync {
    /// Waits until it is time to look again, and returns the splits that it does not know, in the
    /// order in which they are to be read. Nobody else is looking at the same time.
    ///
    /// # Errors
    /// `Storage` where the source cannot be looked at, `Invalid` where something known has changed.
    async fn look(&self) -> Result<Vec<Split>>;

    /// Knows these splits from now on.
    fn add(&self, found: &[Split]);

    /// Tells whether the splits grow that it finds. Then it knows how far they have been cut into
    /// pieces, and finds the same split again where there is more.
    fn follows(&self) -> bool;

    /// Learns how far such a split has been cut, and whether there is another piece for now.
    fn cut(&self, id: &str, position: &str, has_more: bool);

    /// Names the sequence that a split belongs to, such as a log with its rotated files. If the
    /// order of rows is visible, one subtask reads all splits of a sequence.
    fn sequence(&self, split: &Split) -> String {
        split.id.clone()
    }

    /// Returns the splits that stand for what it does not know.
    fn splits(&self) -> Vec<Split>;
}

/// How large pieces are.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PieceSize {
    /// How many readers share the split.
    pub readers: usize,
    /// What a piece should take of memory, in bytes: towards the end less and less, so that no
    /// reader waits long for another.
    pub bytes: RangeInclusive<usize>,
}

impl PieceSize {
    /// What a piece takes of memory, in bytes: enough to make reading it pay, little enough to begin
    /// and end together.
    pub(crate) const BYTES: RangeInclusive<usize> = 256 << 10..=4 << 20;
}

/// Cuts a split into pieces, one after the other.
#[async_trait]
pub trait Pieces: Send {
    /// Returns the next piece: a split of its own, which ends where the next one begins, and its
    /// reader. There is at least one; after the last it is not called any more. Dropping the future
    /// loses nothing.
    ///
    /// # Errors
    /// As [`SplitReader::read`].
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)>;

    /// Tells whether there is another piece.
    fn has_more(&self) -> bool;

    /// Returns the position after the pieces that were returned.
    fn position(&self) -> String;
}

/// What a reader has to say.
#[derive(Debug)]
pub enum Read {
    /// Rows, at best about 8192.
    Rows(RecordBatch),
    /// Nothing before this time (a paced source).
    NotBefore(Instant),
    /// The split has ended.
    End,
}

/// Reads one split.
#[async_trait]
pub trait SplitReader: Send {
    /// Returns the next rows. Dropping the future before it is done loses nothing.
    ///
    /// # Errors
    /// `MalformedRow`, `Storage` or `Io`.
    async fn read(&mut self) -> Result<Read>;

    /// Returns the position after the rows that were returned, in the form of
    /// [`Split::position`].
    fn position(&self) -> String;

    /// Returns the watermark after the rows that were returned, where the reader knows it better than they do.
    fn watermark(&self) -> Option<TimestampMs> {
        None
    }

    /// Returns the number of malformed rows that were skipped since the split was opened.
    fn skipped_rows(&self) -> u64;

    /// Returns an estimate of the bytes that it holds between two reads.
    fn memory_bytes(&self) -> usize;
}

/// Something that a sink's writer has made ready and that its committer publishes, in the
/// connector's own JSON. It goes into the checkpoint's manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committable(pub String);

/// Which commit of which job: the same for every repetition of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitId {
    /// The job, by a name that no other one has or ever had.
    pub job: JobId,
    /// The job's generation when the checkpoint was taken.
    pub generation: Generation,
    /// The checkpoint.
    pub epoch: Epoch,
    /// Whether the job has finished with it.
    pub last: bool,
    /// The earlier generations whose work it goes on from, each with the checkpoint from which the
    /// next one started: what they made ready up to there belongs to this job's output.
    pub ancestors: Vec<(Generation, Epoch)>,
}

impl CommitId {
    /// Tells whether what a generation made ready for a checkpoint is part of what the job has
    /// made when it is at this one. What generations made that were given up is not, nor what was
    /// made after a checkpoint that a later generation went back to.
    #[must_use]
    pub fn includes(&self, generation: Generation, epoch: Epoch) -> bool {
        let own = (self.generation, self.epoch);
        let mut all = self.ancestors.iter().chain([&own]);
        all.any(|(ancestor, until)| *ancestor == generation && epoch <= *until)
    }
}

/// What a table consists of at one moment, in the connector's own terms. For files, their names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableSnapshot(pub Vec<String>);

/// A table that can be written.
#[async_trait]
pub trait Sink: Debug + Send + Sync {
    /// Checks, without changing anything, that a new job may write the table. Returns the table's
    /// present content if the job is going to replace it.
    ///
    /// # Errors
    /// `Invalid` if the job must not start, `Storage`.
    async fn snapshot(&self) -> Result<Option<TableSnapshot>> {
        Ok(None)
    }

    /// Records the snapshot that a job replaces, before a generation runs from the beginning. The
    /// snapshot was taken before the job's sources listed their splits. It `is_exact` if the table
    /// was still the same afterwards.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn start(
        &self,
        _job: &JobId,
        _generation: Generation,
        _snapshot: TableSnapshot,
        _is_exact: bool,
    ) -> Result<()> {
        Ok(())
    }

    /// Returns what the user should be told about the commits since the last call.
    async fn take_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Makes the writer of a subtask. `attempt` is unique among all writers of the job, now and
    /// after every restart, and goes into the names of what is staged: the job's id, generation,
    /// attempt and stage, joined by `-`, so that committers know what dead attempts of a job left.
    ///
    /// # Errors
    /// `Storage` or `Invalid`.
    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>>;

    /// Publishes what the writers of all subtasks made ready for one checkpoint: all or nothing,
    /// and once, however often it is called with the same id.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()>;

    /// Takes back what earlier generations of the job published after `id.epoch`: generation
    /// `id.generation` goes on from that checkpoint. What they publish only later, because they
    /// are slow, does not count either. Never called after a commit of INSERT OVERWRITE that was
    /// the last. Sinks for people to watch take nothing back.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn roll_back(&self, id: &CommitId) -> Result<()>;
}

/// Writes the rows of one subtask.
#[async_trait]
pub trait SinkWriter: Send {
    /// Learns how many bytes it should hold at most, where it has a choice.
    fn limit_memory(&mut self, _bytes: usize) {}

    /// Takes rows.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn write(&mut self, batch: Batch) -> Result<()>;

    /// Makes durable what was written since the last call, without publishing it. Called at a
    /// barrier and at the end. `watermark` is that of the rows that were written, `None` while the
    /// input is idle: time does not wait for it.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn prepare(
        &mut self,
        epoch: Epoch,
        watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>>;

    /// Returns an estimate of the bytes that it holds.
    fn memory_bytes(&self) -> usize;

    /// Shows what can be shown at once, for sinks that people watch. Called when the input has
    /// run dry.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn flush(&mut self) -> Result<()>;
}

/// Which changes a sink takes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SinkMode {
    /// Insertions only.
    Insert,
    /// Insertions, updates and deletions by PRIMARY KEY.
    Upsert,
    /// Full changelogs.
    Changelog,
}

/// A table as a connector sees it, to make a [`Source`] or [`Sink`] of.
#[derive(Debug, Clone)]
pub struct TableOptions {
    /// The table's name.
    pub table: String,
    /// The WITH options without `connector`.
    pub options: BTreeMap<String, String>,
    /// The physical columns that the table declares.
    pub table_schema: SchemaRef,
    /// PARTITIONED BY columns, as indices.
    pub partition_by: Vec<usize>,
    /// PRIMARY KEY columns, as indices.
    pub primary_key: Vec<usize>,
}

/// A shared [`Source`].
pub type SourceRef = Arc<dyn Source>;
/// A shared [`Sink`].
pub type SinkRef = Arc<dyn Sink>;

/// How far a split has been read: what a source's checkpoint consists of.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitState {
    /// The split, at the position after the last emitted row.
    pub split: Split,
    /// The split's watermark, in milliseconds.
    pub watermark: TimestampMs,
    /// Whether it has ended.
    pub finished: bool,
}
