//! Partitions a task's output among the receivers of an edge, and buffers it.
//!
//! Rows are coalesced per receiver into batches of [`TARGET_BATCH_ROWS`]. A smaller batch is sent
//! if the receiver's queue is empty, after the buffer timeout, before a barrier and at the end. A
//! watermark is sent after the rows that precede it, but does not itself flush them.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, RecordBatch, UInt32Array};
use arrow::compute::BatchCoalescer;
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};

use crate::batch::size::row_bytes;
use crate::batch::{Batch, TARGET_BATCH_ROWS};
use crate::graph::{ChangelogMode, Edge, Partitioning};
use crate::hash::{hash_columns, key_group, subtask_of};
use crate::task::{Message, OutputChannels, Sender};
use crate::time::{Instant, Watermark};
use crate::{Epoch, Error, Result};

/// Batches of at least this many rows are not coalesced.
const LARGE_BATCH_ROWS: usize = TARGET_BATCH_ROWS / 4;

/// One output edge of a task.
pub(crate) struct EdgeWriter {
    partitioning: Partitioning,
    key_group_count: u16,
    receivers: Vec<Receiver>,
    /// The next receiver for round robin.
    turn: usize,
    hashes: Vec<u64>,
    /// Row numbers by receiver, kept to reuse their memory.
    indices: Vec<Vec<u32>>,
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
        let hashed = match &edge.partitioning {
            Partitioning::Hash(keys) if wants_hashes && channels.senders.len() > 1 => &keys[..],
            _ => &[],
        };
        let receivers = channels
            .senders
            .into_iter()
            .map(|sender| Receiver {
                sender,
                buffer: Coalescer::new(&edge.schema, edge.changelog, hashed),
                waiting_since: None,
                marked: None,
                latest: None,
            })
            .collect::<Vec<_>>();
        Self {
            partitioning: edge.partitioning.clone(),
            key_group_count,
            indices: vec![Vec::new(); receivers.len()],
            receivers,
            turn: 0,
            hashes: Vec::new(),
        }
    }

    /// Partitions a batch among the receivers and sends the batches that are full.
    ///
    /// # Errors
    /// `Closed` if a receiver is gone.
    pub(crate) async fn write(&mut self, batch: &Batch, now: Instant) -> Result<()> {
        match &self.partitioning {
            Partitioning::Broadcast => {
                for receiver in &mut self.receivers {
                    receiver.push(batch.clone(), now)?;
                }
            }
            Partitioning::Hash(keys) if self.receivers.len() > 1 => {
                let keys =
                    keys.iter().map(|key| Arc::clone(batch.column(*key))).collect::<Vec<_>>();
                self.scatter(batch, &keys, now)?;
            }
            _ => {
                let turn = self.turn;
                self.turn = (turn + 1) % self.receivers.len();
                self.receivers[turn].push(batch.clone(), now)?;
            }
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

    fn scatter(&mut self, batch: &Batch, keys: &[ArrayRef], now: Instant) -> Result<()> {
        if keys.is_empty() {
            return self.receivers[0].push(batch.clone(), now);
        }
        hash_columns(keys, &mut self.hashes)?;
        self.indices.iter_mut().for_each(Vec::clear);
        let (count, groups) = (self.receivers.len(), self.key_group_count);
        for (row, hash) in self.hashes.iter().enumerate() {
            let subtask = subtask_of(key_group(*hash, groups), count, groups);
            self.indices[subtask].push(row as u32);
        }
        for (receiver, indices) in self.receivers.iter_mut().zip(&self.indices) {
            let mut part = match indices.len() {
                0 => continue,
                all if all == batch.num_rows() => batch.clone(),
                _ => batch.take(&UInt32Array::from(indices.clone()))?,
            };
            if !receiver.buffer.hashed.is_empty() {
                let hashes: Vec<_> = indices.iter().map(|row| self.hashes[*row as usize]).collect();
                part = part.with_hashes(&receiver.buffer.hashed, hashes.into());
            }
            receiver.push(part, now)?;
        }
        Ok(())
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
        while let Some(batch) = self.buffer.next_completed()? {
            self.send_batch(batch).await?;
        }
        self.send_reached_watermark().await?;
        if self.buffer.waiting_rows() == 0 && self.marked.is_none() {
            self.waiting_since = None;
        }
        Ok(())
    }

    async fn send_batch(&mut self, batch: Batch) -> Result<()> {
        let rows = batch.num_rows();
        if let Some((_, before)) = &mut self.marked {
            // A batch may hold rows from both sides of the watermark, which is sent after it.
            *before = before.saturating_sub(rows);
        }
        self.sender.send(Message::Data(batch)).await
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
struct Coalescer {
    batches: BatchCoalescer,
    weighted: bool,
    /// The columns whose hashes are sent with the rows, if any.
    hashed: Vec<usize>,
    rows_waiting: usize,
    bytes_waiting: usize,
    schema: SchemaRef,
}

impl Coalescer {
    fn new(schema: &SchemaRef, changelog: ChangelogMode, hashed: &[usize]) -> Self {
        let weighted = changelog == ChangelogMode::Retract;
        let mut fields = schema.fields().to_vec();
        if weighted {
            fields.push(Arc::new(Field::new("__weight", DataType::Int8, false)));
        }
        if !hashed.is_empty() {
            fields.push(Arc::new(Field::new("__hash", DataType::UInt64, false)));
        }
        let batches = BatchCoalescer::new(Arc::new(Schema::new(fields)), TARGET_BATCH_ROWS)
            .with_biggest_coalesce_batch_size(Some(LARGE_BATCH_ROWS));
        let schema = Arc::clone(schema);
        Self {
            batches,
            weighted,
            hashed: hashed.to_vec(),
            rows_waiting: 0,
            bytes_waiting: 0,
            schema,
        }
    }

    fn waiting_rows(&self) -> usize {
        self.rows_waiting
    }

    fn push(&mut self, batch: Batch) -> Result<()> {
        let num_rows = batch.num_rows();
        let hashes = batch.hashes_of(&self.hashed).cloned();
        let (rows, weights) = batch.into_parts();
        let mut columns = rows.columns().to_vec();
        if self.weighted {
            let weights = weights.unwrap_or_else(|| vec![1; num_rows].into());
            columns.push(Arc::new(weights));
        } else if weights.is_some() {
            return Err(Error::Internal("weights on an append-only edge".to_owned()));
        }
        columns.extend(hashes.map(|hashes| Arc::new(hashes) as ArrayRef));
        let rows = with_columns(&self.batches.schema(), columns, num_rows)?;
        self.rows_waiting += num_rows;
        self.bytes_waiting += row_bytes(&rows);
        self.batches.push_batch(rows).map_err(|error| Error::compute("gather rows", error))
    }

    fn finish(&mut self) -> Result<()> {
        self.batches.finish_buffered_batch().map_err(|error| Error::compute("gather rows", error))
    }

    fn next_completed(&mut self) -> Result<Option<Batch>> {
        let Some(rows) = self.batches.next_completed_batch() else { return Ok(None) };
        let num_rows = rows.num_rows();
        let left = self.rows_waiting - num_rows;
        // An estimate that assumes rows of equal size.
        self.bytes_waiting = (self.bytes_waiting / self.rows_waiting.max(1)) * left;
        self.rows_waiting = left;
        let (_, mut columns, _) = rows.into_parts();
        // The coalescer reserves a full batch, and 1 MiB per string column. An operator that stores
        // these rows would retain all of it.
        columns.iter_mut().for_each(Array::shrink_to_fit);
        let hashes = columns.pop_if(|_| !self.hashed.is_empty());
        let weights = columns.pop_if(|_| self.weighted);
        let rows = with_columns(&self.schema, columns, num_rows)?;
        let batch = match weights {
            Some(weights) => Batch::changes(rows, weights.as_primitive().clone())?,
            None => Batch::insert(rows),
        };
        Ok(Some(match hashes {
            Some(hashes) => batch.with_hashes(&self.hashed, hashes.as_primitive().clone()),
            None => batch,
        }))
    }
}

/// Creates a batch of `num_rows` rows, which may have no columns.
fn with_columns(
    schema: &SchemaRef,
    columns: Vec<ArrayRef>,
    num_rows: usize,
) -> Result<RecordBatch> {
    let options = arrow::array::RecordBatchOptions::new().with_row_count(Some(num_rows));
    RecordBatch::try_new_with_options(Arc::clone(schema), columns, &options)
        .map_err(|error| Error::compute("build a batch for an exchange", error))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Int64Array, StringViewArray};

    use super::*;
    use crate::StageId;
    use crate::batch::size::held_bytes;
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
            ["8192 rows", "watermark 0", "8192 rows", "watermark 7"]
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

    #[test]
    fn rows_that_trickle_hold_no_room_for_others() {
        let texts = (0..100).map(|row| format!("a text too long for a view, row {row}"));
        let texts: ArrayRef = Arc::new(StringViewArray::from_iter_values(texts));
        let numbers: ArrayRef = Arc::new(Int64Array::from_iter_values(0..100));
        let rows = RecordBatch::try_from_iter([("text", texts), ("n", numbers)]).unwrap();
        let mut buffer = Coalescer::new(&rows.schema(), ChangelogMode::AppendOnly, &[]);
        for row in (0..100).map(|at| rows.slice(at, 1)) {
            buffer.push(Batch::insert(row.clone())).unwrap();
            buffer.finish().unwrap();
            let sent = buffer.next_completed().unwrap().unwrap();
            assert_eq!(sent.rows(), &row);
            assert!(held_bytes(sent.rows()) < 200, "{}", held_bytes(sent.rows()));
        }
    }
}
