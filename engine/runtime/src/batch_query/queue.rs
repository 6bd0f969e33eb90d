//! The work queue of a table scan: any free partition takes the next split or piece.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::connector::{
    Divisible, PieceSize, Pieces, Read, SourceRef, Split, SplitReader,
};
use tokio::sync::Mutex;

use super::read_ahead::{ReadAhead, join};

/// A table's splits, each whole or in pieces.
pub(super) struct Queue {
    source: SourceRef,
    /// The source that cuts splits into pieces, and their size.
    divisible: Option<(Arc<dyn Divisible>, PieceSize)>,
    rest: Mutex<Rest>,
    /// If it is set, it has all splits.
    ahead: Option<Mutex<ReadAhead>>,
    /// The first part, if that was opened in advance.
    peeked: Mutex<Option<Result<Option<Part>>>>,
}

/// The reader of a split or piece.
pub(super) struct Part {
    pub(super) reader: Box<dyn SplitReader>,
    /// The result of its first read, if that has happened.
    first: Option<Result<Read>>,
}

impl Part {
    pub(super) async fn read(&mut self) -> Result<Read> {
        match self.first.take() {
            Some(read) => read,
            None => self.reader.read().await,
        }
    }
}

impl std::fmt::Debug for Queue {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Queue").finish_non_exhaustive()
    }
}

struct Rest {
    splits: std::vec::IntoIter<Split>,
    pieces: Option<Box<dyn Pieces>>,
}

impl Queue {
    /// Creates the queue for `readers` readers. With `in_order`, each split has one reader, and a
    /// single reader takes files in commit order.
    pub(super) fn new(
        source: &SourceRef,
        mut splits: Vec<Split>,
        readers: usize,
        in_order: bool,
    ) -> Self {
        if in_order && readers == 1 {
            splits.sort_by_cached_key(|split| source.rank(split));
        }
        let is_shared = readers > 1 && !in_order;
        let divisible = is_shared.then(|| Arc::clone(source).divisible()).flatten();
        let size = PieceSize { readers, bytes: PieceSize::BYTES };
        Self {
            source: Arc::clone(source),
            divisible: divisible.map(|divisible| (divisible, size)),
            rest: Mutex::new(Rest { splits: splits.into_iter(), pieces: None }),
            ahead: None,
            peeked: Mutex::default(),
        }
    }

    /// Creates a queue that starts reading pieces before they are taken, if the source has pieces.
    pub(super) fn reading_ahead(source: &SourceRef, splits: Vec<Split>, readers: usize) -> Self {
        let Some(divisible) = Arc::clone(source).divisible() else {
            return Self::new(source, splits, readers, false);
        };
        let size = PieceSize { readers, bytes: PieceSize::BYTES };
        let ahead = Some(Mutex::new(ReadAhead::new(divisible, size, splits)));
        Self { ahead, ..Self::new(source, Vec::new(), readers, false) }
    }

    /// Returns whether there may be more parts than splits.
    pub(super) fn has_pieces(&self) -> bool {
        self.divisible.is_some()
    }

    /// Returns the mean width of the first rows. Those rows, or an error, stay for the first reader.
    pub(super) async fn peek_row_bytes(&self) -> Option<usize> {
        let mut part = self.next().await;
        let mut width = None;
        if let Ok(Some(part)) = &mut part {
            let read = part.read().await;
            if let Ok(Read::Rows(rows)) = &read {
                width = row_bytes(rows).checked_div(rows.num_rows());
            }
            part.first = Some(read);
        }
        *self.peeked.lock().await = Some(part);
        width
    }

    /// Returns the next part, or `None` if all have been taken.
    pub(super) async fn next(&self) -> Result<Option<Part>> {
        let peeked = self.peeked.lock().await.take();
        match peeked {
            Some(part) => part,
            None => Ok(self.open_next().await?.map(|reader| Part { reader, first: None })),
        }
    }

    async fn open_next(&self) -> Result<Option<Box<dyn SplitReader>>> {
        if let Some(ahead) = &self.ahead {
            let Some(reader) = ahead.lock().await.next().await? else { return Ok(None) };
            return join(reader).await.map(Some);
        }
        let mut rest = self.rest.lock().await;
        loop {
            if let Some(pieces) = rest.pieces.as_mut().filter(|pieces| pieces.has_more()) {
                return pieces.next().await.map(|(_, reader)| Some(reader));
            }
            let Some(split) = rest.splits.next() else { return Ok(None) };
            match &self.divisible {
                Some((source, size)) => {
                    rest.pieces = Some(source.pieces(&split, size.clone()).await?);
                }
                None => return self.source.open(&split).await.map(Some),
            }
        }
    }
}
