//! Sources whose splits are discovered over time and read side by side, such as Kafka partitions.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::physical_expr::PhysicalExprRef;

use super::indexed::IndexedInput;
use super::timeline::Timestamp;
use super::{Lease, Read, RowDetails, Source, SourceRef, Split, SplitReader};
use crate::Result;
use crate::time::TimestampMs;

/// Finds the splits of a table, and creates the readers that share them.
///
/// The enumerator keeps no state: the splits in a checkpoint are the known ones.
#[async_trait]
pub trait SplitEnumerator: Debug + Send + Sync {
    /// Returns whether the input is finite.
    fn bounded(&self) -> bool;

    /// Returns whether it is the managed input of a view. Its reader has rows only after a
    /// [tick](SourceReader::tick), and its [lag](SourceReader::lag) is unknown before the first.
    #[doc(hidden)]
    fn is_ticked(&self) -> bool {
        false
    }

    /// Lists the splits of a new job. Their positions are absolute, so that a restart before the
    /// first checkpoint reads the same rows.
    ///
    /// # Errors
    /// `External` or `Invalid`. The master shows a transient error to the user and tries again.
    async fn initial_splits(&self) -> Result<Vec<Split>>;

    /// Returns warnings about the other system's configuration, for the user who starts a job. It
    /// changes nothing in that system, and returns no warning if the system cannot be asked.
    #[doc(hidden)]
    async fn server_warnings(&self) -> Vec<String> {
        Vec::new()
    }

    /// Returns how often [`discover`](Self::discover) is called after the start of a subtask, or
    /// `None` for never. It is also called once at that start, unless the input is bounded.
    fn discovery_interval(&self) -> Option<Duration> {
        None
    }

    /// Lists all splits that exist now, each at its beginning. The caller ignores the known ones.
    ///
    /// # Errors
    /// `External`. After a transient error the caller tries again at the next interval.
    async fn discover(&self) -> Result<Vec<Split>> {
        Ok(Vec::new())
    }

    /// Returns what a job with these splits holds in the other system.
    fn lease(&self, _splits: &[Split]) -> Option<Lease> {
        None
    }

    /// Returns the URL of the table's log and the offset of the first row that these splits have yet
    /// to read, if Rainstorm keeps that log. See [`PositionStore`](super::PositionStore).
    fn position_in_log(&self, _splits: &[Split]) -> Option<(String, u64)> {
        None
    }

    /// Returns the offsets from the one at which a new job would start to the present end of the
    /// log, by the id of each split. It changes nothing in the other system. The default, for a
    /// table that is not such a log, is empty.
    ///
    /// # Errors
    /// `External`, `Storage` or `Invalid`.
    #[doc(hidden)]
    async fn offsets(&self) -> Result<BTreeMap<String, Range<u64>>> {
        Ok(BTreeMap::new())
    }

    /// Returns the [offset](Self::offsets) of a split's next row, or `None` if the reader is not
    /// expected to reach the end of its log.
    #[doc(hidden)]
    fn next_offset(&self, _split: &Split) -> Option<u64> {
        None
    }

    /// See [`Source::check_restore`].
    ///
    /// # Errors
    /// `Restore` if the splits cannot be read any more, and `External`.
    async fn check_restore(&self, _splits: &[Split]) -> Result<()> {
        Ok(())
    }

    /// Creates a reader without splits.
    ///
    /// # Errors
    /// `External` or `Invalid`.
    async fn reader(&self) -> Result<Box<dyn SourceReader>>;

    /// Returns the table as the input of a delta join, if it can be one.
    ///
    /// # Errors
    /// `Invalid` outside a cluster.
    #[doc(hidden)]
    fn indexed(&self) -> Result<Option<Box<dyn IndexedInput>>> {
        Ok(None)
    }
}

/// Rows of one split.
#[derive(Debug)]
pub struct Fetch {
    /// The split's index in its reader.
    pub split: usize,
    /// The rows. There may be none, if only the position or the lag has changed.
    pub rows: RecordBatch,
    /// Their weights and origins, and the malformed input.
    pub details: RowDetails,
    /// Whether the split has ended.
    pub is_last: bool,
}

/// Reads many splits at once, so that a quiet split does not delay the others. A split's index is
/// the number of splits that were added before it.
#[async_trait]
pub trait SourceReader: Send {
    /// Starts to read a split at its position.
    ///
    /// # Errors
    /// `Restore` if the position is invalid, and `External`.
    fn add(&mut self, split: &Split) -> Result<()>;

    /// Announces that the task drops the rows that fail a filter, so the reader may leave them out. The
    /// filter is over the columns of the source, and cannot raise an error.
    #[doc(hidden)]
    fn expect_filter(&mut self, _filter: PhysicalExprRef) {}

    /// Waits for rows from one of the `wanted` splits, and prefers the earlier ones in that list.
    /// The reader buffers a bounded amount of each other split. It also returns a fetch without
    /// rows when a wanted split's lag becomes zero.
    ///
    /// The future is often polled once and dropped. That must lose neither rows nor the progress of
    /// a request, so the reader keeps its pending work in itself. It may return the result of that
    /// work even if its split is no longer wanted.
    ///
    /// # Errors
    /// `External`.
    async fn read(&mut self, wanted: &[usize]) -> Result<Fetch>;

    /// Returns the position after the rows returned so far, in the format of [`Split::position`].
    fn position(&self, split: usize) -> String;

    /// Returns how many records of a split exist and have not been returned, or `None` if that is
    /// unknown, as during an outage. A split can be idle only while this is zero.
    fn lag(&self, split: usize) -> Option<u64>;

    /// Returns whether a split has been deleted. It is then idle without a timeout. It is still
    /// read, because it may be created again.
    fn is_deleted(&self, _split: usize) -> bool {
        false
    }

    /// Returns whether the positions cover exactly the rows returned so far. While they do not, as
    /// within a transaction, barriers wait. The answer may change only with a fetch.
    fn can_checkpoint(&self) -> bool {
        true
    }

    /// Returns whether the reader is within a set of rows that have no order, such as the files of a
    /// snapshot. The watermark waits for the end of the set.
    #[doc(hidden)]
    fn holds_watermark(&self) -> bool {
        false
    }

    /// Announces the barrier of a tick to a [ticked](SplitEnumerator::is_ticked) reader that has a
    /// split. The reader returns the changes up to the tick, and cannot
    /// [checkpoint](Self::can_checkpoint) until it has. The next tick comes after that barrier.
    #[doc(hidden)]
    fn tick(&mut self, _at: Timestamp) {}

    /// Like [`tick`](Self::tick), but the reader returns only its share of the changes after `previous`.
    /// The readers of all subtasks get this call.
    #[doc(hidden)]
    fn divided_tick(&mut self, _previous: Timestamp, at: Timestamp) {
        self.tick(at);
    }

    /// Returns the watermark after the rows returned so far, if it does not come from the rows.
    fn progress(&self) -> Option<TimestampMs> {
        None
    }

    /// Returns how many bytes of log the other system keeps for this reader, if that is known.
    fn retained_bytes(&self) -> Option<u64> {
        None
    }

    /// Returns why the source is not being read now, such as a server that cannot be reached, or an
    /// open transaction that the reader waits for. The text is for users, and has no secret. It may
    /// change without a fetch.
    #[doc(hidden)]
    fn obstacle(&self) -> Option<String> {
        None
    }

    /// Returns how often the server has confirmed the lags, if a server that hangs is noticed only after a timeout.
    /// The clock then advances a watermark only up to the last confirmation.
    #[doc(hidden)]
    fn confirmations(&self) -> Option<u64> {
        None
    }

    /// Reports that a checkpoint with these positions has been committed. It must not wait.
    fn checkpoint_committed(&mut self, _splits: &[Split]) {}

    /// Waits until the last committed positions have been delivered. It is called once, after the
    /// reader's task has ended, and is dropped after a few seconds.
    async fn close(&mut self) {}

    /// Returns the estimated memory held between reads, in bytes.
    fn memory_bytes(&self) -> usize;
}

/// Makes a [`Source`] of an enumerator. Streaming tasks use the enumerator itself. Batch queries
/// and lookups open one reader for each split.
pub fn enumerated(enumerator: Arc<dyn SplitEnumerator>) -> SourceRef {
    Arc::new(Enumerated(enumerator))
}

#[derive(Debug)]
struct Enumerated(Arc<dyn SplitEnumerator>);

#[async_trait]
impl Source for Enumerated {
    fn bounded(&self) -> bool {
        self.0.bounded()
    }

    async fn splits(&self, _parallelism: usize) -> Result<Vec<Split>> {
        self.0.initial_splits().await
    }

    async fn open(&self, split: &Split) -> Result<Box<dyn SplitReader>> {
        let mut reader = self.0.reader().await?;
        reader.add(split)?;
        Ok(Box::new(OneSplit { reader, details: RowDetails::default(), has_ended: false }))
    }

    async fn check_restore(&self, splits: &[Split]) -> Result<()> {
        self.0.check_restore(splits).await
    }

    fn enumerator(&self) -> Option<Arc<dyn SplitEnumerator>> {
        Some(Arc::clone(&self.0))
    }
}

struct OneSplit {
    reader: Box<dyn SourceReader>,
    details: RowDetails,
    has_ended: bool,
}

#[async_trait]
impl SplitReader for OneSplit {
    async fn read(&mut self) -> Result<Read> {
        if self.has_ended {
            return Ok(Read::End);
        }
        let fetch = self.reader.read(&[0]).await?;
        self.details = fetch.details;
        self.has_ended = fetch.is_last;
        Ok(Read::Rows(fetch.rows))
    }

    fn take_details(&mut self) -> RowDetails {
        std::mem::take(&mut self.details)
    }

    fn position(&self) -> String {
        self.reader.position(0)
    }

    fn skipped_rows(&self) -> u64 {
        0
    }

    fn memory_bytes(&self) -> usize {
        self.reader.memory_bytes()
    }
}
