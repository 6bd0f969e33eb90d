//! The thread that writes queued lines to the node's journal.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use std::{io, thread};

use super::background::Background;
use super::queue::{Queue, QueueReceiver};
use crate::record::{Level, Record, Text};
use crate::storage::block::Builder;
use crate::storage::journal::{BLOCK_BYTES, Journal};

/// The interval between writes. It batches lines, and spares producers from waking the writer.
const PAUSE: Duration = Duration::from_millis(50);
/// The interval between syncs.
const SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The writer thread. Dropping it writes the remaining lines and stops it.
#[derive(Debug)]
pub struct Writer(#[expect(dead_code, reason = "it ends with this")] Option<Background>);

impl Writer {
    /// Starts writing a queue's lines to `journal`. Does nothing if the queue has no producer, or
    /// if another node in this process writes it.
    ///
    /// # Errors
    /// If no thread can be started.
    pub fn start(
        queue: Arc<Queue>,
        journal: Arc<Journal>,
        node: Arc<str>,
        now_us: fn() -> i64,
    ) -> io::Result<Self> {
        if !queue.is_fed() {
            return Ok(Self(None));
        }
        let write = move |should_stop: &AtomicBool| {
            if let Some(waiting) = queue.writer() {
                let lines = Builder::new(node);
                Writing { queue: &queue, journal: &journal, lines, now_us, is_failing: false }
                    .run(&waiting, should_stop);
            }
        };
        Background::start("logs", write).map(|thread| Self(Some(thread)))
    }
}

struct Writing<'a> {
    queue: &'a Queue,
    journal: &'a Journal,
    lines: Builder,
    now_us: fn() -> i64,
    /// Whether the current run of write failures has been logged.
    is_failing: bool,
}

impl Writing<'_> {
    fn run(mut self, waiting: &QueueReceiver<'_>, should_stop: &AtomicBool) {
        let mut synced = Instant::now();
        loop {
            let is_last = should_stop.load(Ordering::Acquire);
            while let Some(record) = waiting.next() {
                self.lines.push((&record).into());
                if self.lines.bytes() >= BLOCK_BYTES {
                    self.write();
                }
            }
            self.report_dropped(waiting.dropped());
            self.write();
            waiting.end_round();
            if is_last || synced.elapsed() >= SYNC_INTERVAL {
                let kept = self.journal.sync();
                self.check(kept);
                synced = Instant::now();
            }
            if is_last {
                return;
            }
            thread::park_timeout(PAUSE);
        }
    }

    fn report_dropped(&mut self, lines: u64) {
        if lines > 0 {
            let mut text = Text::new(format_args!("lines were lost"));
            text.add("lines", format_args!("{lines}"));
            let (time_us, target) = ((self.now_us)(), module_path!().into());
            let record = Record { time_us, level: Level::Warn, target, text };
            self.lines.push((&record).into());
        }
    }

    fn write(&mut self) {
        let now_us = (self.now_us)();
        // Complete an old segment first: its lines must be from the hour after its start.
        self.complete_if_full(now_us);
        let written = self.journal.append(&mut self.lines, now_us);
        self.check(written);
        self.complete_if_full(now_us);
    }

    fn complete_if_full(&mut self, now_us: i64) {
        if self.journal.is_full(now_us) {
            let completed = self.journal.complete(now_us);
            if completed.is_err() {
                self.queue.drop_lines(self.journal.discard_open());
            }
            self.check(completed);
        }
    }

    /// Logs only the first of consecutive failures, because the warning goes to the same log.
    fn check(&mut self, result: io::Result<()>) {
        match result {
            Ok(()) => self.is_failing = false,
            Err(error) if !self.is_failing => {
                self.is_failing = true;
                tracing::warn!(error = %error, "cannot write this node's log to disk");
            }
            Err(_) => {}
        }
    }
}
