//! The operators, in one folder per family.
//!
//! | family | operators |
//! | --- | --- |
//! | `stateless` | Project, Filter, Unnest, ChangelogEncode, ConvertWatermark, ReplaceWatermark, PythonCall |
//! | `aggregate` | GroupAggregate and its local phase, and the accumulators |
//! | `window` | WindowAssign, WindowAggregate and its two phases, SessionAssign, their updating forms, ChangelogSession |
//! | `join` | ChangelogJoin, IntervalJoin, ExtremeFilter, WindowJoin, TemporalJoin, LookupJoin, ExternalLookupJoin |
//! | `over` | OverAggregate, RunningAggregate |
//! | `pattern` | MatchRecognize |
//! | `rank` | TopN, Sort, TemporalSort, Limit, Materialize |
//! | `changelog` | ChangelogNormalize, ChangelogComplete, DropUpdateBefore, NetChanges, TimeFilter, TimeMark, ClockRow, CollectErrors |
//! | `recursion` | Recursion |
//!
//! `spilling` wraps a keyed operator, so that its state may exceed the memory budget. `failures`
//! holds the rows on which an expression has failed, until they are retracted.
//!
//! Start with the [`Operator`] trait. Each operator's doc comment gives its state layout.

mod aggregate;
pub(crate) mod batch_watermark;
mod build;
mod changelog;
mod costs;
pub(crate) mod failures;
mod join;
mod late_rows;
mod output;
mod over;
mod pattern;
mod rank;
mod recursion;
mod spilling;
mod stateless;
mod stray_guard;
pub(crate) mod takeover;
#[cfg(test)]
pub(crate) mod testing;
mod window;

use std::ops::Range;
use std::time::Duration;

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::time::{TimestampMs, Watermark};

use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};
pub(crate) use batch_watermark::batch_watermark;
pub use build::{build, can_spill};
pub(crate) use changelog::collect_errors::skipped_rows;
#[doc(hidden)]
pub use costs::costs_of_a_change;
#[doc(hidden)]
pub use failures::can_fail;
pub(crate) use join::delta_join::DeltaJoin;
pub(crate) use join::probe::match_counts::MatchCounts;
pub use output::Output;
pub use rainstorm_core::graph::split_window_aggregates;
pub(crate) use spilling::Spilling;
pub(crate) use stray_guard::StrayGuard;
#[doc(hidden)]
pub use takeover::state_of_aggregates;
pub(crate) use window::session_aggregate::SessionAggregate;

/// The [timer](Operator::next_timer) of an operator that has deferred work.
///
/// Until that work is done, the task delivers more rows only in order to reach a barrier.
pub const AT_ONCE: TimestampMs = TimestampMs::MIN;

/// A step of a dataflow that consumes batches and emits batches.
///
/// An operator is synchronous and knows no clock, channel or thread. Its task merges watermarks,
/// aligns barriers and calls it in this order:
///
/// 1. [`restore`](Self::restore), once, if the job starts from a checkpoint.
/// 2. [`process`](Self::process) for each batch, [`watermark`](Self::watermark) when event time
///    advances, and [`processing_time`](Self::processing_time) when a timer is due.
/// 3. [`flush`](Self::flush) and then [`snapshot`](Self::snapshot) at each checkpoint barrier.
/// 4. [`end`](Self::end) for each bounded input that is exhausted, and a last `flush`.
///
/// Only `process` and the three methods about state are required, so that an operator cannot
/// omit its state by accident. A stateless operator implements [`Transform`] instead.
///
/// An input is called a *port*. A join has port 0 (left) and port 1 (right); other operators
/// have only port 0. If the input can contain retractions, its batches carry
/// [weights](Batch::weights). An operator must never retract a row that it has not emitted.
///
/// To use a new operator in jobs, give it a [`Spec`](rainstorm_core::graph::Spec) and add it to [`build`].
///
/// # Example
///
/// An operator that forwards its input and counts the rows across restarts:
///
/// ```
/// use std::sync::Arc;
///
/// use arrow::array::{ArrayRef, AsArray, Int64Array, RecordBatch};
/// use arrow::datatypes::Int64Type;
/// use rainstorm_core::batch::Batch;
/// use rainstorm_runtime::operator::{Operator, Output};
/// use rainstorm_runtime::state::{StateReader, StateWriter};
/// use rainstorm_core::time::TimestampMs;
/// use rainstorm_core::{Error, Result};
///
/// /// State: the list `seen`, version 1, with one row. Runs as a single subtask.
/// struct CountRows {
///     seen: i64,
/// }
///
/// impl Operator for CountRows {
///     fn process(
///         &mut self,
///         _port: usize,
///         batch: Batch,
///         _now: TimestampMs,
///         out: &mut Output,
///     ) -> Result<()> {
///         self.seen += batch.num_rows() as i64;
///         out.push(batch)
///     }
///
///     fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
///         let seen: ArrayRef = Arc::new(Int64Array::from(vec![self.seen]));
///         let rows = RecordBatch::try_from_iter([("seen", seen)])
///             .map_err(|error| Error::compute("write the row count", error))?;
///         writer.list("seen", 1, rows)
///     }
///
///     fn restore(&mut self, state: &StateReader) -> Result<()> {
///         for rows in state.list("seen", 1)? {
///             self.seen += rows.column(0).as_primitive::<Int64Type>().value(0);
///         }
///         Ok(())
///     }
///
///     fn memory_bytes(&self) -> usize {
///         size_of::<Self>()
///     }
/// }
/// ```
pub trait Operator: Send {
    /// Processes a batch from `port`. `now` is the processing time.
    ///
    /// # Errors
    /// `Compute` if an expression fails on these rows.
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()>;

    /// Writes the state, or its changes since the last snapshot. Called at a barrier, after a
    /// [`flush`](Self::flush).
    ///
    /// Table names, versions and columns are a stored format. To change a table, raise its
    /// version and add a step to [`migration`](crate::migration).
    ///
    /// # Errors
    /// `Compute` if an accumulator cannot produce its state; `Memory` if the copy exceeds the
    /// budget.
    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()>;

    /// Loads the state from a checkpoint, which may have been taken at another parallelism.
    /// Called at most once, before any input, unless the operator has a
    /// [`spill_layout`](Self::spill_layout).
    ///
    /// # Errors
    /// `Restore` if the state does not have the expected layout.
    fn restore(&mut self, state: &StateReader) -> Result<()>;

    /// Returns an estimate of the memory in use, which counts against the job's budget. Called
    /// often, so it must not scan the state.
    fn memory_bytes(&self) -> usize;

    /// Describes the state so that it can be spilled to disk; `None` keeps it in memory.
    ///
    /// [`restore`](Self::restore) is then also called between other calls, with the rows of keys
    /// that the operator does not have. It must add them to the state and to the next snapshot.
    fn spill_layout(&self) -> Option<SpillLayout> {
        None
    }

    /// Returns the size of the state on local disk, in bytes.
    fn spilled_bytes(&self) -> u64 {
        0
    }

    /// Returns the watermark that a timer at `now` would reach, if event time derives from the clock.
    fn clock_watermark(&self, _now: TimestampMs) -> Option<TimestampMs> {
        None
    }

    /// Announces that the input may retract rows that it never inserted, as a changelog does that is
    /// read from its middle. An operator that stores rows then drops and counts such retractions,
    /// instead of waiting for their rows. Called before [`restore`](Self::restore).
    fn expect_unmatched(&mut self) {}

    /// Announces that only the key of a retraction is used, so its other values must not cause an
    /// error.
    fn expect_deletions(&mut self) {}

    /// Announces that nobody sees the output before the next barrier, as in a materialized view. An
    /// operator that buffers changes then need not flush by itself.
    #[doc(hidden)]
    fn expect_barriers(&mut self) {}

    /// Returns whether the operator is ready for rows from `port`. While it is not, the task
    /// leaves them in their channels. The default is always ready.
    fn accepts(&self, _port: usize) -> bool {
        true
    }

    /// Advances event time and returns the watermark of the output. The default forwards
    /// `watermark`.
    ///
    /// `watermark` is the minimum over all inputs and never decreases. Rows emitted by this call
    /// precede the returned watermark, which is forwarded only if it exceeds the previous one.
    ///
    /// # Errors
    /// `Compute` if an aggregate or expression fails.
    fn watermark(&mut self, watermark: Watermark, _out: &mut Output) -> Result<Watermark> {
        Ok(watermark)
    }

    /// Returns the processing time at which [`processing_time`](Self::processing_time) is due.
    /// The default sets no timer.
    fn next_timer(&self) -> Option<TimestampMs> {
        None
    }

    /// Fires the timer, once `now` has reached [`next_timer`](Self::next_timer).
    ///
    /// Returns the watermark of the output if it derives from the clock. Rows emitted by this
    /// call precede that watermark.
    ///
    /// # Errors
    /// `Compute` if an aggregate or expression fails.
    fn processing_time(
        &mut self,
        _now: TimestampMs,
        _out: &mut Output,
    ) -> Result<Option<Watermark>> {
        Ok(None)
    }

    /// Emits buffered changes. An operator that buffers output must implement this, because a
    /// snapshot must not contain unemitted changes.
    ///
    /// Called before each barrier, when no input is waiting, when the buffer timeout expires, and
    /// at the end of the input.
    ///
    /// # Errors
    /// `Compute` if an aggregate or expression fails.
    fn flush(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    /// The [`flush`](Self::flush) that precedes a barrier. The default is that method.
    ///
    /// # Errors
    /// Those of `flush`.
    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.flush(out)
    }

    /// Reports that all channels of `port` have ended. The end of the last port is preceded by
    /// [`Watermark::MAX`] and followed by a final [`flush`](Self::flush).
    ///
    /// # Errors
    /// `Compute` if an aggregate or expression fails.
    fn end(&mut self, _port: usize, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    /// Continues a call that [paused](Output::pause), and may pause again. An operator that
    /// pauses must implement this.
    ///
    /// # Errors
    /// Those of the paused call.
    fn resume(&mut self, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    /// Continues with the answer to its oldest request: the rows that a lookup has found, or the results
    /// of a function. The task delivers all answers before a barrier, and holds watermarks back meanwhile.
    ///
    /// # Errors
    /// `Compute` if an expression or a function fails on these rows.
    #[doc(hidden)]
    fn answer(&mut self, _answer: Option<Vec<RecordBatch>>, _out: &mut Output) -> Result<()> {
        Ok(())
    }

    /// Returns whether no further input can ever change the output, as with a `LIMIT` that has
    /// been reached. The task can then stop reading.
    fn is_satisfied(&self) -> bool {
        false
    }

    /// Returns the numbers of dropped and anomalous rows since the operator started. The task
    /// counts input and output rows itself.
    fn counts(&self) -> Counts {
        Counts::default()
    }

    /// Returns its late rows since it started, and its next window.
    #[doc(hidden)]
    fn event_time(&self) -> EventTimeStatus {
        EventTimeStatus { late_rows: self.counts().late_rows, ..EventTimeStatus::default() }
    }
}

/// A stateless operator with one input and no timers. Watermarks pass through it unchanged.
pub trait Transform: Send {
    /// Emits the result for a batch.
    ///
    /// # Errors
    /// `Compute` if an expression fails on these rows.
    fn transform(&mut self, batch: Batch, out: &mut Output) -> Result<()>;

    /// See [`Operator::expect_deletions`].
    fn expect_deletions(&mut self) {}
}

/// The subtask that an operator is built for.
#[derive(Debug, Clone)]
pub struct OperatorContext {
    /// The index of the subtask, from 0.
    pub subtask: usize,
    /// The number of subtasks.
    pub parallelism: usize,
    /// The key groups that the subtask owns.
    pub key_groups: Range<u16>,
    /// The number of key groups of the job.
    pub key_group_count: u16,
    /// The job's state TTL; `None` retains state forever.
    pub state_ttl: Option<Duration>,
}

impl OperatorContext {
    /// Returns the effective TTL, given an optional override in which zero means no expiry.
    fn ttl_of(&self, own: Option<Duration>) -> Option<Duration> {
        own.or(self.state_ttl).filter(|ttl| !ttl.is_zero())
    }
}
