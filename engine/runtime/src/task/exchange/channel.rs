//! A channel carries the rows of one edge from some subtasks to some others, bounded in bytes.
//!
//! Each receiver gets the rows of each sender in order. It sees the senders as one.

use std::future::poll_fn;
use std::ops::Range;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use rainstorm_core::Result;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::sync::lock;
use rainstorm_core::time::Watermark;

use super::gather::{SharedRows, Slice, concatenate};
use super::queues::{FULL_ROWS, Item, Queues, Rows};
use crate::task::Message;

/// A message to another process takes no further batch beyond this size.
const PACKET_BYTES: usize = 2 << 20;

/// Creates a channel that accepts messages while fewer than `capacity_bytes` are queued. The last
/// message may exceed the capacity, so a batch of any size passes.
#[must_use]
pub fn channel(capacity_bytes: usize) -> (Sender, Receiver) {
    let channel = Channel::new(1, &[0], false, capacity_bytes);
    (channel.sender(0), channel.receiver(0, None))
}

/// What a channel to or from another process carries.
#[doc(hidden)]
#[derive(Debug)]
pub enum Packet {
    /// A batch, and the rows of it that each receiver gets.
    Rows(Batch, Vec<Range<usize>>),
    /// A message without rows, which all receivers get.
    Control(Message),
}

#[derive(Debug)]
pub(super) struct Channel {
    queues: Mutex<Queues>,
    senders: usize,
    /// The receiving subtasks.
    receivers: Vec<usize>,
    /// Whether they are in another process. One [`Receiver`] then stands for all of them.
    is_leaving: bool,
}

impl Channel {
    pub(super) fn new(
        senders: usize,
        receivers: &[usize],
        is_leaving: bool,
        capacity_bytes: usize,
    ) -> Arc<Self> {
        let queues = Queues::new(senders, (!is_leaving).then_some(receivers.len()), capacity_bytes);
        Arc::new(Self { queues: queues.into(), senders, receivers: receivers.to_vec(), is_leaving })
    }

    /// Creates an end. Each is created once.
    pub(super) fn sender(self: &Arc<Self>, index: usize) -> Sender {
        Sender { channel: Arc::clone(self), index }
    }

    pub(super) fn receiver(self: &Arc<Self>, index: usize, edge: Option<usize>) -> Receiver {
        Receiver { channel: Arc::clone(self), index, edge, watermark: None }
    }

    /// Changes the queues, and then wakes the tasks that this concerns.
    fn change<T>(&self, change: impl FnOnce(&mut Queues) -> T) -> T {
        let mut queues = lock(&self.queues);
        let (result, woken) = (change(&mut queues), std::mem::take(&mut queues.woken));
        drop(queues);
        woken.into_iter().for_each(Waker::wake);
        result
    }
}

/// The sending end of a channel. Dropping it without [`Message::End`] means that the sender failed.
#[derive(Debug)]
pub struct Sender {
    channel: Arc<Channel>,
    index: usize,
}

/// The receiving end of a channel.
#[derive(Debug)]
pub struct Receiver {
    channel: Arc<Channel>,
    index: usize,
    /// The index of its edge in the job graph, if that is known.
    pub(super) edge: Option<usize>,
    /// The last watermark among its packets.
    watermark: Option<Watermark>,
}

/// What a task receives.
#[derive(Debug)]
pub(super) enum Received {
    Rows(Slice),
    Control(Message),
}

impl Sender {
    /// Sends a message to all receivers, waiting while the queue is full.
    ///
    /// # Errors
    /// `Closed` if a receiver was dropped.
    pub async fn send(&mut self, message: Message) -> Result<()> {
        let Message::Data(batch) = message else {
            return self.push(|queues, sender| queues.push_control(sender, message)).await;
        };
        let (ranges, bytes) = (vec![0..batch.num_rows(); self.width()], batch.memory_bytes());
        self.send_rows(batch, ranges, bytes).await
    }

    /// Sends each receiver a range of a batch whose size is known.
    ///
    /// # Errors
    /// `Closed` if a receiver was dropped.
    #[doc(hidden)]
    pub async fn send_rows(
        &mut self,
        batch: Batch,
        ranges: Vec<Range<usize>>,
        bytes: usize,
    ) -> Result<()> {
        self.send_shared(SharedRows::new(batch), ranges, bytes).await
    }

    pub(super) async fn send_shared(
        &mut self,
        rows: Arc<SharedRows>,
        ranges: Vec<Range<usize>>,
        bytes: usize,
    ) -> Result<()> {
        self.push(|queues, sender| queues.push_rows(sender, (rows, ranges), bytes)).await
    }

    async fn push(&mut self, push: impl FnOnce(&mut Queues, usize)) -> Result<()> {
        let mut push = Some(push);
        poll_fn(|context| {
            self.channel.change(|queues| {
                let ready = queues.poll_ready(self.index, context);
                ready.map_ok(|()| push.take().map_or((), |push| push(queues, self.index)))
            })
        })
        .await
    }

    /// Returns the number of receivers.
    #[doc(hidden)]
    #[must_use]
    pub fn width(&self) -> usize {
        self.channel.receivers.len()
    }

    /// Returns how many bytes the channel holds before its senders wait.
    #[doc(hidden)]
    #[must_use]
    pub fn capacity_bytes(&self) -> usize {
        lock(&self.channel.queues).capacity_bytes
    }

    pub(super) fn receivers(&self) -> &[usize] {
        &self.channel.receivers
    }

    /// Returns its share of the queued bytes if the receivers are in another process, and otherwise 0.
    pub(crate) fn leaving_bytes(&self) -> usize {
        let Channel { queues, senders, is_leaving, .. } = &*self.channel;
        if *is_leaving { lock(queues).bytes / senders } else { 0 }
    }

    /// Returns whether the receivers have taken its rows, and are waiting for more.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        lock(&self.channel.queues).is_drained(self.index)
    }
}

impl Receiver {
    /// Returns its share of the bytes that are queued.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        lock(&self.channel.queues).bytes / self.channel.receivers.len()
    }

    /// Receives the next message; `None` if the sender is gone and the queue is empty.
    pub async fn recv(&mut self) -> Option<Message> {
        poll_fn(|context| self.poll_recv(context)).await
    }

    /// Polls for the next message; `None` if the sender is gone and the queue is empty.
    pub fn poll_recv(&mut self, context: &Context<'_>) -> Poll<Option<Message>> {
        let message = |received| match received {
            Received::Rows(slice) => Message::Data(Slice::into_batch(slice)),
            Received::Control(message) => message,
        };
        self.poll_received(context).map(|received| received.map(message))
    }

    pub(super) fn poll_received(&mut self, context: &Context<'_>) -> Poll<Option<Received>> {
        let received = |item| match item {
            Item::Rows(rows) => Received::Rows(rows.slice(self.index)),
            Item::Control(message) => Received::Control(message),
        };
        let item = self.channel.change(|queues| queues.poll_pop(self.index, context));
        item.map(|item| item.map(received))
    }

    /// Waits until the queue has a full message for another process, or one that must not be delayed.
    #[doc(hidden)]
    pub async fn filled(&mut self) {
        poll_fn(|context| lock(&self.channel.queues).poll_enough(context)).await;
    }

    /// Receives what is queued for another process, with small batches joined. Watermarks between those
    /// follow them. The result is empty if the senders are gone. It is cancel safe.
    ///
    /// # Errors
    /// `Compute` if the batches cannot be joined.
    #[doc(hidden)]
    pub async fn recv_packets(&mut self) -> Result<Vec<Packet>> {
        let first = poll_fn(|context| self.channel.change(|it| it.poll_pop(0, context))).await;
        let Some(first) = first else { return Ok(Vec::new()) };
        let mut run = Run { watermark: self.watermark, ..Run::default() };
        run.add(first);
        self.channel.change(|queues| {
            while let Some(item) = queues.pop_if(0, |item| run.accepts(item)) {
                run.add(item);
            }
        });
        self.watermark = run.watermark;
        let rows = (!run.batches.is_empty()).then(|| join(&run.batches)).transpose()?;
        Ok(rows.into_iter().chain(run.last.map(Packet::Control)).collect())
    }
}

/// Consecutive items that become one batch and one control message.
#[derive(Default)]
struct Run {
    batches: Vec<Arc<Rows>>,
    rows: usize,
    bytes: usize,
    last: Option<Message>,
    /// The channel's last watermark, and whether it was no higher than the one before.
    watermark: Option<Watermark>,
    has_fallen: bool,
}

impl Run {
    fn accepts(&self, item: &Item) -> bool {
        match (&self.last, item) {
            // A watermark that falls must precede the later rows.
            (Some(Message::Watermark(_)), _) if self.has_fallen => false,
            (Some(Message::Watermark(_)), Item::Control(Message::Watermark(_))) => true,
            (None | Some(Message::Watermark(_)), Item::Rows(next)) => {
                let Some(first) = self.batches.first() else { return true };
                first.longest < FULL_ROWS
                    && self.rows + next.longest <= TARGET_BATCH_ROWS
                    && self.bytes + next.bytes <= PACKET_BYTES
            }
            (None, Item::Control(_)) => true,
            (Some(_), _) => false,
        }
    }

    fn add(&mut self, item: Item) {
        match item {
            Item::Rows(rows) => {
                (self.rows, self.bytes) = (self.rows + rows.longest, self.bytes + rows.bytes);
                self.batches.push(rows);
            }
            Item::Control(message) => {
                if let Message::Watermark(watermark) = message {
                    self.has_fallen = self.watermark.replace(watermark) >= Some(watermark);
                }
                self.last = Some(message);
            }
        }
    }
}

/// Joins batches into one that is ordered by receiver, and has only the rows of this channel.
fn join(batches: &[Arc<Rows>]) -> Result<Packet> {
    let width = batches[0].ranges.len();
    let is_broadcast = batches.iter().all(|it| it.ranges.iter().all(|one| *one == it.ranges[0]));
    let (mut slices, mut ranges, mut end) = (Vec::new(), Vec::with_capacity(width), 0);
    for receiver in 0..if is_broadcast { 1 } else { width } {
        let start = end;
        for rows in batches.iter().filter(|rows| !rows.ranges[receiver].is_empty()) {
            end += rows.ranges[receiver].len();
            slices.push(rows.slice(receiver));
        }
        ranges.push(start..end);
    }
    ranges.resize(width, 0..end);
    let batch = concatenate(slices)?.unwrap_or_else(|| batches[0].slice(0).into_batch());
    Ok(Packet::Rows(batch, ranges))
}

impl Drop for Sender {
    fn drop(&mut self) {
        self.channel.change(|queues| queues.drop_sender(self.index));
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        self.channel.change(|queues| queues.drop_receiver(self.index));
    }
}
