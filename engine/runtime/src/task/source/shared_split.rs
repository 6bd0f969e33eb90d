//! A split that the subtasks of a pool share, and the index over all such splits.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::connector::{Pieces, Split, SplitReader, SplitState, Watch};
use rainstorm_core::time::TimestampMs;

use super::indexed::Index;
use super::pool::Step;

/// A part of a split, with its reader.
pub(crate) type Piece = (Split, Box<dyn SplitReader>);

/// An unfinished split in a pool.
pub(crate) struct SharedSplit {
    pub(crate) id: Arc<str>,
    /// The position of the part that has not been cut into pieces.
    pub(crate) rest: Option<String>,
    /// Whether split discovery also tracks that position.
    is_followed: bool,
    /// The only subtask that may read it, one piece at a time, if its rows must keep their order.
    reader: Option<usize>,
    /// Whether it is scheduled by its watermark.
    by_time: bool,
    /// The highest watermark of the rows that have been read.
    pub(crate) watermark: TimestampMs,
    /// The watermark that takes effect when the split ends.
    pub(crate) deferred_watermark: TimestampMs,
    /// Cuts the pieces. `None` before the split is opened and during a cut.
    pub(crate) pieces: Option<Box<dyn Pieces>>,
    /// The cut in progress.
    pub(crate) cut: Option<Step>,
    /// The result of the last cut, until a subtask takes it.
    pub(crate) ready: Option<Result<Piece>>,
    /// The memory of that piece.
    piece_bytes: usize,
    /// The pieces that are being read, by number, with the watermark of each.
    pub(crate) open: BTreeMap<usize, TimestampMs>,
    /// How many pieces have been taken.
    pub(crate) taken: usize,
}

impl std::fmt::Debug for SharedSplit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let Self { id, rest, watermark, open, .. } = self;
        write!(f, "{id} from {rest:?}, watermark {watermark}, open {open:?}")
    }
}

impl SharedSplit {
    pub(crate) fn new(
        state: SplitState,
        is_followed: bool,
        reader: Option<usize>,
        by_time: bool,
    ) -> Self {
        Self {
            id: state.split.id.into(),
            rest: Some(state.split.position),
            is_followed,
            reader,
            by_time,
            watermark: state.watermark,
            deferred_watermark: TimestampMs::MIN,
            pieces: None,
            cut: None,
            ready: None,
            piece_bytes: 0,
            open: BTreeMap::new(),
            taken: 0,
        }
    }

    /// Returns whether a part of it has not been taken.
    pub(crate) fn has_more(&self) -> bool {
        self.rest.is_some() || self.ready.is_some()
    }

    /// Stores the result of a cut.
    pub(crate) fn take_in(
        &mut self,
        made: Result<(Piece, Box<dyn Pieces>)>,
        watch: Option<&dyn Watch>,
    ) {
        self.cut = None;
        self.ready = Some(made.map(|(piece, pieces)| {
            let position = pieces.position();
            if let Some(watch) = watch.filter(|_| self.is_followed) {
                watch.cut(&self.id, &position, pieces.has_more());
            }
            self.rest = pieces.has_more().then_some(position);
            self.pieces = Some(pieces);
            self.piece_bytes = piece.1.memory_bytes();
            piece
        }));
    }

    /// Returns the piece that has been cut but not taken.
    fn untaken(&self) -> Option<&Piece> {
        self.ready.as_ref().and_then(|piece| piece.as_ref().ok())
    }

    /// Returns the states of the untaken parts that split discovery does not track.
    pub(crate) fn states(&self) -> impl Iterator<Item = SplitState> + '_ {
        let rest = self.rest.clone().filter(|_| !self.is_followed);
        let rest = rest.map(|position| Split { id: self.id.to_string(), position });
        let splits = self.untaken().map(|(split, _)| split.clone()).into_iter().chain(rest);
        splits.map(|split| SplitState { split, watermark: self.watermark, finished: false })
    }

    /// Returns the minimum watermark of its open pieces and of its untaken part.
    fn lowest_watermark(&self) -> Option<TimestampMs> {
        self.open.values().copied().chain(self.has_more().then_some(self.watermark)).min()
    }

    /// Returns its place in the queue, if a piece of it can be taken now.
    fn turn(&self, key: usize) -> Option<Turn> {
        let is_free = self.reader.is_none() || self.open.is_empty();
        let time = if self.by_time { self.watermark } else { TimestampMs::MIN };
        (is_free && self.has_more()).then_some((self.reader, self.cut.is_some(), time, key))
    }

    fn ready_bytes(&self) -> usize {
        self.untaken().map_or(0, |_| self.piece_bytes)
    }
}

/// The reader of a split, whether it is being cut, its time and its key.
type Turn = (Option<usize>, bool, TimestampMs, usize);

/// The scheduling orders of a pool's splits, and totals over them.
#[derive(Debug, Default)]
pub(crate) struct SharedIndex {
    turns: BTreeSet<Turn>,
    pub(crate) by_watermark: BTreeSet<(TimestampMs, usize)>,
    /// The number of splits with a part that has not been taken.
    pub(crate) untaken_splits: usize,
    /// The memory of the pieces that have been cut but not taken.
    pub(crate) ready_bytes: usize,
}

impl SharedIndex {
    /// Returns the keys of the splits that a reader should take from: first the best one that is
    /// not being cut for another subtask, then the best one that is.
    pub(crate) fn next_for(&self, reader: Option<usize>) -> impl Iterator<Item = usize> + '_ {
        [false, true].into_iter().filter_map(move |is_cut| {
            let first = (reader, is_cut, TimestampMs::MIN, 0);
            let last = (reader, is_cut, TimestampMs::MAX, usize::MAX);
            self.turns.range(first..=last).next().map(|(.., key)| *key)
        })
    }
}

impl Index<SharedSplit> for SharedIndex {
    fn insert(&mut self, key: usize, split: &SharedSplit) {
        self.turns.extend(split.turn(key));
        self.by_watermark.extend(split.lowest_watermark().map(|watermark| (watermark, key)));
        self.untaken_splits += usize::from(split.has_more());
        self.ready_bytes += split.ready_bytes();
    }

    fn remove(&mut self, key: usize, split: &SharedSplit) {
        if let Some(turn) = split.turn(key) {
            self.turns.remove(&turn);
        }
        if let Some(watermark) = split.lowest_watermark() {
            self.by_watermark.remove(&(watermark, key));
        }
        self.untaken_splits -= usize::from(split.has_more());
        self.ready_bytes -= split.ready_bytes();
    }
}
