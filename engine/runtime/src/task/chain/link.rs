//! Delivers the steps of a chain to one operator.

use std::sync::atomic::Ordering::Relaxed;

use rainstorm_core::Result;
use rainstorm_core::graph::{OperatorNode, RequiredDistribution};
use rainstorm_core::memory::{MemoryBudget, MemoryUsage};
use rainstorm_core::time::{TimestampMs, Watermark};
use rainstorm_functions as function;

use super::{Link, Step};

/// Returns whether an operator groups its input, but by no column.
pub(super) fn is_one_group(node: &OperatorNode) -> bool {
    matches!(node.spec.facts().needs, RequiredDistribution::Keys(keys) if keys.is_empty())
}

impl Link {
    /// Updates the metrics of the operator's state, and returns the memory that its task must charge.
    pub(super) fn measure_memory(&self, budget: Option<&MemoryBudget>) -> MemoryUsage {
        let bytes = self.operator.memory_bytes();
        self.meter.state_bytes.store(bytes as u64, Relaxed);
        self.meter.spilled_bytes.store(self.operator.spilled_bytes(), Relaxed);
        if let Some(budget) = budget.filter(|_| self.is_one_group) {
            budget.note_group(self.name, bytes);
        }
        (self.name, self.output.failures.memory_bytes() + if self.spills { 0 } else { bytes })
    }

    pub(super) fn next_timer(&self) -> Option<TimestampMs> {
        self.operator.next_timer().filter(|_| !self.follows_ticks)
    }

    /// Delivers a step to the operator. Returns the step for the next operator, which follows the
    /// emitted rows.
    pub(super) fn deliver(&mut self, step: Step, now: TimestampMs) -> Result<Option<Step>> {
        let is_due =
            matches!(step, Step::Timers) && self.next_timer().is_some_and(|due| due <= now);
        let Self { operator, output, meter, watermark, follows_ticks, awaits_barriers, .. } = self;
        match step {
            Step::Rows(port, batch) => {
                meter.input.count(&batch);
                let process = || operator.process(port, batch, now, output);
                meter.time(|| function::with_current_watermark(*watermark, process))?;
                meter.late_rows.store(operator.counts().late_rows, Relaxed);
                Ok(None)
            }

            Step::Watermark(watermark) => {
                let passed = meter.time(|| operator.watermark(watermark, output))?;
                Ok(self.rise(Some(passed)).map(Step::Watermark))
            }
            Step::Timers if is_due => {
                let reached = meter.time(|| operator.processing_time(now, output))?;
                Ok(self.rise(reached).map(Step::Watermark).or(Some(Step::Timers)))
            }
            Step::Timers => Ok(Some(Step::Timers)),
            Step::Tick if *follows_ticks => {
                meter.time(|| operator.processing_time(now, output)).map(|_| Some(Step::Tick))
            }
            Step::Tick => Ok(Some(Step::Tick)),
            Step::Flush if *awaits_barriers => Ok(Some(step)),
            Step::Flush | Step::Drain => meter.time(|| operator.flush(output)).map(|()| Some(step)),
            Step::Barrier => {
                meter.time(|| operator.flush_for_barrier(output)).map(|()| Some(Step::Barrier))
            }
            Step::PortEnded(port) => meter.time(|| operator.end(port, output)).map(|()| None),
            Step::Ended => meter.time(|| operator.end(0, output)).map(|()| Some(Step::Ended)),
        }
    }

    /// Returns the output watermark if it has advanced.
    pub(super) fn rise(&mut self, to: Option<Watermark>) -> Option<Watermark> {
        let risen = to.filter(|watermark| *watermark > self.watermark)?;
        self.watermark = risen;
        self.meter.watermark_ms.store(risen.0, Relaxed);
        Some(risen)
    }
}
