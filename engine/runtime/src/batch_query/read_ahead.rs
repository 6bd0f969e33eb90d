//! Hides the latency of S3 from a Parquet scan, by opening files and starting pieces early.
//!
//! Opening a file takes two requests in a row, and so does the first read of a piece. A reader that
//! made them itself would wait most of the time.

use std::collections::VecDeque;
use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::connector::{
    Divisible, PieceSize, Pieces, Read, RowDetails, Split, SplitReader,
};
use rainstorm_core::format::notes::InputNotes;
use rainstorm_core::graph::SourceSpec;
use rainstorm_core::storage::s3;
use rainstorm_core::time::TimestampMs;
use rainstorm_core::{Error, Result};
use tokio_util::task::AbortOnDropHandle;
use tracing::Instrument as _;

/// How many files are opened ahead.
const FILES_MAX: usize = 16;
/// How many pieces are started ahead.
const PIECES_MAX: usize = 16;
/// The memory of the started pieces at which no further one starts. It is outside the query's
/// budget until a reader takes the piece.
const BYTES_MAX: usize = 256 << 20;

type Task<T> = AbortOnDropHandle<Result<T>>;

/// Returns whether a table's requests take long enough to be made early.
pub(super) fn applies_to(spec: &SourceSpec) -> bool {
    spec.options.get("path").is_some_and(|path| s3::path_of(path).is_some())
        && spec.options.get("format").is_some_and(|it| it.eq_ignore_ascii_case("parquet"))
}

/// The pieces of a table's splits, in order.
pub(super) struct ReadAhead {
    source: Arc<dyn Divisible>,
    size: PieceSize,
    splits: std::vec::IntoIter<Split>,
    opening: VecDeque<Task<Box<dyn Pieces>>>,
    current: Option<Box<dyn Pieces>>,
    /// The pieces whose first read has started, with their estimated memory.
    started: VecDeque<(Task<Box<dyn SplitReader>>, usize)>,
}

impl ReadAhead {
    pub(super) fn new(source: Arc<dyn Divisible>, size: PieceSize, splits: Vec<Split>) -> Self {
        let (opening, started) = (VecDeque::new(), VecDeque::new());
        Self { source, size, splits: splits.into_iter(), opening, current: None, started }
    }

    /// Returns the task that gives the reader of the next piece, or `None` if all have been taken.
    pub(super) async fn next(&mut self) -> Result<Option<Task<Box<dyn SplitReader>>>> {
        while self.started.len() < PIECES_MAX
            && self.started.iter().map(|(_, bytes)| bytes).sum::<usize>() < BYTES_MAX
            && let Some(mut reader) = self.next_piece().await?
        {
            let bytes = reader.memory_bytes();
            let start = async move {
                let first = Some(reader.read().await?);
                Ok(Box::new(Started { first, reader }) as Box<dyn SplitReader>)
            };
            self.started.push_back((spawn(start), bytes));
        }
        Ok(self.started.pop_front().map(|(task, _)| task))
    }

    async fn next_piece(&mut self) -> Result<Option<Box<dyn SplitReader>>> {
        loop {
            if let Some(pieces) = self.current.as_mut().filter(|pieces| pieces.has_more()) {
                return pieces.next().await.map(|(_, reader)| Some(reader));
            }
            for split in self.splits.by_ref().take(FILES_MAX - self.opening.len()) {
                let (source, size) = (Arc::clone(&self.source), self.size.clone());
                self.opening.push_back(spawn(async move { source.pieces(&split, size).await }));
            }
            let Some(file) = self.opening.pop_front() else { return Ok(None) };
            self.current = Some(join(file).await?);
        }
    }
}

fn spawn<T: Send + 'static>(work: impl Future<Output = Result<T>> + Send + 'static) -> Task<T> {
    AbortOnDropHandle::new(rainstorm_base::spawn(work.in_current_span()))
}

/// Waits for a task.
pub(super) async fn join<T>(task: Task<T>) -> Result<T> {
    task.await.map_err(|error| match error.try_into_panic() {
        Ok(panic) => Error::of_panic("a reader", &*panic),
        Err(_) => Error::Cancelled,
    })?
}

/// A reader that has made its first read.
struct Started {
    first: Option<Read>,
    reader: Box<dyn SplitReader>,
}

#[async_trait]
#[deny(clippy::missing_trait_methods, reason = "a default would hide the wrapped reader's method")]
impl SplitReader for Started {
    async fn read(&mut self) -> Result<Read> {
        match self.first.take() {
            Some(first) => Ok(first),
            None => self.reader.read().await,
        }
    }

    fn take_details(&mut self) -> RowDetails {
        self.reader.take_details()
    }

    /// It is already past the first read, but a batch query never stores a position.
    fn position(&self) -> String {
        self.reader.position()
    }

    fn take_notes(&mut self) -> InputNotes {
        self.reader.take_notes()
    }

    fn watermark(&self) -> Option<TimestampMs> {
        self.reader.watermark()
    }

    fn joins_inputs(&self) -> bool {
        self.reader.joins_inputs()
    }

    fn skipped_rows(&self) -> u64 {
        self.reader.skipped_rows()
    }

    fn memory_bytes(&self) -> usize {
        self.reader.memory_bytes()
    }
}
