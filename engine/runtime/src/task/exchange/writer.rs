//! Buffers a task's output, and partitions it among the receivers of an edge.
//!
//! Rows are coalesced into full batches before they are divided. A smaller batch is sent if the
//! receivers have taken the earlier ones, after the buffer timeout, before a barrier and at the end. A
//! watermark is sent after the rows that precede it, but does not itself flush them.

use std::ops::Range;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{ChangelogMode, Edge, Partitioning};
use rainstorm_core::time::{Instant, Watermark};
use rainstorm_core::{Epoch, Error, Result};

use super::gather::{Gathered, SharedRows, Slice, detach};
use super::scatter::{Divided, Scatter};
use crate::task::{Message, OutputChannels, Sender};

/// A channel is charged at least its even share of a batch divided by this. Otherwise, many tiny parts
/// in a slow channel would each retain a whole batch.
const TINY_DIVISOR: usize = 4;

/// One output edge of a task. Its receivers are numbered in the order of its channels.
pub(crate) struct EdgeWriter {
    schema: SchemaRef,
    changelog: ChangelogMode,
    route: Route,
    channels: Vec<Sender>,
    receivers: usize,
    buffer: Gathered,
    /// The last watermark that follows buffered rows.
    watermark: Option<Watermark>,
    /// When the oldest unsent row was buffered.
    waiting_since: Option<Instant>,
}

enum Route {
    Hash(Scatter),
    Broadcast,
    /// With the next receiver.
    RoundRobin(usize),
    First,
}

impl EdgeWriter {
    /// With `wants_hashes`, hash-partitioned rows carry their hashes to receivers in this process.
    pub(crate) fn new(
        edge: &Edge,
        OutputChannels { senders: channels, .. }: OutputChannels,
        key_group_count: u16,
        wants_hashes: bool,
    ) -> Self {
        let mut subtasks: Vec<_> = channels.iter().flat_map(Sender::receivers).copied().collect();
        if subtasks.len() == channels.len() {
            // A channel that was made by hand does not know its subtask.
            subtasks = (0..channels.len()).collect();
        }
        let route = match &edge.partitioning {
            Partitioning::Hash(keys) if subtasks.len() > 1 && !keys.is_empty() => {
                Route::Hash(Scatter::new(keys, &subtasks, key_group_count, wants_hashes))
            }
            // The first channel begins with subtask 0.
            Partitioning::Hash(_) | Partitioning::Forward => Route::First,
            Partitioning::RoundRobin => Route::RoundRobin(0),
            Partitioning::Broadcast => Route::Broadcast,
        };
        Self {
            schema: Arc::clone(&edge.schema),
            changelog: edge.changelog,
            route,
            channels,
            receivers: subtasks.len(),
            buffer: Gathered::default(),
            watermark: None,
            waiting_since: None,
        }
    }

    /// Buffers a batch, and sends what is full.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn write(&mut self, batch: &Batch, now: Instant) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let batch = self.conform(batch)?;
        let bytes = batch.memory_bytes();
        let slice = Slice::whole(batch, bytes);
        if !self.buffer.accepts(&slice) {
            self.send_buffer().await?;
        }
        self.waiting_since.get_or_insert(now);
        self.buffer.push(slice);
        if self.buffer.is_large() { self.send_buffer().await } else { Ok(()) }
    }

    /// Sends a watermark after the rows before it.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn watermark(&mut self, watermark: Watermark) -> Result<()> {
        self.watermark = Some(watermark);
        if self.buffer.rows == 0 { self.send_buffer().await } else { Ok(()) }
    }

    /// Sends the buffered data if `when` holds.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn flush(&mut self, when: FlushWhen) -> Result<()> {
        let is_due = self.waiting_since.is_some_and(|since| match when {
            FlushWhen::Drained => self.channels.iter().all(Sender::is_drained),
            FlushWhen::WaitingSince(limit) => since <= limit,
        });
        if is_due { self.send_buffer().await } else { Ok(()) }
    }

    /// Sends a control message to all receivers, after the buffered data.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn broadcast(&mut self, message: &Control) -> Result<()> {
        self.send_buffer().await?;
        self.send_to_all(message.to_message()).await
    }

    /// Returns when the oldest unsent data was buffered.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        self.waiting_since
    }

    /// Returns the bytes being coalesced, plus those queued for other processes, which no local
    /// receiver counts.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.buffer.bytes + self.channels.iter().map(Sender::leaving_bytes).sum::<usize>()
    }

    async fn send_buffer(&mut self) -> Result<()> {
        let (rows, bytes) = (self.buffer.rows, self.buffer.bytes);
        self.waiting_since = None;
        if let Some(batch) = self.buffer.take()? {
            for (shared, ranges) in self.divide(batch)? {
                self.send_parts(&shared, &ranges, (rows, bytes)).await?;
            }
        }
        let Some(watermark) = self.watermark.take() else { return Ok(()) };
        self.send_to_all(Message::Watermark(watermark)).await
    }

    fn divide(&mut self, batch: Batch) -> Result<Vec<Divided>> {
        let (all, mut ranges) = (0..batch.num_rows(), vec![0..0; self.receivers]);
        match &mut self.route {
            Route::Hash(scatter) => return scatter.divide(&batch),
            Route::Broadcast => ranges.fill(all),
            Route::RoundRobin(turn) => {
                ranges[*turn] = all;
                *turn = (*turn + 1) % self.receivers;
            }
            Route::First => ranges[0] = all,
        }
        Ok(vec![(SharedRows::new(batch), ranges)])
    }

    /// Gives each channel the ranges of its receivers. `rows` and `bytes` are those of the whole batch.
    async fn send_parts(
        &mut self,
        shared: &Arc<SharedRows>,
        mut ranges: &[Range<usize>],
        (rows, bytes): (usize, usize),
    ) -> Result<()> {
        let least = bytes / self.channels.len() / TINY_DIVISOR;
        for channel in &mut self.channels {
            let own;
            (own, ranges) = ranges.split_at(channel.width());
            let count: usize = own.iter().map(Range::len).sum();
            if count > 0 {
                let bytes = (bytes * count / rows).clamp(least, bytes);
                channel.send_shared(Arc::clone(shared), own.to_vec(), bytes).await?;
            }
        }
        Ok(())
    }

    async fn send_to_all(&mut self, message: Message) -> Result<()> {
        for channel in &mut self.channels {
            channel.send(message.clone()).await?;
        }
        Ok(())
    }

    /// Gives a batch the schema of the edge, and weights if the edge has retractions.
    fn conform(&self, batch: &Batch) -> Result<Batch> {
        let (columns, count) = (batch.rows().columns().to_vec(), batch.num_rows());
        let rows = record_batch(Arc::clone(&self.schema), columns, count)
            .map_err(|error| Error::compute("build a batch for an exchange", error))?;
        detach(match (self.changelog, batch.weights()) {
            (ChangelogMode::AppendOnly, None) => Batch::insert(rows),
            (ChangelogMode::AppendOnly, Some(_)) => {
                return Err(Error::Internal("weights on an append-only edge".to_owned()));
            }
            (ChangelogMode::Retract, weights) => {
                Batch::changes(rows, weights.cloned().unwrap_or_else(|| vec![1; count].into()))?
            }
        })
    }
}

/// When buffered rows are sent.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FlushWhen {
    /// If the receivers have taken the earlier ones.
    Drained,
    /// If the first was buffered at or before this instant.
    WaitingSince(Instant),
}

/// A message that is sent to all receivers.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Control {
    /// See [`Message::Idle`].
    Idle,
    /// See [`Message::Barrier`].
    Barrier(Epoch),
    /// See [`Message::End`].
    End,
}

impl Control {
    fn to_message(self) -> Message {
        match self {
            Self::Idle => Message::Idle,
            Self::Barrier(epoch) => Message::Barrier(epoch),
            Self::End => Message::End,
        }
    }
}

#[cfg(test)]
mod tests {
    use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
    use arrow::datatypes::{DataType, Field, Schema};
    use rainstorm_core::StageId;
    use rainstorm_core::hash::hash_columns;

    use super::*;
    use crate::task::{Receiver as ChannelReceiver, channel};

    const NOW: Instant = Instant::from_millis(0);

    fn writer(partitioning: Partitioning, receivers: usize) -> (EdgeWriter, Vec<ChannelReceiver>) {
        let schema = Arc::new(Schema::new(vec![Field::new("a", DataType::Int64, false)]));
        let edge = Edge {
            from: StageId(0),
            to: StageId(1),
            port: 0,
            partitioning,
            schema,
            changelog: ChangelogMode::AppendOnly,
        };
        let (senders, ends) = (0..receivers).map(|_| channel(1 << 24)).unzip();
        (EdgeWriter::new(&edge, OutputChannels { edge: 0, senders }, 256, true), ends)
    }

    fn rows(values: impl IntoIterator<Item = i64>) -> Batch {
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(values));
        let schema = Arc::new(Schema::new(vec![Field::new("a", DataType::Int64, false)]));
        Batch::insert(RecordBatch::try_new(schema, vec![column]).expect("one column"))
    }

    async fn received(mut end: ChannelReceiver) -> Vec<String> {
        let mut found = Vec::new();
        while let Some(message) = end.recv().await {
            found.push(match message {
                Message::Data(batch) => format!("{} rows", batch.num_rows()),
                Message::Watermark(watermark) => format!("watermark {}", watermark.0),
                other => format!("{other:?}"),
            });
        }
        found
    }

    #[tokio::test]
    async fn gathered_rows_carry_their_own_hashes() {
        let (mut writer, ends) = writer(Partitioning::Hash(vec![0]), 2);
        writer.write(&rows(0..10), NOW).await.expect("open");
        writer.write(&rows(50..70), NOW).await.expect("open");
        writer.flush(FlushWhen::Drained).await.expect("open");
        for mut end in ends {
            let Some(Message::Data(batch)) = end.recv().await else { panic!("no rows") };
            let mut expected = Vec::new();
            hash_columns(batch.rows().columns(), &mut expected).expect("numbers");
            assert_eq!(batch.hashes_of(&[0]), Some(&expected.into()));
            assert_eq!((batch.hashes_of(&[1]), batch.slice(0, 1).hashes_of(&[0])), (None, None));
        }
    }

    #[tokio::test]
    async fn a_watermark_goes_after_the_rows_before_it_and_does_not_force_them_out() {
        let (mut writer, mut ends) = writer(Partitioning::Forward, 1);
        writer.write(&rows(0..10), NOW).await.expect("open");
        writer.watermark(Watermark(5)).await.expect("open");
        assert!(writer.channels[0].is_drained(), "nothing has been sent yet");
        writer.write(&rows(0..10), NOW).await.expect("open");
        writer.flush(FlushWhen::Drained).await.expect("open");
        writer.broadcast(&Control::End).await.expect("open");
        drop(writer);
        assert_eq!(received(ends.remove(0)).await, ["20 rows", "watermark 5", "End"]);
    }

    #[tokio::test]
    async fn a_watermark_is_sent_under_load_without_a_flush() {
        let (mut writer, mut ends) = writer(Partitioning::Forward, 1);
        for turn in 0..20 {
            writer.write(&rows(0..1000), NOW).await.expect("open");
            writer.watermark(Watermark(turn)).await.expect("open");
        }
        drop(writer);
        assert_eq!(
            received(ends.remove(0)).await,
            ["8000 rows", "watermark 7", "8000 rows", "watermark 15"]
        );
    }

    #[tokio::test]
    async fn equal_keys_go_to_the_same_receiver_and_no_row_is_lost() {
        let (mut writer, ends) = writer(Partitioning::Hash(vec![0]), 3);
        for _ in 0..4 {
            writer.write(&rows(0..1000), NOW).await.expect("open");
        }
        writer.broadcast(&Control::End).await.expect("open");
        drop(writer);
        let mut counts = std::collections::BTreeMap::<i64, (usize, usize)>::new();
        for (index, mut end) in ends.into_iter().enumerate() {
            while let Some(Message::Data(batch)) = end.recv().await {
                let column = batch.column(0).as_primitive::<arrow::datatypes::Int64Type>().clone();
                for value in column.values() {
                    let entry = counts.entry(*value).or_insert((index, 0));
                    assert_eq!(entry.0, index, "key {value} went to two receivers");
                    entry.1 += 1;
                }
            }
        }
        assert_eq!(counts.len(), 1000);
        assert!(counts.values().all(|(_, count)| *count == 4));
    }
}
