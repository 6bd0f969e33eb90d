//! Partitions a task's output among the receivers of an edge, and buffers it.
//!
//! Rows are coalesced per receiver into full batches. A smaller batch is sent
//! if the receiver's queue is empty, after the buffer timeout, before a barrier and at the end. A
//! watermark is sent after the rows that precede it, but does not itself flush them.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::batch::{Batch, record_batch};
use rainstorm_core::graph::{ChangelogMode, Edge, Partitioning};
use rainstorm_core::time::{Instant, Watermark};
use rainstorm_core::{Epoch, Error, Result};

use super::gather::{Gathered, detach};
use super::scatter::Scatter;
use crate::task::{Message, OutputChannels, Sender};

/// One output edge of a task.
pub(crate) struct EdgeWriter {
    schema: SchemaRef,
    changelog: ChangelogMode,
    is_broadcast: bool,
    /// `None` unless rows are divided by their keys.
    scatter: Option<Scatter>,
    receivers: Vec<Receiver>,
    /// The next receiver for round robin.
    turn: usize,
}

struct Receiver {
    sender: Sender,
    buffer: Coalescer,
    /// When the oldest unsent row or watermark was buffered.
    waiting_since: Option<Instant>,
    /// A watermark and the number of rows that have to be sent before it.
    marked: Option<(Watermark, usize)>,
    /// A later watermark than the marked one.
    latest: Option<Watermark>,
}

impl EdgeWriter {
    /// With `wants_hashes`, hash-partitioned rows carry their hashes to receivers in this process.
    pub(crate) fn new(
        edge: &Edge,
        channels: OutputChannels,
        key_group_count: u16,
        wants_hashes: bool,
    ) -> Self {
        let count = channels.senders.len();
        let scatter = match &edge.partitioning {
            Partitioning::Hash(keys) if count > 1 => {
                Some(Scatter::new(keys, count, key_group_count, wants_hashes))
            }
            _ => None,
        };
        let receivers = channels
            .senders
            .into_iter()
            .map(|sender| Receiver {
                sender,
                buffer: Coalescer::default(),
                waiting_since: None,
                marked: None,
                latest: None,
            })
            .collect::<Vec<_>>();
        Self {
            schema: Arc::clone(&edge.schema),
            changelog: edge.changelog,
            is_broadcast: edge.partitioning == Partitioning::Broadcast,
            scatter,
            receivers,
            turn: 0,
        }
    }

    /// Partitions a batch among the receivers and sends the batches that are full.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn write(&mut self, batch: &Batch, now: Instant) -> Result<()> {
        if batch.is_empty() {
            return Ok(());
        }
        let batch = self.conform(batch)?;
        if let Some(scatter) = &mut self.scatter {
            for (receiver, part) in scatter.divide(&batch)? {
                self.receivers[receiver].push(part, now)?;
            }
        } else if self.is_broadcast {
            for receiver in &mut self.receivers {
                receiver.push(batch.clone(), now)?;
            }
        } else {
            let turn = self.turn;
            self.turn = (turn + 1) % self.receivers.len();
            self.receivers[turn].push(batch, now)?;
        }
        for receiver in &mut self.receivers {
            receiver.send_completed().await?;
        }
        Ok(())
    }

    /// Buffers a watermark, which is sent after the rows before it.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn watermark(&mut self, watermark: Watermark, now: Instant) -> Result<()> {
        for receiver in &mut self.receivers {
            receiver.watermark(watermark, now);
            receiver.send_completed().await?;
        }
        Ok(())
    }

    /// Sends the buffered data of the receivers that `when` selects.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn flush(&mut self, when: FlushWhen) -> Result<()> {
        for receiver in &mut self.receivers {
            let due = match when {
                FlushWhen::Drained => {
                    receiver.waiting_since.is_some() && receiver.sender.is_drained()
                }
                FlushWhen::WaitingSince(limit) => {
                    receiver.waiting_since.is_some_and(|since| since <= limit)
                }
            };
            if due {
                receiver.flush().await?;
            }
        }
        Ok(())
    }

    /// Sends a control message to all receivers, after their buffered data.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn broadcast(&mut self, message: &Control) -> Result<()> {
        for receiver in &mut self.receivers {
            receiver.flush().await?;
            receiver.sender.send(message.to_message()).await?;
        }
        Ok(())
    }

    /// Returns when the oldest unsent data was buffered.
    pub(crate) fn waiting_since(&self) -> Option<Instant> {
        self.receivers.iter().filter_map(|receiver| receiver.waiting_since).min()
    }

    /// Returns the bytes being coalesced, plus those queued for other processes, which no local
    /// receiver counts.
    pub(crate) fn memory_bytes(&self) -> usize {
        let bytes =
            |receiver: &Receiver| receiver.buffer.bytes_waiting + receiver.sender.leaving_bytes();
        self.receivers.iter().map(bytes).sum()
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

/// Which receivers are flushed.
#[derive(Debug, Clone, Copy)]
pub(crate) enum FlushWhen {
    /// Those whose queue is empty.
    Drained,
    /// Those with data buffered at or before this instant.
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

impl Receiver {
    fn push(&mut self, batch: Batch, now: Instant) -> Result<()> {
        self.waiting_since.get_or_insert(now);
        self.buffer.push(batch)
    }

    fn watermark(&mut self, watermark: Watermark, now: Instant) {
        self.waiting_since.get_or_insert(now);
        match self.marked {
            None => self.marked = Some((watermark, self.buffer.waiting_rows())),
            Some(_) => self.latest = Some(watermark),
        }
    }

    /// Sends the full batches, and the watermark once all rows before it have been sent.
    async fn send_completed(&mut self) -> Result<()> {
        while let Some((batch, bytes)) = self.buffer.next_completed() {
            self.send_batch(batch, bytes).await?;
        }
        self.send_reached_watermark().await?;
        if self.buffer.waiting_rows() == 0 && self.marked.is_none() {
            self.waiting_since = None;
        }
        Ok(())
    }

    async fn send_batch(&mut self, batch: Batch, bytes: usize) -> Result<()> {
        let rows = batch.num_rows();
        if let Some((_, before)) = &mut self.marked {
            // A batch may hold rows from both sides of the watermark, which is sent after it.
            *before = before.saturating_sub(rows);
        }
        self.sender.send_sized(Message::Data(batch), bytes).await
    }

    async fn send_reached_watermark(&mut self) -> Result<()> {
        while let Some((watermark, 0)) = self.marked {
            self.sender.send(Message::Watermark(watermark)).await?;
            self.marked = self.latest.take().map(|latest| (latest, self.buffer.waiting_rows()));
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<()> {
        self.buffer.finish()?;
        self.send_completed().await
    }
}

/// Coalesces the rows for one receiver into batches of the target size.
#[derive(Default)]
struct Coalescer {
    /// Each with its size in bytes.
    completed: VecDeque<(Batch, usize)>,
    open: Gathered,
    rows_waiting: usize,
    bytes_waiting: usize,
}

impl Coalescer {
    fn waiting_rows(&self) -> usize {
        self.rows_waiting
    }

    fn push(&mut self, batch: Batch) -> Result<()> {
        let bytes = batch.memory_bytes();
        if !self.open.accepts(&batch, bytes) {
            self.finish()?;
        }
        self.rows_waiting += batch.num_rows();
        self.bytes_waiting += bytes;
        self.open.push(batch, bytes);
        if self.open.is_large() { self.finish() } else { Ok(()) }
    }

    fn finish(&mut self) -> Result<()> {
        let bytes = self.open.bytes;
        self.completed.extend(self.open.take()?.map(|batch| (batch, bytes)));
        Ok(())
    }

    fn next_completed(&mut self) -> Option<(Batch, usize)> {
        let (batch, bytes) = self.completed.pop_front()?;
        self.rows_waiting -= batch.num_rows();
        self.bytes_waiting -= bytes;
        Some((batch, bytes))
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
        writer.watermark(Watermark(5), NOW).await.expect("open");
        assert!(writer.receivers[0].sender.is_drained(), "nothing has been sent yet");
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
            writer.watermark(Watermark(turn), NOW).await.expect("open");
        }
        drop(writer);
        assert_eq!(
            received(ends.remove(0)).await,
            ["8000 rows", "watermark 0", "8000 rows", "watermark 7"]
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
