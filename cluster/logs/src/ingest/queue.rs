//! The bounded queue of lines that have not been written yet.

use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, LazyLock, Mutex, MutexGuard, TryLockError, mpsc};
use std::thread::Thread;
use std::time::Duration;

use tokio::sync::watch;

use crate::record::Record;

/// The queue's capacity in bytes. Further lines are dropped and counted.
const BYTES_MAX: usize = 16 << 20;
/// The size at which the writer is woken early.
const BYTES_URGENT: usize = BYTES_MAX / 4;

/// A bounded queue of log lines that never blocks a producer.
#[derive(Debug)]
pub struct Queue {
    sender: mpsc::Sender<Record>,
    receiver: Mutex<mpsc::Receiver<Record>>,
    bytes: AtomicUsize,
    dropped: AtomicU64,
    /// The dropped lines that have not been reported in the log yet.
    unreported: AtomicU64,
    /// The number of times that the writer has drained the queue.
    rounds: watch::Sender<u64>,
    /// Whether a producer is attached.
    is_fed: AtomicBool,
    writer: Mutex<Option<Thread>>,
}

impl Default for Queue {
    fn default() -> Self {
        let (sender, receiver) = mpsc::channel();
        Self {
            sender,
            receiver: Mutex::new(receiver),
            bytes: AtomicUsize::new(0),
            dropped: AtomicU64::new(0),
            unreported: AtomicU64::new(0),
            rounds: watch::Sender::new(0),
            is_fed: AtomicBool::new(false),
            writer: Mutex::new(None),
        }
    }
}

impl Queue {
    /// Returns the queue of this process, which is global like the `tracing` subscriber.
    pub fn global() -> Arc<Self> {
        static QUEUE: LazyLock<Arc<Queue>> = LazyLock::new(Arc::default);
        Arc::clone(&QUEUE)
    }

    /// Records that a producer is attached.
    pub(crate) fn feed(&self) {
        self.is_fed.store(true, Ordering::Relaxed);
    }

    pub(crate) fn is_fed(&self) -> bool {
        self.is_fed.load(Ordering::Relaxed)
    }

    /// Adds a line, or drops it if the queue is full.
    pub(crate) fn offer(&self, record: Record) {
        let bytes = record.bytes();
        let before = self.bytes.fetch_add(bytes, Ordering::Relaxed);
        if before + bytes > BYTES_MAX {
            self.bytes.fetch_sub(bytes, Ordering::Relaxed);
            self.drop_lines(1);
            return;
        }
        // The receiver is in `self`.
        let _ = self.sender.send(record);
        if before < BYTES_URGENT && before + bytes >= BYTES_URGENT {
            self.wake_writer();
        }
    }

    /// Returns whether producers that can wait may add lines.
    pub(crate) fn has_room(&self) -> bool {
        self.bytes.load(Ordering::Relaxed) < BYTES_URGENT
    }

    /// Counts lines that are lost.
    pub(crate) fn drop_lines(&self, lines: u64) {
        self.dropped.fetch_add(lines, Ordering::Relaxed);
        self.unreported.fetch_add(lines, Ordering::Relaxed);
    }

    /// Returns how many lines were lost since the process began.
    pub fn dropped(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    /// Adds lines with backpressure, and returns when they are written.
    pub(crate) async fn put_all(&self, records: impl Iterator<Item = Record>) {
        for record in records {
            while !self.has_room() {
                self.next_round().await;
            }
            self.offer(record);
        }
        // The round in progress may have missed the new lines.
        self.next_round().await;
        self.next_round().await;
    }

    /// Blocks until the queued lines are written, for about a second at most. Returns whether they
    /// were.
    pub(crate) fn wait_until_written(&self) -> bool {
        // The round in progress may have missed the new lines.
        let written = *self.rounds.borrow() + 2;
        (0..1000).any(|_| {
            self.wake_writer();
            std::thread::park_timeout(Duration::from_millis(1));
            *self.rounds.borrow() >= written
        })
    }

    async fn next_round(&self) {
        let mut rounds = self.rounds.subscribe();
        self.wake_writer();
        // The sender is in `self`.
        let _ = rounds.changed().await;
    }

    fn wake_writer(&self) {
        if let Ok(writer) = self.writer.try_lock()
            && let Some(writer) = &*writer
        {
            writer.unpark();
        }
    }

    /// Makes the current thread the writer. Returns `None` if there already is one.
    pub fn writer(&self) -> Option<QueueReceiver<'_>> {
        let receiver = match self.receiver.try_lock() {
            Ok(receiver) => receiver,
            Err(TryLockError::Poisoned(poisoned)) => poisoned.into_inner(),
            Err(TryLockError::WouldBlock) => return None,
        };
        if let Ok(mut writer) = self.writer.lock() {
            *writer = Some(std::thread::current());
        }
        Some(QueueReceiver { queue: self, receiver })
    }
}

/// The writer's side of a queue.
#[derive(Debug)]
pub struct QueueReceiver<'a> {
    queue: &'a Queue,
    receiver: MutexGuard<'a, mpsc::Receiver<Record>>,
}

impl QueueReceiver<'_> {
    /// Returns the next line, if there is one.
    pub(crate) fn next(&self) -> Option<Record> {
        let record = self.receiver.try_recv().ok()?;
        self.queue.bytes.fetch_sub(record.bytes(), Ordering::Relaxed);
        Some(record)
    }

    /// Reports that all lines taken so far are written.
    pub(crate) fn end_round(&self) {
        self.queue.rounds.send_modify(|rounds| *rounds += 1);
    }

    /// Returns the number of lines dropped since the last call.
    pub(crate) fn dropped(&self) -> u64 {
        self.queue.unreported.swap(0, Ordering::Relaxed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::{Level, Text};

    #[test]
    fn overflowing_lines_are_dropped_and_counted() {
        let queue = Queue::default();
        let text = Text::new(format_args!("{}", "a".repeat(60_000)));
        let record = Record { time_us: 0, level: Level::Info, target: "test".into(), text };
        (0..400).for_each(|_| queue.offer(record.clone()));
        let waiting = queue.writer().unwrap();
        assert!(queue.writer().is_none());
        let dropped = waiting.dropped();
        let taken = std::iter::from_fn(|| waiting.next()).count() as u64;
        assert!(taken > 200 && dropped > 100 && taken + dropped == 400, "{taken} {dropped}");
        queue.offer(record);
        assert!(waiting.next().is_some() && waiting.dropped() == 0);
    }
}
