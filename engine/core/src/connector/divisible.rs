//! The optional traits of a source whose splits can be shared, and discovered while it runs.

use std::fmt::Debug;
use std::ops::RangeInclusive;
use std::sync::Arc;

use async_trait::async_trait;

use super::{InputNotes, Split, SplitReader, SplitState};
use crate::Result;

/// A source whose splits can be cut into *pieces*, which the subtasks of one process read in
/// parallel.
#[async_trait]
pub trait Divisible: Debug + Send + Sync {
    /// Starts cutting a split at its position.
    ///
    /// # Errors
    /// As [`Source::open`](super::Source::open).
    async fn pieces(&self, split: &Split, size: PieceSize) -> Result<Box<dyn Pieces>>;

    /// Creates the [`Watch`] of an unbounded source. It removes from `splits` the placeholder
    /// splits that hold the watch's state (see [`Watch::splits`]). Returns `None` if there are
    /// none.
    ///
    /// # Errors
    /// `Restore` if that state is invalid.
    fn watch(&self, splits: &mut Vec<SplitState>) -> Result<Option<Arc<dyn Watch>>>;
}

/// Discovers the new splits of an unbounded source.
#[async_trait]
pub trait Watch: Debug + Send + Sync {
    /// Waits until the next poll is due and returns the new splits, in the order in which to read
    /// them. Calls never overlap.
    ///
    /// # Errors
    /// `Storage` if the source cannot be listed, and `Invalid` if data that was already discovered
    /// has changed.
    async fn look(&self) -> Result<Vec<Split>>;

    /// Records splits from [`look`](Self::look) as known. The caller queues them under the same
    /// lock, so a checkpoint has each split either as queued or as undiscovered.
    fn add(&self, found: &[Split]);

    /// Returns whether splits can grow. If so, the watch tracks how far each has been cut into
    /// pieces, and returns it again when there is more data.
    fn follows(&self) -> bool;

    /// Returns whether the last look has left out a file because it may still be written.
    fn has_incomplete_files(&self) -> bool {
        false
    }

    /// Returns the warnings about the splits that it has found since the last call.
    fn take_notes(&self) -> InputNotes {
        InputNotes::default()
    }

    /// Reports the position up to which a growing split has been cut, and whether another piece is
    /// available now.
    fn cut(&self, id: &str, position: &str, has_more: bool);

    /// Names the sequence that a split belongs to, such as a log with its rotated files. If the
    /// order of rows is visible, one subtask reads all splits of a sequence.
    fn sequence(&self, split: &Split) -> String {
        split.id.clone()
    }

    /// Returns the watch's state for a checkpoint, as placeholder splits that stand for the data
    /// still to be discovered.
    fn splits(&self) -> Vec<Split>;
}

/// The target size of pieces.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PieceSize {
    /// The number of readers that share the split.
    pub readers: usize,
    /// The range of a piece's size in memory. Pieces should shrink toward the end of a split, so
    /// that the readers finish together.
    pub bytes: RangeInclusive<usize>,
}

impl PieceSize {
    /// The default range: large enough to amortize the cost of a piece, and small enough to balance
    /// the readers.
    #[doc(hidden)]
    pub const BYTES: RangeInclusive<usize> = 256 << 10..=4 << 20;
}

/// Cuts one split into consecutive pieces.
#[async_trait]
pub trait Pieces: Send {
    /// Returns the next piece and its reader. A piece is a split that ends where the next one
    /// begins. There is at least one, and this is not called after the last. Must be cancel safe.
    ///
    /// # Errors
    /// As [`SplitReader::read`].
    async fn next(&mut self) -> Result<(Split, Box<dyn SplitReader>)>;

    /// Returns whether there is another piece.
    fn has_more(&self) -> bool;

    /// Returns the position after the pieces returned so far.
    fn position(&self) -> String;
}
