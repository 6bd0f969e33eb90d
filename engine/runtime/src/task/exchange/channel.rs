//! The FIFO channel between two subtasks: one sender, one receiver, bounded in bytes.

use std::collections::VecDeque;
use std::future::poll_fn;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use rainstorm_core::sync::lock;
use rainstorm_core::{Error, Result};

use crate::task::Message;

/// The minimum size charged for a message, so that control messages are bounded too.
const CONTROL_BYTES: usize = 64;

/// Creates a channel that accepts messages while fewer than `capacity_bytes` are queued. The last
/// message may exceed the capacity, so a batch of any size passes.
#[must_use]
pub fn channel(capacity_bytes: usize) -> (Sender, Receiver) {
    let queue = Arc::new(Mutex::new(Queue { capacity_bytes, ..Queue::default() }));
    (Sender { queue: Arc::clone(&queue), leaves: false }, Receiver { queue, edge: None })
}

/// The sending end of a channel. Dropping it without [`Message::End`] means that the sender failed.
#[derive(Debug)]
pub struct Sender {
    queue: Arc<Mutex<Queue>>,
    /// Whether the receiver is in another process.
    leaves: bool,
}

/// The receiving end of a channel.
#[derive(Debug)]
pub struct Receiver {
    queue: Arc<Mutex<Queue>>,
    /// The index of its edge in the job graph, if that is known.
    pub(super) edge: Option<usize>,
}

#[derive(Debug, Default)]
struct Queue {
    /// Each message with its size.
    messages: VecDeque<(Message, usize)>,
    bytes: usize,
    capacity_bytes: usize,
    sender_gone: bool,
    receiver_gone: bool,
    sender_waker: Option<Waker>,
    receiver_waker: Option<Waker>,
}

impl Sender {
    /// Sends a message, waiting while the queue is full.
    ///
    /// # Errors
    /// `Closed` if the receiver was dropped.
    pub async fn send(&mut self, message: Message) -> Result<()> {
        let bytes = if let Message::Data(batch) = &message { batch.memory_bytes() } else { 0 };
        self.send_sized(message, bytes).await
    }

    /// Like [`send`](Self::send), for a message whose size in bytes is known.
    pub(super) async fn send_sized(&mut self, message: Message, bytes: usize) -> Result<()> {
        poll_fn(|context| self.poll_ready(context)).await?;
        let cost = bytes.max(CONTROL_BYTES);
        let waker = {
            let mut queue = lock(&self.queue);
            queue.bytes += cost;
            queue.messages.push_back((message, cost));
            queue.receiver_waker.take()
        };
        wake(waker);
        Ok(())
    }

    /// Marks the receiver as being in another process.
    pub(crate) fn leave(&mut self) {
        self.leaves = true;
    }

    /// Returns the queued bytes if the receiver is in another process, and otherwise 0.
    pub(crate) fn leaving_bytes(&self) -> usize {
        if self.leaves { lock(&self.queue).bytes } else { 0 }
    }

    /// Returns whether the queue is empty and the receiver is waiting for more.
    #[must_use]
    pub fn is_drained(&self) -> bool {
        lock(&self.queue).messages.is_empty()
    }

    fn poll_ready(&self, context: &Context<'_>) -> Poll<Result<()>> {
        let mut queue = lock(&self.queue);
        if queue.receiver_gone {
            Poll::Ready(Err(Error::Closed))
        } else if queue.bytes < queue.capacity_bytes {
            Poll::Ready(Ok(()))
        } else {
            queue.sender_waker = Some(context.waker().clone());
            Poll::Pending
        }
    }
}

impl Receiver {
    /// Returns the bytes that are queued.
    #[must_use]
    pub fn queued_bytes(&self) -> usize {
        lock(&self.queue).bytes
    }

    /// Receives the next message; `None` if the sender is gone and the queue is empty.
    pub async fn recv(&mut self) -> Option<Message> {
        poll_fn(|context| self.poll_recv(context)).await
    }

    /// Polls for the next message; `None` if the sender is gone and the queue is empty.
    pub fn poll_recv(&mut self, context: &Context<'_>) -> Poll<Option<Message>> {
        self.poll_sized(context).map(|found| found.map(|(message, _)| message))
    }

    /// Like [`poll_recv`](Self::poll_recv), but also returns the size of the message in bytes.
    pub(super) fn poll_sized(&mut self, context: &Context<'_>) -> Poll<Option<(Message, usize)>> {
        let (message, waker) = {
            let mut queue = lock(&self.queue);
            match queue.messages.pop_front() {
                Some((message, cost)) => {
                    queue.bytes -= cost;
                    ((message, cost), queue.sender_waker.take())
                }
                None if queue.sender_gone => return Poll::Ready(None),
                None => {
                    queue.receiver_waker = Some(context.waker().clone());
                    return Poll::Pending;
                }
            }
        };
        wake(waker);
        Poll::Ready(Some(message))
    }
}

impl Drop for Sender {
    fn drop(&mut self) {
        let waker = {
            let mut queue = lock(&self.queue);
            queue.sender_gone = true;
            queue.receiver_waker.take()
        };
        wake(waker);
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        let waker = {
            let mut queue = lock(&self.queue);
            queue.receiver_gone = true;
            queue.messages.clear();
            queue.sender_waker.take()
        };
        wake(waker);
    }
}

fn wake(waker: Option<Waker>) {
    if let Some(waker) = waker {
        waker.wake();
    }
}
