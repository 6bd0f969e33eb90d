//! The state of a channel: one queue for each receiver, bounded in bytes together.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll, Waker};

use rainstorm_core::batch::TARGET_BATCH_ROWS;
use rainstorm_core::{Error, Result};

use super::gather::{SharedRows, Slice};
use super::merger::Merger;
use crate::task::Message;

/// The minimum size charged for a message, so that control messages are bounded too.
const CONTROL_BYTES: usize = 64;
/// A message to another process is worth sending with this many rows for one receiver.
pub(super) const FULL_ROWS: usize = TARGET_BATCH_ROWS * 3 / 8;

/// The rows of one batch that go through a channel.
#[derive(Debug)]
pub(super) struct Rows {
    pub(super) shared: Arc<SharedRows>,
    /// The rows of each receiving subtask.
    pub(super) ranges: Vec<Range<usize>>,
    pub(super) bytes: usize,
    /// The length of the longest range, and of all rows that any range has.
    pub(super) longest: usize,
    count: usize,
    sender: usize,
    /// The queues that have it. Its bytes are charged until the last one has let go of it.
    holders: AtomicUsize,
}

impl Rows {
    pub(super) fn slice(&self, receiver: usize) -> Slice {
        let range = self.ranges[receiver].clone();
        let bytes = self.bytes * range.len() / self.count.max(self.longest).max(1);
        Slice { shared: Arc::clone(&self.shared), range, bytes }
    }
}

#[derive(Debug, Clone)]
pub(super) enum Item {
    Rows(Arc<Rows>),
    Control(Message),
}

#[derive(Debug, Default)]
struct Queue {
    items: VecDeque<Item>,
    waker: Option<Waker>,
}

#[derive(Debug, Default)]
struct Sending {
    waker: Option<Waker>,
    /// Whether it has waited for room, and may send once even if others have filled that again.
    is_admitted: bool,
    /// Its batches that are still queued.
    batches: usize,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(super) struct Queues {
    /// A channel that leaves the process has one queue for all its receivers.
    receivers: Vec<Queue>,
    senders: Vec<Sending>,
    merger: Merger,
    pub(super) bytes: usize,
    pub(super) capacity_bytes: usize,
    is_full: bool,
    /// The sum of the longest ranges of the queued batches.
    rows: usize,
    /// The queued messages that must not wait for more rows.
    urgent: usize,
    /// Whether the receiver is woken only for a full or an urgent message.
    is_filling: bool,
    senders_left: usize,
    has_failed: bool,
    has_lost_receiver: bool,
    is_leaving: bool,
    /// The tasks to wake once the lock is released.
    pub(super) woken: Vec<Waker>,
}

impl Queues {
    pub(super) fn new(senders: usize, receivers: Option<usize>, capacity_bytes: usize) -> Self {
        Self {
            receivers: (0..receivers.unwrap_or(1)).map(|_| Queue::default()).collect(),
            senders: (0..senders).map(|_| Sending::default()).collect(),
            merger: Merger::new(senders),
            bytes: 0,
            capacity_bytes,
            is_full: false,
            rows: 0,
            urgent: 0,
            is_filling: false,
            senders_left: senders,
            has_failed: false,
            has_lost_receiver: false,
            is_leaving: receivers.is_none(),
            woken: Vec::new(),
        }
    }

    pub(super) fn poll_ready(&mut self, sender: usize, context: &Context<'_>) -> Poll<Result<()>> {
        let own = &mut self.senders[sender];
        if self.has_lost_receiver {
            Poll::Ready(Err(Error::Closed))
        } else if !self.merger.holds(sender)
            && (std::mem::take(&mut own.is_admitted) || !self.is_full)
        {
            Poll::Ready(Ok(()))
        } else {
            own.waker = Some(context.waker().clone());
            Poll::Pending
        }
    }

    pub(super) fn push_rows(
        &mut self,
        sender: usize,
        (shared, ranges): (Arc<SharedRows>, Vec<Range<usize>>),
        bytes: usize,
    ) {
        let mut merged = Vec::new();
        self.merger.rows(sender, &mut merged);
        self.broadcast(&merged);
        let used = || ranges.iter().filter(|range| !range.is_empty());
        let longest = used().map(Range::len).max().unwrap_or(0);
        let count = used().next().zip(used().next_back()).map(|(it, last)| it.start..last.end);
        let (count, bytes) = (count.map_or(0, |all| all.len()), bytes.max(CONTROL_BYTES));
        let holders = AtomicUsize::new(0);
        let rows = Arc::new(Rows { shared, ranges, bytes, longest, count, sender, holders });
        let mut holders = 0;
        for (queue, range) in self.receivers.iter_mut().zip(&rows.ranges) {
            if self.is_leaving || !range.is_empty() {
                queue.items.push_back(Item::Rows(Arc::clone(&rows)));
                holders += 1;
            }
        }
        rows.holders.store(holders, Ordering::Relaxed);
        if holders > 0 {
            self.senders[sender].batches += 1;
            self.rows += longest;
            self.charge(bytes);
        }
    }

    pub(super) fn push_control(&mut self, sender: usize, message: Message) {
        let (may_release, mut merged) =
            (matches!(message, Message::Barrier(_) | Message::End), Vec::new());
        self.merger.control(sender, message, &mut merged);
        self.broadcast(&merged);
        if may_release && !self.is_full {
            self.wake_senders();
        }
    }

    fn broadcast(&mut self, messages: &[Message]) {
        for message in messages {
            for queue in &mut self.receivers {
                queue.items.push_back(Item::Control(message.clone()));
            }
            self.urgent += usize::from(is_urgent(message)) * self.receivers.len();
            self.charge(CONTROL_BYTES * self.receivers.len());
        }
    }

    fn charge(&mut self, bytes: usize) {
        self.bytes += bytes;
        self.is_full |= self.bytes >= self.capacity_bytes;
        if !self.is_filling || self.has_enough() {
            let filled = self.receivers.iter_mut().filter(|queue| !queue.items.is_empty());
            self.woken.extend(filled.filter_map(|queue| queue.waker.take()));
        }
    }

    fn has_enough(&self) -> bool {
        self.rows >= FULL_ROWS || self.urgent > 0 || self.bytes >= self.capacity_bytes / 4
    }

    /// Returns whether the rows of a sender would be read at once.
    pub(super) fn is_drained(&self, sender: usize) -> bool {
        // Rows for another process are joined in the queue.
        self.senders[sender].batches == 0 || self.is_filling
    }

    /// Is ready once a message to another process is full, or must not wait.
    pub(super) fn poll_enough(&mut self, context: &Context<'_>) -> Poll<()> {
        if self.has_enough() || self.is_closed() {
            return Poll::Ready(());
        }
        (self.is_filling, self.receivers[0].waker) = (true, Some(context.waker().clone()));
        Poll::Pending
    }

    /// Returns `None` once the queue is empty and nothing can follow.
    pub(super) fn poll_pop(&mut self, queue: usize, context: &Context<'_>) -> Poll<Option<Item>> {
        self.is_filling = false;
        let item = self.pop_if(queue, |_| true);
        if item.is_some() || self.is_closed() {
            return Poll::Ready(item);
        }
        let waker = &mut self.receivers[queue].waker;
        if !waker.as_ref().is_some_and(|waker| waker.will_wake(context.waker())) {
            *waker = Some(context.waker().clone());
        }
        Poll::Pending
    }

    pub(super) fn pop_if(&mut self, queue: usize, f: impl FnOnce(&Item) -> bool) -> Option<Item> {
        let item = self.receivers[queue].items.pop_front_if(|item| f(item))?;
        match &item {
            Item::Rows(rows) if rows.holders.fetch_sub(1, Ordering::Relaxed) == 1 => {
                self.senders[rows.sender].batches -= 1;
                (self.bytes, self.rows) = (self.bytes - rows.bytes, self.rows - rows.longest);
            }
            Item::Rows(_) => {}
            Item::Control(message) => {
                self.urgent -= usize::from(is_urgent(message));
                self.bytes -= CONTROL_BYTES;
            }
        }
        // Several senders are woken together, once there is room for more than one of them.
        let is_shared = self.senders.len() > 1;
        if self.is_full && self.bytes < (self.capacity_bytes >> usize::from(is_shared)).max(1) {
            self.is_full = false;
            self.wake_senders();
        }
        Some(item)
    }

    fn wake_senders(&mut self) {
        for (index, sender) in self.senders.iter_mut().enumerate() {
            if let Some(waker) = sender.waker.take_if(|_| !self.merger.holds(index)) {
                sender.is_admitted = true;
                self.woken.push(waker);
            }
        }
    }

    fn is_closed(&self) -> bool {
        self.has_failed || self.senders_left == 0
    }

    pub(super) fn drop_sender(&mut self, sender: usize) {
        self.senders_left -= 1;
        self.has_failed |= !self.merger.has_ended(sender);
        if self.is_closed() {
            self.woken.extend(self.receivers.iter_mut().filter_map(|queue| queue.waker.take()));
        }
    }

    pub(super) fn drop_receiver(&mut self, queue: usize) {
        self.has_lost_receiver = true;
        while self.pop_if(queue, |_| true).is_some() {}
        self.woken.extend(self.senders.iter_mut().filter_map(|sender| sender.waker.take()));
    }
}

fn is_urgent(message: &Message) -> bool {
    !matches!(message, Message::Watermark(_))
}
