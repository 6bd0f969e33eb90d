//! Splits shared by the subtasks of a source: any free subtask takes the next piece.
//!
//! Each subtask's watermark is the minimum over all pieces being read and all splits with an
//! untaken part. Such a split counts with the highest watermark read from it so far. No row is
//! therefore late that would be on time if a single reader read the split from start to end.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use futures::FutureExt;
use futures::future::{BoxFuture, Shared};
use rainstorm_base::time::ClockRef;
use rainstorm_core::connector::{
    ConnectorContext, Divisible, PieceSize, Pieces, Source, Split, SplitReader, SplitState, Watch,
};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_core::sync::lock;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Epoch, Error, Result};
use tokio::sync::watch;

use super::idle_advance::{IdleAdvance, advance};
use super::indexed::Indexed;
use super::shared_split::{Piece, SharedIndex, SharedSplit};
use crate::batch_query::source_of;
use crate::task::{TaskId, TaskSplits};

/// The maximum total size of the pieces that are read concurrently.
const PIECES_BYTES_MAX: usize = 128 << 20;

/// The splits of a source that its subtasks in this process share.
#[derive(Debug)]
pub struct SplitPool {
    source: Arc<dyn Divisible>,
    /// Discovers new splits, if the source is unbounded.
    watch: Option<Arc<dyn Watch>>,
    readers: usize,
    reading: Reading,
    /// Whether no split had a watermark at the start.
    pub(super) is_new: bool,
    /// Tells subtasks with nothing to read that the watermark may have advanced, since they must
    /// forward it too. They cannot be idle, or the next rows that they take would be late.
    progress: watch::Sender<()>,
    state: Mutex<State>,
}

/// The read order of the splits of a pool.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Reading {
    /// Whether splits are interleaved, lowest watermark first, instead of read in sequence.
    pub(crate) by_time: bool,
    /// Whether each split is read by a single subtask, so that its rows keep their order.
    pub(crate) in_order: bool,
}

#[derive(Debug, Default)]
struct State {
    /// The latest checkpoint that any subtask has reached while there were untaken splits.
    epoch: Epoch,
    /// The unfinished splits.
    splits: Indexed<SharedSplit, SharedIndex>,
    /// The highest watermark of splits that have ended, and the id of that split if it is known.
    reached: (TimestampMs, Option<Arc<str>>),
    /// The pending discovery of new splits.
    look: Option<Step>,
    has_looked: bool,
    /// Whether discovery has found all splits that existed at the start.
    has_found_all: bool,
    /// The keys of the unfinished splits among those.
    backlog: BTreeSet<usize>,
    /// The error of the last split discovery.
    failed: Option<Error>,
    /// Advances `reached` at each discovery that finds nothing.
    idle_advance: Option<(IdleAdvance, ClockRef)>,
}

/// A future that several subtasks await. Any of them can drive it, so a busy subtask does not stall
/// the others.
pub(crate) type Step = Shared<BoxFuture<'static, ()>>;

/// Identifies a piece that is being read: the key of its split and its own number.
#[derive(Debug, Clone, Copy)]
pub(crate) struct PieceKey(usize, usize);

/// A piece that has been assigned to one subtask.
pub(crate) struct SharedPiece {
    pub(crate) key: PieceKey,
    pub(crate) state: SplitState,
    pub(crate) reader: Box<dyn SplitReader>,
}

/// The result of asking a pool for a piece.
pub(crate) enum Taken {
    Piece(SharedPiece),
    /// The piece is still being cut. Ask again when this future completes.
    Cut(Step),
    Nothing,
}

/// Decides how the local subtasks of each source read their assigned splits. They share a
/// [`SplitPool`] if the splits can be cut into pieces and row order is not observable, or if the
/// source discovers new splits.
///
/// # Errors
/// As [`source_of`].
pub fn share_splits(
    graph: &JobGraph,
    dealt: BTreeMap<TaskId, Vec<SplitState>>,
    connectors: &ConnectorContext,
    memory: &Arc<MemoryBudget>,
) -> Result<BTreeMap<TaskId, TaskSplits>> {
    let mut by_stage: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (task, splits) in dealt {
        by_stage.entry(task.stage).or_default().push((task, splits));
    }
    let mut shared = BTreeMap::new();
    for (stage, tasks) in by_stage {
        let spec = graph.stage(stage).source.as_ref();
        let source = spec.map(|spec| source_of(spec, connectors, memory)).transpose()?;
        let in_order = tasks.len() == 1 || graph.shows_order(stage);
        let source = source.filter(|source| !(in_order && source.bounded()));
        let Some(source) = source.and_then(Source::divisible) else {
            let own = tasks.into_iter().map(|(task, splits)| (task, TaskSplits::Own(splits)));
            shared.extend(own);
            continue;
        };
        let by_time = spec.is_some_and(|spec| spec.watermark.is_some());
        let (tasks, splits): (Vec<_>, Vec<_>) = tasks.into_iter().unzip();
        let splits = splits.into_iter().flatten().collect();
        let reading = Reading { by_time, in_order };
        let pool = Arc::new(SplitPool::new(source, splits, tasks.len(), reading)?);
        let shares = tasks.into_iter().enumerate();
        shared.extend(
            shares.map(|(reader, task)| (task, TaskSplits::Shared(Arc::clone(&pool), reader))),
        );
    }
    Ok(shared)
}

impl State {
    fn end_piece(&mut self, key: PieceKey) -> Option<TimestampMs> {
        let has_ended = self.splits.update(key.0, |split| {
            split.open.remove(&key.1);
            split.open.is_empty() && !split.has_more()
        })?;
        let split = has_ended.then(|| self.splits.remove(key.0))??;
        self.backlog.remove(&key.0);
        let watermark = split.watermark.max(split.deferred_watermark);
        if watermark > self.reached.0 {
            self.reached = (watermark, Some(split.id));
        }
        Some(watermark)
    }
}

impl SplitPool {
    /// Shares the splits that have not ended among this many readers.
    ///
    /// # Errors
    /// As [`Divisible::watch`].
    pub(crate) fn new(
        source: Arc<dyn Divisible>,
        mut splits: Vec<SplitState>,
        readers: usize,
        reading: Reading,
    ) -> Result<Self> {
        let reached = splits.iter().map(|split| split.watermark).max();
        let watch = source.watch(&mut splits)?;
        let reached = (reached.unwrap_or(TimestampMs::MIN), None);
        let is_new = reached.0 == TimestampMs::MIN;
        let state = Mutex::new(State { reached, ..State::default() });
        let pool = Self {
            source,
            watch,
            readers,
            reading,
            is_new,
            progress: watch::Sender::new(()),
            state,
        };
        for split in splits.into_iter().filter(|split| !split.finished) {
            pool.add(&mut pool.lock(), split, false);
        }
        Ok(pool)
    }

    fn add(&self, state: &mut State, split: SplitState, is_followed: bool) {
        let reader = self.reading.in_order.then(|| {
            let sequence = self.watch.as_ref().map(|watch| watch.sequence(&split.split));
            let sequence = sequence.as_ref().unwrap_or(&split.split.id);
            (hash_bytes(sequence.as_bytes()) % self.readers as u64) as usize
        });
        let key =
            state.splits.push(SharedSplit::new(split, is_followed, reader, self.reading.by_time));
        if !state.has_found_all {
            state.backlog.insert(key);
        }
    }

    /// Lets the clock advance the watermark while there are no splits.
    pub(super) fn advance_when_quiet(&self, idle: IdleAdvance, clock: &ClockRef) {
        self.lock().idle_advance = Some((idle, Arc::clone(clock)));
    }

    /// Adds newly discovered splits.
    fn add_found(&self, watch: &dyn Watch, found: Result<Vec<Split>>) {
        let state = &mut *self.lock();
        state.look = None;
        let had_looked = std::mem::replace(&mut state.has_looked, true);
        match found {
            Ok(found) => {
                watch.add(&found);
                let found = found.into_iter().map(SplitState::unread);
                found.for_each(|split| self.add(state, split, watch.follows()));
                // A file that has just been written is found by the second poll.
                state.has_found_all |= had_looked || !watch.has_incomplete_files();
                let is_quiet = state.splits.is_empty() && !watch.has_incomplete_files();
                if let Some((idle, clock)) = &mut state.idle_advance
                    && let Some(ms) = idle.observe(is_quiet, clock.instant())
                {
                    advance(&mut state.reached.0, ms);
                    self.tell_progress();
                }
            }
            Err(error) => state.failed = Some(error),
        }
    }

    /// Returns the new warnings about the discovered splits.
    pub(super) fn take_notes(&self) -> InputNotes {
        self.watch.as_ref().map_or_default(|watch| watch.take_notes())
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    /// Subscribes to notifications that the watermark may have advanced.
    pub(crate) fn progress(&self) -> watch::Receiver<()> {
        self.progress.subscribe()
    }

    /// Returns the maximum number of pieces that a subtask reads concurrently.
    pub(crate) fn pieces_max(&self) -> usize {
        self.pieces_max_of(self.lock().splits.len())
    }

    fn pieces_max_of(&self, splits: usize) -> usize {
        // All splits must be read concurrently, and each reader needs a second one to choose.
        if self.reading.by_time { splits.div_ceil(self.readers).max(2) } else { 1 }
    }

    /// Returns the size of pieces, given the number of splits.
    fn piece_size(&self, splits: usize) -> PieceSize {
        let bytes_max = PIECES_BYTES_MAX / (self.pieces_max_of(splits) * self.readers);
        let bytes = *PieceSize::BYTES.start()..=bytes_max.min(*PieceSize::BYTES.end());
        PieceSize { readers: self.readers, bytes }
    }

    /// Returns a future that completes when there may be new splits; `None` for a bounded source.
    pub(crate) fn look(self: &Arc<Self>) -> Option<Step> {
        let watch = self.watch.as_ref()?;
        let look = || {
            // A weak reference, because the pool owns the returned future.
            let (pool, watch) = (Arc::downgrade(self), Arc::clone(watch));
            let look = async move {
                let found = watch.look().await;
                if let Some(pool) = pool.upgrade() {
                    pool.add_found(&*watch, found);
                }
            };
            look.boxed().shared()
        };
        Some(self.lock().look.get_or_insert_with(look).clone())
    }

    /// Waits until a watch of growing splits has looked once. A checkpoint from before that would not
    /// name the followed log, so a restored job would miss the files that were rotated meanwhile.
    pub(crate) async fn find_followed(self: &Arc<Self>) {
        let follows = self.watch.as_ref().is_some_and(|watch| watch.follows());
        let is_due = follows && !self.lock().has_looked;
        if let Some(look) = is_due.then(|| self.look()).flatten() {
            look.await;
        }
    }

    /// Returns the next piece for `reader`, which has reached checkpoint `epoch`. If `own` is
    /// given, only a split with a lower watermark qualifies.
    ///
    /// The first subtask at a barrier saves the untaken parts. The others take nothing until they
    /// reach it too, or those parts would be saved twice.
    ///
    /// # Errors
    /// Errors from cutting a piece or discovering splits.
    pub(crate) fn take(
        self: &Arc<Self>,
        reader: usize,
        epoch: Epoch,
        own: Option<TimestampMs>,
    ) -> Result<Taken> {
        let state = &mut *self.lock();
        if let Some(error) = state.failed.take() {
            return Err(error);
        }
        if state.epoch > epoch {
            return Ok(Taken::Nothing);
        }
        let size = self.piece_size(state.splits.len());
        let reader = self.reading.in_order.then_some(reader);
        let is_behind = |key: &usize| {
            state.splits.get(*key).is_some_and(|split| own.is_none_or(|own| split.watermark < own))
        };
        let next = state.splits.index().next_for(reader).find(is_behind);
        let taken =
            next.and_then(|key| state.splits.update(key, |split| self.take_from(key, split, size)));
        taken.unwrap_or(Ok(Taken::Nothing))
    }

    /// Takes the next piece of a split, or starts to cut it.
    fn take_from(
        self: &Arc<Self>,
        key: usize,
        split: &mut SharedSplit,
        size: PieceSize,
    ) -> Result<Taken> {
        let Some(piece) = split.ready.take() else {
            let cut = split.cut.take().unwrap_or_else(|| self.cut(key, split, size));
            split.cut = Some(cut.clone());
            return Ok(Taken::Cut(cut));
        };
        let (piece, reader) = piece?;
        let key = PieceKey(key, split.taken);
        split.open.insert(split.taken, split.watermark);
        split.taken += 1;
        let state = SplitState { split: piece, watermark: split.watermark, finished: false };
        Ok(Taken::Piece(SharedPiece { key, state, reader }))
    }

    /// Cuts the next piece of a split.
    fn cut(self: &Arc<Self>, key: usize, split: &mut SharedSplit, size: PieceSize) -> Step {
        let source = Arc::clone(&self.source);
        let rest =
            Split { id: split.id.to_string(), position: split.rest.clone().unwrap_or_default() };
        let pieces = split.pieces.take();
        // A weak reference, because the pool owns the returned future.
        let pool = Arc::downgrade(self);
        let cut = async move {
            let cut = next_piece(&*source, &rest, size, pieces).await;
            if let Some(pool) = pool.upgrade() {
                pool.lock().splits.update(key, |split| split.take_in(cut, pool.watch.as_deref()));
            }
        };
        cut.boxed().shared()
    }

    /// Records the watermark of rows read from a piece.
    pub(crate) fn rise(&self, key: PieceKey, watermark: TimestampMs) {
        self.lock().splits.update(key.0, |split| {
            split.watermark = split.watermark.max(watermark);
            if let Some(piece) = split.open.get_mut(&key.1) {
                *piece = watermark.max(*piece);
            }
        });
        self.tell_progress();
    }

    /// Records a watermark that takes effect when the piece's split ends.
    pub(crate) fn defer(&self, key: PieceKey, watermark: TimestampMs) {
        self.lock().splits.update(key.0, |split| {
            split.deferred_watermark = split.deferred_watermark.max(watermark);
        });
    }

    fn tell_progress(&self) {
        if self.watch.is_some() {
            self.progress.send_replace(());
        }
    }

    /// Records that a piece is finished. Returns the watermark of its split if that is finished
    /// too.
    pub(crate) fn end_piece(&self, key: PieceKey) -> Option<TimestampMs> {
        let ended = self.lock().end_piece(key);
        self.tell_progress();
        ended
    }

    /// Returns the minimum watermark of the unfinished splits, whichever subtask reads them, and
    /// the id of that split. A subtask that has had nothing to read does not hold the watermark
    /// back.
    pub(crate) fn watermark(&self) -> Option<(TimestampMs, Arc<str>)> {
        let state = self.lock();
        let (watermark, key) = *state.splits.index().by_watermark.first()?;
        Some((watermark, Arc::clone(&state.splits.get(key)?.id)))
    }

    /// For an unbounded source, returns the highest watermark of the finished splits. It is the
    /// pool's watermark while no split is being read.
    pub(crate) fn reached(&self) -> Option<(TimestampMs, Option<Arc<str>>)> {
        self.watch.as_ref().map(|_| self.lock().reached.clone())
    }

    /// Returns whether the source is bounded and every piece has been taken.
    pub(crate) fn has_ended(&self) -> bool {
        self.watch.is_none() && self.lock().splits.index().untaken_splits == 0
    }

    /// Returns whether an unbounded source has no unfinished splits.
    pub(crate) fn is_idle(&self) -> bool {
        let state = self.lock();
        self.watch.is_some() && state.has_looked && state.splits.is_empty()
    }

    /// Returns whether some of the data that existed at the start has not been read.
    pub(crate) fn has_backlog(&self) -> bool {
        let state = self.lock();
        self.watch.is_some() && !state.has_found_all || !state.backlog.is_empty()
    }

    /// Records that a subtask has reached a barrier. The first one gets the untaken parts to save.
    pub(crate) fn pass(&self, epoch: Epoch) -> Vec<SplitState> {
        let mut state = self.lock();
        if epoch <= state.epoch {
            return Vec::new();
        }
        let mut untaken: Vec<_> = state.splits.values().flat_map(SharedSplit::states).collect();
        let unknown = self.watch.iter().flat_map(|watch| watch.splits());
        let watermark = state.reached.0;
        untaken.extend(unknown.map(|split| SplitState { split, watermark, finished: false }));
        if !untaken.is_empty() {
            state.epoch = epoch;
        }
        untaken
    }

    /// Returns one subtask's share of the memory held by untaken pieces.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.lock().splits.index().ready_bytes / self.readers
    }
}

/// Cuts the next piece of a split, opening it at `rest` unless `pieces` is given.
async fn next_piece(
    source: &dyn Divisible,
    rest: &Split,
    size: PieceSize,
    pieces: Option<Box<dyn Pieces>>,
) -> Result<(Piece, Box<dyn Pieces>)> {
    let mut pieces = match pieces {
        Some(pieces) => pieces,
        None => source.pieces(rest, size).await?,
    };
    Ok((pieces.next().await?, pieces))
}

#[cfg(test)]
mod tests;
