//! The reader of one split of a source.

use arrow::array::RecordBatch;
use async_trait::async_trait;

use super::{InputNotes, RowDetails};
use crate::Result;
use crate::time::{Instant, TimestampMs};

/// The result of [`SplitReader::read`].
#[derive(Debug)]
pub enum Read {
    /// A batch of rows, ideally about 8192.
    Rows(RecordBatch),
    /// No rows are due before this time. Rate-limited sources return it instead of sleeping.
    NotBefore(Instant),
    /// The split is finished.
    End,
}

/// Reads one split.
#[async_trait]
pub trait SplitReader: Send {
    /// Returns the next rows. Must be cancel safe: if the future is dropped before it completes, no
    /// rows are lost.
    ///
    /// # Errors
    /// `MalformedRow`, `Storage` or `Io`.
    async fn read(&mut self) -> Result<Read>;

    /// Returns the details of the latest [`read`](Self::read). It is called once after each read,
    /// also after the last.
    fn take_details(&mut self) -> RowDetails {
        RowDetails::default()
    }

    /// Returns the warnings about the input that was read since the last call. It is called after
    /// each read.
    fn take_notes(&mut self) -> InputNotes {
        InputNotes::default()
    }

    /// Returns the position after the rows returned so far, in the format of [`Split::position`](super::Split::position).
    fn position(&self) -> String;

    /// Returns the watermark after the rows returned so far, if the reader knows it independently
    /// of their timestamps.
    fn watermark(&self) -> Option<TimestampMs> {
        None
    }

    /// Returns whether the split joins several inputs, each with its own order of event times. Its
    /// watermark then advances only when it ends.
    fn joins_inputs(&self) -> bool {
        false
    }

    /// Returns the number of malformed rows that were skipped since the split was opened.
    fn skipped_rows(&self) -> u64;

    /// Returns the estimated memory held between reads, in bytes.
    fn memory_bytes(&self) -> usize;
}
