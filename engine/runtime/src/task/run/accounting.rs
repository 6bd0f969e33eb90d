//! What a task does between events: it accounts for memory, publishes counts and yields.

use std::sync::atomic::Ordering;

use rainstorm_core::Result;

use super::Running;
use crate::task::Activity;
use crate::task::input::TaskInput;

/// Memory is accounted after this many events, or after `BYTES_PER_ACCOUNT` of input.
const EVENTS_PER_ACCOUNT: u32 = 16;
const BYTES_PER_ACCOUNT: usize = 4 << 20;
/// The task yields to others after this many events.
const EVENTS_PER_YIELD: u32 = 8;

impl Running {
    /// Accounts for memory and yields to other tasks, every few events.
    pub(super) async fn yield_periodically(&mut self) -> Result<()> {
        self.events = self.events.wrapping_add(1);
        let is_much = self.unaccounted_bytes > BYTES_PER_ACCOUNT;
        if is_much || self.events.is_multiple_of(EVENTS_PER_ACCOUNT) {
            self.account()?;
        }
        if self.events.is_multiple_of(EVENTS_PER_YIELD) {
            self.metrics.times.wait(Activity::Busy, tokio::task::yield_now()).await;
        }
        Ok(())
    }

    /// Charges the memory of the input, the operators and the output to the budget.
    pub(super) fn account(&mut self) -> Result<()> {
        self.count();
        self.unaccounted_bytes = 0;
        let (input, output) = (self.input.memory(), self.output.memory());
        self.metrics.inlet.state_bytes.store(input.1 as u64, Ordering::Relaxed);
        self.metrics.outlet.state_bytes.store(output.1 as u64, Ordering::Relaxed);
        let mut now = vec![input, output, ("Lookup cache", self.requests.memory_bytes())];
        now.extend(self.chain.memory());
        let before = std::mem::replace(&mut self.usage, now);
        self.memory.change(&before, &self.usage)
    }

    pub(super) fn count(&self) {
        self.metrics.note(self.chain.counts());
        self.metrics.set_event_time(self.chain.event_time());
        self.chain.notes().for_each(|notes| self.metrics.add_notes(notes));
        if let TaskInput::Source(source) = &self.input {
            self.metrics.skipped_rows.store(source.skipped_rows(), Ordering::Relaxed);
        }
    }
}
