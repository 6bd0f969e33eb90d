//! Connectors: the sources that read tables and the sinks that write them.
//!
//! # Declaring a connector
//!
//! Implement [`Connector`]. It declares the options and metadata columns, validates a table, and
//! creates its source and sink. [`register`] it before a job uses it. In `rainstorm-builtin`,
//! `values` is a small example of a source, and `blackhole` of a sink.
//!
//! The registry checks the keys of a table's options, and accepts [`SOURCE_OPTIONS`] and
//! [`SINK_OPTIONS`] for every connector. [`TableLayout`] finds the metadata columns in a schema.
//!
//! # Writing a source
//!
//! Implement [`Source`] and [`SplitReader`]. The master calls [`Source::splits`] when a job starts
//! and assigns the splits to subtasks. A subtask calls [`Source::open`] for each of its splits and
//! polls the reader. Every checkpoint stores [`SplitReader::position`], and after a restart the
//! split is opened at that position, possibly on another worker. For exactly-once results, a reader
//! must return the same rows from the same position.
//!
//! [`Divisible`] and [`Watch`] are optional. They let several subtasks share one split, and let an
//! unbounded source discover new splits.
//!
//! If splits never end and one reader must wait for many of them, implement [`SplitEnumerator`] and
//! [`SourceReader`] instead, and pass the enumerator to [`enumerated()`]. Either kind of reader
//! reports retractions and malformed input in [`RowDetails`].
//!
//! # Writing a sink
//!
//! Implement [`Sink`] and [`SinkWriter`], which form a two-phase commit:
//!
//! 1. Each subtask passes its rows to [`SinkWriter::write`].
//! 2. At a checkpoint barrier, [`SinkWriter::prepare`] makes them durable but not visible, and
//!    returns [`Committable`]s, which are stored in the checkpoint.
//! 3. Once the checkpoint is complete, one committer calls [`Sink::commit`] with the committables
//!    of all subtasks. The call can be repeated after a failure, so it must be idempotent.
//! 4. If the job is restored from an older checkpoint, [`Sink::roll_back`] undoes later commits.

#[doc(hidden)]
pub mod capability;
#[doc(hidden)]
pub mod cutting;
mod definition;
mod details;
mod divisible;
mod enumerated;
mod error_policy;
#[doc(hidden)]
pub mod files;
#[doc(hidden)]
pub mod indexed;
#[doc(hidden)]
pub mod inference;
mod layout;
mod lease;
pub mod lookup;
pub mod maintenance;
#[doc(hidden)]
pub mod options;
pub mod outbox;
mod positions;
mod registry;
#[doc(hidden)]
pub mod share;
mod shared;
mod split_reader;
#[doc(hidden)]
pub mod stored_columns;
#[doc(hidden)]
pub mod timeline;
#[doc(hidden)]
pub mod upstream;
#[doc(hidden)]
pub mod view_errors;

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use async_trait::async_trait;

pub use definition::{Capabilities, Connector, FormatSlot, SourceMode};
pub use details::{
    DEAD_LETTER_TABLE, ON_ERROR, Origin, Origins, RejectedRow, RowDetails, SINK_DEAD_LETTER_TABLE,
};
pub use divisible::{Divisible, PieceSize, Pieces, Watch};
pub use enumerated::{Fetch, SourceReader, SplitEnumerator, enumerated};
pub use error_policy::ErrorPolicy;
pub use layout::TableLayout;
#[doc(hidden)]
pub use lease::HeldLease;
pub use lease::{Lease, LeaseStore};
#[doc(hidden)]
pub use options::WatermarkOptions;
pub use options::{
    ALIGNMENT_GROUP, ALIGNMENT_MAX_DRIFT, ALIGNMENT_UPDATE_INTERVAL, CHANGELOG_COLUMN,
    CHANGELOG_MODE, DIALECT, EMIT_STRATEGY, IDLE_TIMEOUT, ORDER_COLUMNS, SCAN_PARALLELISM,
    SINK_OPTIONS, SINK_PARALLELISM, SOURCE_OPTIONS, dialect_of, parallelism_of,
};
pub use positions::{JobPositions, PositionStore};
#[doc(hidden)]
pub use registry::BuiltInConnectors;
pub use registry::{
    AcceptedOption, ConnectorInfo, accepted_options, awaits_watermark, capabilities, connectors,
    data_identity, describe, enforces, is_read_once, lookup_source, named, names, overlap,
    reads_same_rows, register, sink, source, supplies_positions, validate,
};
pub use shared::{LOOKUPS_READY, RowAction, SharedTable};
pub use split_reader::{Read, SplitReader};

use self::maintenance::{BackgroundMaintenance, Maintenance, Outcome};
use crate::batch::Batch;
use crate::format::notes::InputNotes;
pub use crate::graph::CONTROL_COLUMNS;
#[doc(hidden)]
pub use crate::graph::request::keys::{
    AS_UPSERTS, IS_TEMPORARY, LAST_REMOVAL, NULLABLE_KEY, POSITIONS, PRIMARY_KEY,
};
pub use crate::option::{OptionError, OptionSubject};
use crate::storage::Storage;
use crate::time::{ClockRef, TimestampMs, Watermark};
use crate::{Epoch, Error, Generation, JobId, Result};

/// A part of a source that is read independently, such as a file or a range of row numbers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Split {
    /// Identifies the split. It does not change during the life of a job.
    pub id: String,
    /// Where reading starts, in the connector's own encoding (usually JSON). Checkpoints store it,
    /// so later releases must be able to read it.
    pub position: String,
}

/// The environment of a connector.
#[derive(Debug, Clone)]
pub struct ConnectorContext {
    /// The object stores, by URL scheme.
    pub storage: Storage,
    /// The clock. Connectors do not read the system time directly.
    pub clock: ClockRef,
}

/// A table that can be read. The [module documentation](self) gives an overview.
#[async_trait]
pub trait Source: Debug + Send + Sync {
    /// Returns whether the input is finite.
    fn bounded(&self) -> bool;

    /// Lists the splits at their initial positions. With fewer than `parallelism` splits some
    /// subtasks stay idle, unless the source is [`Divisible`].
    ///
    /// # Errors
    /// `Storage` or `Invalid` if the input is missing or cannot be listed.
    async fn splits(&self, parallelism: usize) -> Result<Vec<Split>>;

    /// Divides an unread split into at most `parts` splits, for subtasks in different processes.
    /// The split stays whole if dividing it would require reading its data.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    async fn cut(&self, split: Split, _parts: usize) -> Result<Vec<Split>> {
        Ok(vec![split])
    }

    /// Returns the size of an unread split, if it is known without reading.
    #[doc(hidden)]
    fn split_bytes(&self, _split: &Split) -> Option<u64> {
        None
    }

    /// Returns whether a pending read means that no rows exist yet, as for a pipe. For a file it
    /// only means that I/O is in progress.
    fn waits(&self) -> bool {
        false
    }

    /// Returns the name of a split for messages, such as the path of a file.
    fn split_name(&self, id: &str) -> String {
        id.to_owned()
    }

    /// Returns the place of a split in the order of the table's rows, if the table has one.
    fn rank(&self, _split: &Split) -> Option<i64> {
        None
    }

    /// Opens a reader at the split's position.
    ///
    /// # Errors
    /// `Storage` if the split cannot be read, and `Restore` if its position is invalid.
    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>>;

    /// Checks that the unfinished splits of a checkpoint can still be read. This is called before a
    /// job is restored to a checkpoint that the user has chosen.
    ///
    /// # Errors
    /// `Restore` if their data has been removed; `Storage`.
    async fn check_restore(&self, _splits: &[Split]) -> Result<()> {
        Ok(())
    }

    /// Returns the source as [`Divisible`] if several readers can share a split.
    fn divisible(self: Arc<Self>) -> Option<Arc<dyn Divisible>> {
        None
    }

    /// Returns the enumerator of a source that [`enumerated`] has made.
    fn enumerator(&self) -> Option<Arc<dyn SplitEnumerator>> {
        None
    }
}

/// Describes output that a writer has prepared and the committer will publish, in the connector's
/// own JSON. It is stored in the checkpoint's manifest.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Committable(pub String);

/// The start of the name of a run with which VERIFY makes the table of a sink equal to its input.
pub const REPAIR_RUN: &str = "repair_";

/// Identifies a commit. A repeated commit has the same id.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CommitId {
    /// The job's id, which no other job has or ever had.
    pub job: JobId,
    /// The job's generation when the checkpoint was taken.
    pub generation: Generation,
    /// The checkpoint number.
    pub epoch: Epoch,
    /// Whether this is the final commit of a finished job.
    pub last: bool,
    /// The earlier generations that this one descends from, each with the checkpoint from which its
    /// successor resumed. The output that they prepared up to that checkpoint is part of the job's
    /// output.
    pub ancestors: Vec<(Generation, Epoch)>,
}

impl CommitId {
    /// Returns whether the output that `generation` prepared for checkpoint `epoch` is part of the
    /// job's output as of this commit. Output of abandoned generations is not, nor is output after
    /// a checkpoint that a later generation was restored from.
    #[must_use]
    pub fn includes(&self, generation: Generation, epoch: Epoch) -> bool {
        let own = (self.generation, self.epoch);
        let mut all = self.ancestors.iter().chain([&own]);
        all.any(|(ancestor, until)| *ancestor == generation && epoch <= *until)
    }
}

/// The content of a table at one time, in the connector's own terms, such as file names.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableSnapshot(pub Vec<String>);

/// A table that can be written. The [module documentation](self) describes the protocol.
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

    /// Records the snapshot that a job replaces. Called before a generation runs from the
    /// beginning.
    ///
    /// The snapshot was taken before the job's sources listed their splits. `is_exact` is true if
    /// the table was unchanged afterwards.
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

    /// Returns the sink's [outbox](outbox::Outbox), if it has one. The cluster then publishes the
    /// committables through it, and [`commit`](Self::commit) has nothing to do.
    fn outbox(&self) -> Option<&outbox::Outbox> {
        None
    }

    /// Returns the sink's committer, if its commits run on a worker. It then replaces [`commit`](Self::commit).
    #[doc(hidden)]
    fn committer(&self) -> Option<&dyn outbox::TableCommitter> {
        None
    }

    /// Checks that the external system can be reached, before a job's first attempt. A sink with an
    /// outbox is not asked.
    ///
    /// # Errors
    /// `External` or `Invalid`. The master shows a transient error to the user and tries again.
    async fn check_target(&self) -> Result<()> {
        Ok(())
    }

    /// Returns rows as they would be read back from the table, whose types may pad or round values.
    ///
    /// # Errors
    /// `External` or `Invalid`.
    async fn as_stored(&self, rows: RecordBatch) -> Result<RecordBatch> {
        Ok(rows)
    }

    /// Gives equal values one spelling, in rows that VERIFY has read from the table.
    ///
    /// # Errors
    /// `External` or `Invalid`.
    #[doc(hidden)]
    async fn normalized(&self, rows: RecordBatch) -> Result<RecordBatch> {
        Ok(rows)
    }

    /// Returns the background work on the table, if it needs any.
    fn upkeep(&self) -> Option<Arc<dyn BackgroundMaintenance>> {
        None
    }

    /// Runs a statement on the table's stored data, beside any jobs that read or write it.
    ///
    /// # Errors
    /// `Invalid` if the table does not support the operation, `Storage`.
    async fn maintain(&self, _operation: &Maintenance) -> Result<Outcome> {
        Err(Error::Invalid("only a table of files supports this statement".to_owned()))
    }

    /// Returns the warnings for the user from commits since the last call.
    async fn take_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Creates the writer of a subtask.
    ///
    /// `attempt` is the job id, generation, attempt and stage, joined by `-`. It differs after
    /// every restart. Use it with `subtask` in the names of staged data, so that writers do not
    /// collide and the committer can recognize what failed attempts left behind.
    ///
    /// # Errors
    /// `Storage` or `Invalid`.
    async fn writer(&self, subtask: usize, attempt: &str) -> Result<Box<dyn SinkWriter>>;

    /// Atomically publishes the output that all writers prepared for one checkpoint. Must be
    /// idempotent: repeating the call with the same id publishes nothing more.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn commit(&self, id: &CommitId, committables: &[Committable]) -> Result<()>;

    /// Undoes the commits that earlier generations of the job made after checkpoint `id.epoch`,
    /// from which generation `id.generation` resumes. Commits of those generations that arrive
    /// later must not take effect either.
    ///
    /// This is never called after the final commit of an INSERT OVERWRITE. Sinks that only display
    /// rows do nothing.
    ///
    /// # Errors
    /// `Storage`; calling again is safe.
    async fn roll_back(&self, id: &CommitId) -> Result<()>;
}

/// Writes the rows of one subtask.
#[async_trait]
pub trait SinkWriter: Send {
    /// Sets the maximum memory that the writer should use for buffering, in bytes.
    fn limit_memory(&mut self, _bytes: usize) {}

    /// Tells the writer how many subtasks write the sink.
    #[doc(hidden)]
    fn set_parallelism(&mut self, _writers: usize) {}

    /// Accepts a batch. Its weights, if any, mark retractions; see [`SinkMode`].
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn write(&mut self, batch: Batch) -> Result<()>;

    /// Makes the rows written since the last call durable, without publishing them. Called at each
    /// barrier and at the end of input.
    ///
    /// `watermark` is the input's watermark, or `None` if the input is idle and must not hold back
    /// event time.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn prepare(
        &mut self,
        epoch: Epoch,
        watermark: Option<Watermark>,
    ) -> Result<Vec<Committable>>;

    /// Returns the rows that the table has permanently rejected since the last call. A writer
    /// rejects rows only if its table has [`SINK_DEAD_LETTER_TABLE`]. Otherwise it fails.
    fn take_rejected(&mut self) -> Vec<RejectedRow> {
        Vec::new()
    }

    /// Returns the estimated memory use in bytes.
    fn memory_bytes(&self) -> usize;

    /// Called when no input is waiting. Sinks that display rows should show them now.
    ///
    /// # Errors
    /// `Storage` or `Io`.
    async fn flush(&mut self) -> Result<()>;
}

/// The kinds of changes that a sink accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum SinkMode {
    /// Insertions only.
    Insert,
    /// Insertions, updates and deletions by PRIMARY KEY.
    Upsert,
    /// Full changelogs.
    Changelog,
}

/// A table definition as a connector sees it.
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

/// The progress of one split. A source's checkpoint is a list of these.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SplitState {
    /// The split, at the position after the last emitted row.
    pub split: Split,
    /// The split's watermark, in milliseconds.
    pub watermark: TimestampMs,
    /// Whether the split has been read to its end.
    pub finished: bool,
}
impl SplitState {
    /// Creates the state of a split that has not been read yet.
    #[must_use]
    pub fn unread(split: Split) -> Self {
        Self { split, watermark: TimestampMs::MIN, finished: false }
    }
}
