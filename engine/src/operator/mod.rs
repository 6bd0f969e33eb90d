//! What is done to rows: one operator per file.
//!
//! Operators are synchronous and know no clock, channel, task or thread: the task around them
//! merges watermarks, aligns barriers and moves batches.

mod aggregate;
mod build;
mod join;
mod late_rows;
mod over;
mod rank;
mod stateless;
#[cfg(test)]
pub(crate) mod testing;
mod window;

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use crate::Result;
use crate::batch::Batch;
pub(crate) use crate::batch::columns::milliseconds;
use crate::memory::{Hold, MemoryBudget};
use crate::state::{Counts, StateReader, StateWriter};
use crate::time::{TimestampMs, Watermark};
pub(crate) use crate::work;
pub(crate) use aggregate::accumulators::exact_sum_bytes;
pub use build::build;
pub(crate) use join::probe::match_counts::MatchCounts;
pub use window::two_phase::split_window_aggregates;

/// The [timer](Operator::next_timer) of an operator that has put work off. Until that is done it gets further rows only
/// where a barrier is behind them.
pub const AT_ONCE: TimestampMs = TimestampMs::MIN;

/// Something that is done to a stream of batches.
///
/// The trait has no defaulted methods on purpose: an operator that forgets its state must not
/// compile. Those without state implement [`Transform`] instead.
pub trait Operator: Send {
    /// Tells whether rows of `port` may be delivered now. While it is false, the task leaves them
    /// in their channels.
    fn accepts(&self, port: usize) -> bool;

    /// Takes a batch from `port`. `now` is the processing time.
    ///
    /// # Errors
    /// `Compute` where an expression fails on these rows.
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()>;

    /// Takes the task's watermark, which is the minimum over its inputs and only ever rises, and
    /// returns the one that holds for the output. What it emits goes before that. One that is not
    /// above those returned before is not passed on.
    ///
    /// # Errors
    /// `Compute` where an aggregate or expression fails.
    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark>;

    /// Takes the processing time once it has reached [`next_timer`](Self::next_timer). Returns the
    /// output's watermark where that follows from the clock; what it emits goes before that.
    ///
    /// # Errors
    /// `Compute` where an aggregate or expression fails.
    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>>;

    /// Returns the processing time at which the operator wants to be called next.
    fn next_timer(&self) -> Option<TimestampMs>;

    /// Learns that all channels of `port` have ended. The end of all ports is preceded by
    /// [`Watermark::MAX`] and followed by a last [`flush`](Self::flush).
    ///
    /// # Errors
    /// `Compute` where an aggregate or expression fails.
    fn end(&mut self, port: usize, out: &mut Output) -> Result<()>;

    /// Emits what has been gathered. Called before each barrier, when the input has run dry or
    /// the buffer timeout is over, and at the end: no snapshot contains unemitted changes.
    ///
    /// # Errors
    /// `Compute` where an aggregate or expression fails.
    fn flush(&mut self, out: &mut Output) -> Result<()>;

    /// Goes on with a call in which it has [paused](Output::pause), and may do so again.
    ///
    /// # Errors
    /// Those of that call.
    fn resume(&mut self, out: &mut Output) -> Result<()>;

    /// Tells whether no further row makes a difference to what it emits, from now on for ever.
    fn is_satisfied(&self) -> bool;

    /// Writes its state, or what has changed of it since the last call. Called after a flush, at a barrier.
    ///
    /// # Errors
    /// `Compute` where an aggregate cannot give its state.
    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()>;

    /// Takes its state back. Called at most once, before anything else.
    ///
    /// # Errors
    /// `Restore` where the state is of another shape.
    fn restore(&mut self, state: &StateReader) -> Result<()>;

    /// Returns an estimate of the bytes that it holds.
    fn memory_bytes(&self) -> usize;

    /// Returns what it has dropped or found odd since the start. Rows in and out are counted by the task.
    fn counts(&self) -> Counts;
}

/// An operator without state, timers or more than one input.
pub trait Transform: Send {
    /// Emits what becomes of a batch.
    ///
    /// # Errors
    /// `Compute` where an expression fails on these rows.
    fn transform(&mut self, batch: Batch, out: &mut Output) -> Result<()>;
}

/// Bytes that are emitted between two entries in the books.
const BYTES_PER_HOLD: usize = 4 << 20;
/// An output is [full](Output::is_full) with this many batches, or after one of more bytes than this.
const SMALL_BATCHES_MAX: usize = 64;
const SMALL_BATCH_BYTES: usize = 32 << 10;

/// Collects what an operator emits, and counts it where it becomes much: one call may emit as much
/// as the operator holds.
#[derive(Debug, Default)]
pub struct Output {
    /// Some have an entry in the books, for themselves and those before them.
    batches: VecDeque<(Batch, Option<Hold>)>,
    /// The budget, and on whose account what is emitted goes.
    account: Option<(Arc<MemoryBudget>, &'static str)>,
    is_paused: bool,
    unaccounted_bytes: usize,
}

impl Output {
    /// Makes the output of an operator, whose bytes count.
    pub(crate) fn of(operator: &'static str, budget: Arc<MemoryBudget>) -> Self {
        Self { account: Some((budget, operator)), ..Self::default() }
    }

    /// Emits a batch; an empty one is dropped.
    ///
    /// # Errors
    /// `Memory` where what is emitted does not fit the budget beside what is held.
    pub fn push(&mut self, batch: Batch) -> Result<()> {
        let has_others = !self.batches.is_empty();
        if let Some((budget, operator)) = &self.account
            && has_others
            && !batch.is_empty()
        {
            self.unaccounted_bytes += batch.memory_bytes();
            if self.unaccounted_bytes > BYTES_PER_HOLD {
                let bytes = std::mem::take(&mut self.unaccounted_bytes);
                self.batches.push_back((batch, Some(budget.hold(operator, bytes)?)));
                return Ok(());
            }
        }
        self.push_own(batch);
        Ok(())
    }

    /// Emits rows that the operator no longer holds, and which are still on its account; an empty
    /// batch is dropped.
    pub fn push_own(&mut self, batch: Batch) {
        if !batch.is_empty() {
            self.batches.push_back((batch, None));
        }
    }

    /// Tells whether there is room for results of so many bytes beside what is held, before they are
    /// made.
    ///
    /// # Errors
    /// `Memory` where there is not.
    pub fn expect(&self, bytes: usize) -> Result<()> {
        match &self.account {
            Some((budget, operator)) if bytes > BYTES_PER_HOLD => {
                budget.hold(operator, bytes).map(drop)
            }
            _ => Ok(()),
        }
    }

    /// Says that the call has more to emit. Once what is here has gone on, the operator is
    /// [resumed](Operator::resume), and told nothing else in between: so a fan-out of any size takes little memory.
    pub fn pause(&mut self) {
        self.is_paused = true;
    }

    /// Tells whether an operator that emits many batches, which may be tiny, should pause now.
    fn is_full(&self) -> bool {
        let is_large = |(batch, _): &(Batch, _)| batch.memory_bytes() > SMALL_BATCH_BYTES;
        self.batches.len() >= SMALL_BATCHES_MAX || self.batches.back().is_some_and(is_large)
    }

    /// Tells whether the operator is to be resumed, which the caller does then.
    pub(crate) fn take_pause(&mut self) -> bool {
        std::mem::take(&mut self.is_paused)
    }

    /// Takes what has been emitted, in order.
    pub fn drain(&mut self) -> impl Iterator<Item = Batch> + '_ {
        self.unaccounted_bytes = 0;
        std::iter::from_fn(|| self.batches.pop_front().map(|(batch, _)| batch))
    }

    /// Tells whether nothing has been emitted, and nothing is still to be.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.batches.is_empty() && !self.is_paused
    }
}

/// What an operator learns about its surroundings when it is built.
#[derive(Debug, Clone)]
pub struct OperatorContext {
    /// Its subtask's number.
    pub subtask: usize,
    /// The number of subtasks.
    pub parallelism: usize,
    /// The key groups whose rows it gets.
    pub key_groups: Range<u16>,
    /// The number of key groups of the job.
    pub key_group_count: u16,
    /// How long state may be unused before it is dropped; `None` for ever.
    pub state_ttl: Option<Duration>,
}

impl OperatorContext {
    /// Returns the time to live of an input that may have its own.
    fn ttl_of(&self, own: Option<Duration>) -> Option<Duration> {
        own.or(self.state_ttl).filter(|ttl| !ttl.is_zero())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Batch;

    #[test]
    fn what_is_emitted_at_once_counts_until_it_is_handed_on() {
        let megabytes = |count: usize| {
            let numbers = arrow::array::Int64Array::from(vec![7; count << 17]);
            let columns = [("a", Arc::new(numbers) as arrow::array::ArrayRef)];
            Batch::insert(arrow::array::RecordBatch::try_from_iter(columns).unwrap())
        };
        let budget = Arc::new(MemoryBudget::new(20 << 20));
        let mut output = Output::of("Sort", Arc::clone(&budget));
        output.push(megabytes(30)).unwrap();
        assert_eq!(budget.held_bytes(), 0, "one batch is what every operator emits");
        output.push(megabytes(3)).unwrap();
        output.push(megabytes(3)).unwrap();
        assert_eq!(budget.held_bytes(), 6 << 20);
        output.push_own(megabytes(30));
        assert_eq!(budget.held_bytes(), 6 << 20);
        let refused = output.push(megabytes(15)).unwrap_err().to_string();
        assert!(refused.starts_with("Sort (others 0 bytes) holds"), "{refused}");
        assert_eq!(output.drain().count(), 4);
        assert_eq!(budget.held_bytes(), 0);
    }
}
