//! What the source subtasks of one attempt share within a process.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_core::Error;
use rainstorm_core::connector::SourceReader;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::{ManagedScan, Reads, Timestamp};
use rainstorm_core::graph::{JobGraph, SourceSpec};
use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_core::sync::lock;
use rainstorm_core::time::Clock;
use rainstorm_core::{Epoch, OperatorId, Result, StageId};
use tokio::sync::{OwnedMutexGuard, watch};

use super::alignment::Alignment;
use super::checkpointed_reader::CheckpointedReader;
use super::ticks::Triggered;
use crate::task::TaskId;

/// How long readers may take to deliver their last positions.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(3);

/// The ids of the splits that all subtasks of an attempt start with, in any process, by source
/// stage. Only sources with an enumerator need an entry.
pub type KnownSplits = BTreeMap<StageId, BTreeSet<String>>;

/// A reader, locked by its task for as long as that runs.
type SharedReader = Arc<tokio::sync::Mutex<CheckpointedReader>>;

/// Connects the source subtasks of an attempt with each other and with whoever runs them. Readers
/// outlive their tasks here, because the final checkpoint is committed after the tasks have ended.
pub struct LocalSources {
    known_splits: KnownSplits,
    alignment: Alignment,
    committed: watch::Sender<Epoch>,
    /// The ids of the sources that read only at ticks.
    ticked: BTreeSet<OperatorId>,
    triggered: watch::Sender<Triggered>,
    is_view: bool,
    pub(crate) semantics: Option<SemanticsVersion>,
    /// At most one for each subtask.
    readers: Mutex<Vec<SharedReader>>,
}

impl std::fmt::Debug for LocalSources {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("LocalSources").field("alignment", &self.alignment).finish_non_exhaustive()
    }
}

impl LocalSources {
    /// Creates the shared state of the `local` tasks of a job.
    ///
    /// # Errors
    /// `Invalid` if a table's watermark options are invalid, or the mark of its scan.
    pub fn new(
        graph: &JobGraph,
        local: &BTreeSet<TaskId>,
        known_splits: KnownSplits,
    ) -> Result<Self> {
        let mut ticked = BTreeSet::new();
        for source in graph.stages.iter().filter_map(|stage| stage.source.as_ref()) {
            let reads = ManagedScan::of(&source.options)?.map(|scan| scan.reads);
            ticked.extend(matches!(reads, Some(Reads::Ticks(_))).then_some(source.id));
        }
        let alignment = Alignment::new(graph, local)?;
        Ok(Self { known_splits, alignment, ticked, ..Self::isolated() })
    }

    /// Creates the state of a task that knows nothing of the others.
    pub(crate) fn isolated() -> Self {
        Self {
            known_splits: KnownSplits::new(),
            alignment: Alignment::none(),
            committed: watch::Sender::new(Epoch::default()),
            ticked: BTreeSet::new(),
            triggered: watch::Sender::default(),
            is_view: false,
            semantics: None,
            readers: Mutex::default(),
        }
    }

    /// Sets whether the job maintains a materialized view. Its operators then finish their deferred
    /// work before each barrier, so that no checkpoint publishes a part of a result.
    #[doc(hidden)]
    #[must_use]
    pub fn for_view(self, is_view: bool) -> Self {
        Self { is_view, ..self }
    }

    /// Declares the version of the job's SQL semantics, which decides the state tables that it may write.
    #[doc(hidden)]
    #[must_use]
    pub fn with_semantics(self, semantics: Option<SemanticsVersion>) -> Self {
        Self { semantics, ..self }
    }

    pub(crate) fn is_view(&self) -> bool {
        self.is_view
    }

    /// Returns the job's watermark alignment.
    #[must_use]
    pub fn alignment(&self) -> &Alignment {
        &self.alignment
    }

    /// Returns whether a source of the job reads only at ticks.
    #[doc(hidden)]
    #[must_use]
    pub fn is_ticked(&self, source: &SourceSpec) -> bool {
        self.ticked.contains(&source.id)
    }

    /// Records the tick of a checkpoint. It must be called before the tasks get the command.
    #[doc(hidden)]
    pub fn checkpoint_triggered(&self, epoch: Epoch, tick: Option<Timestamp>) {
        self.checkpoint_triggered_at(epoch, tick, None);
    }

    /// Like [`checkpoint_triggered`](Self::checkpoint_triggered). Time predicates see `time_ms` instead of the
    /// time of the tick, if it is given.
    #[doc(hidden)]
    pub fn checkpoint_triggered_at(
        &self,
        epoch: Epoch,
        tick: Option<Timestamp>,
        time_ms: Option<i64>,
    ) {
        self.divided_checkpoint_triggered(epoch, tick, time_ms, None);
    }

    /// Like [`checkpoint_triggered_at`](Self::checkpoint_triggered_at), for a tick that may be divided.
    #[doc(hidden)]
    pub fn divided_checkpoint_triggered(
        &self,
        epoch: Epoch,
        tick: Option<Timestamp>,
        time_ms: Option<i64>,
        divided: Option<DividedTick>,
    ) {
        let time_ms = time_ms.or(tick.map(Timestamp::ms));
        self.triggered.send_modify(|newest| {
            if epoch > newest.epoch {
                *newest = Triggered { epoch, tick, time_ms, divided: divided.map(Arc::new) };
            }
        });
    }

    /// Checks that the tasks can continue with another checkpoint, given the newest committed one.
    ///
    /// # Errors
    /// A transient one if a divided tick has been given up, because some subtasks may have done their shares.
    #[doc(hidden)]
    pub fn check_next(&self, committed: Epoch, divided: Option<&DividedTick>) -> Result<()> {
        let last = self.triggered.borrow();
        let repeats_first =
            last.tick.is_some() && divided.is_some_and(|tick| tick.previous.is_none());
        if repeats_first || last.divided.is_some() && committed < last.epoch {
            let message = "an update of the view has been interrupted, and starts again".to_owned();
            return Err(Error::External { message, is_transient: true });
        }
        Ok(())
    }

    /// Returns whether the job has a ticked source, in any process.
    pub(crate) fn has_ticks(&self) -> bool {
        !self.ticked.is_empty()
    }

    /// Subscribes to the newest checkpoint that has been triggered.
    pub(crate) fn triggers(&self) -> watch::Receiver<Triggered> {
        self.triggered.subscribe()
    }

    /// Tells the readers that a checkpoint of this attempt has been committed.
    pub fn checkpoint_committed(&self, epoch: Epoch) {
        self.committed.send_modify(|committed| *committed = epoch.max(*committed));
        for mut reader in lock(&self.readers).iter().filter_map(|reader| reader.try_lock().ok()) {
            reader.committed(epoch);
        }
    }

    /// Closes the readers after their tasks have ended. It waits a few seconds at most.
    pub async fn close(&self, clock: &dyn Clock) {
        let committed = *self.committed.borrow();
        let readers = std::mem::take(&mut *lock(&self.readers));
        let closing = readers.into_iter().map(|reader| async move {
            let mut reader = reader.lock().await;
            reader.committed(committed);
            reader.reader.close().await;
        });
        tokio::select! {
            biased;
            _ = futures::future::join_all(closing) => {}
            () = clock.sleep(CLOSE_TIMEOUT) => {
                tracing::warn!("a source did not close in time; its last positions may be unsent");
            }
        }
    }

    pub(super) fn known_splits(&self, stage: StageId) -> Option<&BTreeSet<String>> {
        self.known_splits.get(&stage)
    }

    /// Subscribes to the number of the newest committed checkpoint.
    pub(super) fn commits(&self) -> watch::Receiver<Epoch> {
        self.committed.subscribe()
    }

    /// Keeps a reader until [`close`](Self::close), and lends it to its task.
    pub(super) async fn keep(
        &self,
        reader: Box<dyn SourceReader>,
    ) -> OwnedMutexGuard<CheckpointedReader> {
        let shared = Arc::new(tokio::sync::Mutex::new(CheckpointedReader::new(reader)));
        let lent = Arc::clone(&shared).lock_owned().await;
        lock(&self.readers).push(shared);
        lent
    }
}
