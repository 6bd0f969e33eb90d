//! `Spilling`: lets the state of a keyed operator exceed the memory budget.

mod drain;
mod eviction;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::batch::wide::wide_row_bytes;
use rainstorm_core::batch::{Batch, TARGET_BATCH_ROWS};
use rainstorm_core::graph::OperatorNode;
use rainstorm_core::memory::{MemoryBudget, Spiller};
use rainstorm_core::time::{TimestampMs, Watermark};

use self::drain::{Drain, Event};
use super::{AT_ONCE, Operator, OperatorContext, Output};
use crate::state::spill::store::SpilledState;
use crate::state::{Counts, EventTimeStatus, SpillLayout, StateReader, StateWriter};

/// The memory that a queued row takes beyond its columns: its position, and its part of a plan.
const QUEUED_ROW_BYTES: usize = 32;

/// Wraps an operator that has a [`SpillLayout`]. While its state fits in memory, every call goes
/// straight to that *resident* operator.
///
/// When the budget runs short, the resident operator is *evicted*: it writes its whole state to runs
/// on disk, and is replaced by an empty one. From then on the input is queued until the next flush.
/// The queue is then [drained](drain): the keys that it names, and those that its watermarks make
/// due, are fetched together and restored into the resident operator, which then receives the queue.
/// The resident operator therefore has all rows of a key that its input can read or change.
///
/// State: that of the wrapped operator, in the same format. A spilled row has a slot of its own.
pub(crate) struct Spilling {
    node: OperatorNode,
    context: OperatorContext,
    layout: Arc<SpillLayout>,
    resident: Box<dyn Operator>,
    spilled: SpilledState,
    account: Spiller,
    queue: Vec<Event>,
    queued_bytes: usize,
    drain: Option<Drain>,
    /// What the resident operator has been told.
    progress: Progress,
    expectations: Expectations,
    /// The output watermark of a drain, until the timer forwards it.
    unsent_watermark: Option<Watermark>,
    /// Whether the queue has to be drained without waiting for a flush.
    is_overdue: bool,
    /// The memory that state takes in the operator, as a multiple of its decoded size.
    expansion: f64,
    /// The largest mean size of the rows in a batch of its input, if those were wide.
    wide_row_bytes: usize,
    /// The resident state is not evicted below this size, because one key needs that much.
    floor_bytes: usize,
    /// The tables, with their versions, in which the last snapshot has slots of a resident operator.
    saved_tables: BTreeSet<(String, u16)>,
    /// Whether that operator has been evicted.
    has_stale_slots: bool,
    /// The counts of the evicted operators.
    counts: Counts,
    event_time: EventTimeStatus,
}

/// The part of an operator's input that is neither rows nor state.
#[derive(Debug, Clone)]
struct Progress {
    /// The watermark at which state is due.
    watermark: TimestampMs,
    now: TimestampMs,
    ended_ports: BTreeSet<usize>,
}

/// What was announced about the input. It is repeated to each new resident operator.
#[derive(Debug, Default)]
struct Expectations {
    unmatched: bool,
    deletions: bool,
    barriers: bool,
}

impl Spilling {
    /// Wraps a new operator, which was built from `node` and `context`.
    pub(crate) fn new(
        resident: Box<dyn Operator>,
        layout: SpillLayout,
        node: &OperatorNode,
        context: &OperatorContext,
        budget: &Arc<MemoryBudget>,
    ) -> Self {
        let layout = Arc::new(layout);
        Self {
            node: node.clone(),
            context: context.clone(),
            resident,
            spilled: SpilledState::new(&layout),
            account: Spiller::new(budget, node.spec.facts().name, layout.headroom),
            layout,
            queue: Vec::new(),
            queued_bytes: 0,
            drain: None,
            progress: Progress { watermark: TimestampMs::MIN, now: 0, ended_ports: [].into() },
            expectations: Expectations::default(),
            unsent_watermark: None,
            is_overdue: false,
            expansion: eviction::ASSUMED_EXPANSION,
            wide_row_bytes: 0,
            floor_bytes: 0,
            saved_tables: BTreeSet::new(),
            has_stale_slots: false,
            counts: Counts::default(),
            event_time: EventTimeStatus::default(),
        }
    }

    /// Returns how much the resident state may take. Operators write a fixed number of rows at a time, and
    /// those are encoded again, so wide rows need room for two copies of a batch.
    fn allowance(&self) -> usize {
        let allowance = self.account.allowance();
        allowance.saturating_sub(2 * TARGET_BATCH_ROWS * self.wide_row_bytes).max(allowance / 3)
    }

    /// Returns by how much the resident state may grow; `None` if it must be evicted.
    fn free_bytes(&self) -> Option<usize> {
        self.allowance().max(self.floor_bytes).checked_sub(self.resident.memory_bytes())
    }

    /// Charges the memory to the budget. Growth that is about to be evicted is left out, because
    /// it would fail other tasks. Returns whether the resident state fits.
    fn account(&mut self) -> Result<bool> {
        let (bytes, fits) = (self.resident.memory_bytes(), self.free_bytes().is_some());
        let charged = if fits { bytes } else { bytes.min(self.account.resident_bytes()) };
        self.account.record(charged, self.pinned_bytes())?;
        Ok(fits)
    }

    fn pinned_bytes(&self) -> usize {
        self.spilled.memory_bytes() + self.queued_bytes
    }

    /// Delivers an event if nothing is spilled, and queues it otherwise. Returns the output
    /// watermark, if it is known yet.
    fn accept(&mut self, event: Event, out: &mut Output) -> Result<Option<Watermark>> {
        let fits = self.account()?;
        if fits && self.spilled.is_empty() && self.queue.is_empty() {
            self.is_overdue = false;
            return self.deliver(event, out);
        }
        let may_wait = match &event {
            Event::Rows { batch, .. } => {
                self.queued_bytes += batch.memory_bytes() + batch.num_rows() * QUEUED_ROW_BYTES;
                self.queued_bytes < self.account.share() / 2
            }
            Event::Watermark(watermark) => *watermark < Watermark::MAX,
            Event::Timer(_) | Event::Flush | Event::Barrier | Event::End(_) => false,
        };
        self.queue.push(event);
        if !(may_wait && fits) {
            self.begin_drain(out)?;
        }
        Ok(None)
    }
}

#[deny(
    clippy::missing_trait_methods,
    reason = "a default would hide the wrapped operator's method"
)]
impl Operator for Spilling {
    fn process(
        &mut self,
        port: usize,
        batch: Batch,
        now: TimestampMs,
        out: &mut Output,
    ) -> Result<()> {
        self.wide_row_bytes = self.wide_row_bytes.max(wide_row_bytes(batch.rows()).unwrap_or(0));
        self.accept(Event::Rows { port, batch, now }, out).map(drop)
    }

    fn watermark(&mut self, watermark: Watermark, out: &mut Output) -> Result<Watermark> {
        // Every operator forwards the final watermark, and that is never left in the queue.
        let unknown = if watermark == Watermark::MAX { watermark } else { Watermark::MIN };
        Ok(self.accept(Event::Watermark(watermark), out)?.unwrap_or(unknown))
    }

    fn next_timer(&self) -> Option<TimestampMs> {
        if self.unsent_watermark.is_some() || self.is_overdue {
            return Some(AT_ONCE);
        }
        self.resident.next_timer().into_iter().chain(self.spilled.next_expiry()).min()
    }

    fn processing_time(&mut self, now: TimestampMs, out: &mut Output) -> Result<Option<Watermark>> {
        if let Some(watermark) = self.unsent_watermark.take() {
            return Ok(Some(watermark));
        }
        // Queued rows arrived in time to see the state that expires now.
        if self.queue.is_empty() {
            self.spilled.expire(now);
        }
        self.accept(Event::Timer(now), out)
    }

    fn flush(&mut self, out: &mut Output) -> Result<()> {
        self.accept(Event::Flush, out).map(drop)
    }

    fn flush_for_barrier(&mut self, out: &mut Output) -> Result<()> {
        self.accept(Event::Barrier, out).map(drop)
    }

    fn end(&mut self, port: usize, out: &mut Output) -> Result<()> {
        self.accept(Event::End(port), out).map(drop)
    }

    fn resume(&mut self, out: &mut Output) -> Result<()> {
        match self.drain.take() {
            Some(drain) => self.continue_drain(drain, out),
            None => self.resident.resume(out),
        }
    }

    fn snapshot(&mut self, writer: &mut StateWriter) -> Result<()> {
        self.write_snapshot(writer)
    }

    fn restore(&mut self, state: &StateReader) -> Result<()> {
        self.restore_within_budget(state)
    }

    fn memory_bytes(&self) -> usize {
        self.resident.memory_bytes() + self.pinned_bytes()
    }

    /// The state is spilled here, so it must not be wrapped again.
    fn spill_layout(&self) -> Option<SpillLayout> {
        None
    }

    fn spilled_bytes(&self) -> u64 {
        self.spilled.disk_bytes()
    }

    fn expect_unmatched(&mut self) {
        self.expectations.unmatched = true;
        self.resident.expect_unmatched();
    }

    fn expect_deletions(&mut self) {
        self.expectations.deletions = true;
        self.resident.expect_deletions();
    }

    fn expect_barriers(&mut self) {
        self.expectations.barriers = true;
        self.resident.expect_barriers();
    }

    fn clock_watermark(&self, now: TimestampMs) -> Option<TimestampMs> {
        self.resident.clock_watermark(now)
    }

    fn accepts(&self, port: usize) -> bool {
        self.resident.accepts(port)
    }

    fn answer(&mut self, answer: Option<Vec<RecordBatch>>, out: &mut Output) -> Result<()> {
        self.resident.answer(answer, out)
    }

    fn is_satisfied(&self) -> bool {
        self.resident.is_satisfied()
    }

    fn counts(&self) -> Counts {
        let mut counts = self.counts;
        counts += self.resident.counts();
        counts
    }

    fn event_time(&self) -> EventTimeStatus {
        let mut status = EventTimeStatus { next_window_end: None, ..self.event_time };
        status += self.resident.event_time();
        status
    }
}
