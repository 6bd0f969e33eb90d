//! What a task does at a barrier and at the end of its input.

use std::collections::VecDeque;
use std::time::Duration;

use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Result};

use super::{Now, Running};
use crate::state::TaskSnapshot;
use crate::task::chain::Step;
use crate::task::exchange::writer::Control;
use crate::task::input::TaskInput;
use crate::task::{Activity, TaskEvent};

impl Running {
    /// Takes the first of the `barriers` that a source has been told to emit, if its reader has
    /// returned the rows before it.
    pub(super) async fn next_barrier(
        &mut self,
        barriers: &mut VecDeque<Epoch>,
    ) -> Result<Option<Epoch>> {
        let TaskInput::Source(source) = &mut self.input else { return Ok(None) };
        while barriers.pop_front_if(|epoch| !source.expect_barrier(*epoch)).is_some() {}
        let Some(epoch) = barriers.pop_front_if(|_| source.can_checkpoint()) else {
            return Ok(None);
        };
        if let Some(event) = source.news_before_barrier() {
            self.source_event(event).await?;
        }
        Ok(Some(epoch))
    }

    /// Gives the time predicates the time of the newest tick.
    pub(super) fn note_tick(&mut self) {
        if let Some(time) = self.ticks.as_ref().and_then(|ticks| ticks.borrow().time_ms) {
            self.chain.set_tick(time);
        }
    }

    /// Advances the delta join and the time predicates to the tick of a barrier.
    async fn reach_tick(&mut self, epoch: Epoch, now: Now) -> Result<()> {
        let Some(ticks) = &mut self.ticks else { return Ok(()) };
        // A barrier from another worker may precede the trigger. The sender outlives the task.
        let triggered = async { _ = ticks.wait_for(|newest| newest.epoch >= epoch).await };
        self.metrics.times.wait(Activity::Idle, triggered).await;
        self.note_tick();
        Box::pin(self.join_changes(epoch)).await?;
        self.step(Step::Tick, now).await
    }

    pub(super) async fn barrier(&mut self, epoch: Epoch) -> Result<TaskEvent> {
        let now = self.now();
        self.last_epoch = epoch;
        self.flush_timer.clear();
        self.reach_tick(epoch, now).await?;
        if self.finishes_deferred {
            self.finish_deferred(now).await?;
        }
        self.step(Step::Barrier, now).await?;
        let flushed = self.clock.instant();
        // Asked before the snapshot, since other subtasks may finish shared splits at any time.
        if matches!(&self.input, TaskInput::Source(source) if source.has_backlog()) {
            self.metrics.note_backlog(epoch);
        }
        let mut snapshot = self.snapshot(epoch)?;
        let elapsed_ms = self.clock.instant().since(flushed).as_millis() as u64;
        tracing::trace!(epoch = epoch.0, elapsed_ms, "took a snapshot");
        if let TaskInput::Gate(gate) = &self.input {
            snapshot.alignment = gate.alignment();
        }
        let committables = self.output.barrier(epoch).await?;
        self.send_dead_letters().await?;
        self.dead_letters.broadcast(Control::Barrier(epoch)).await?;
        self.account()?;
        self.count();
        snapshot.counts = self.metrics.counts();
        Ok(TaskEvent::Snapshot { epoch, snapshot, committables })
    }

    /// Drives the end of the input through the chain and makes the last report.
    pub(super) async fn finish(&mut self) -> Result<TaskEvent> {
        let now = self.now();
        if self.watermark < Watermark::MAX {
            self.rise(Watermark::MAX, now).await?;
        }
        if self.input.is_source() {
            self.step(Step::PortEnded(0), now).await?;
        }
        self.step(Step::Ended, now).await?;
        self.step(Step::Drain, now).await?;
        self.chain.check_failures(Duration::ZERO)?;
        let epoch = Epoch(self.last_epoch.0 + 1);
        let mut snapshot = self.snapshot(epoch)?;
        let committables = self.output.end(epoch).await?;
        self.send_dead_letters().await?;
        self.dead_letters.broadcast(Control::End).await?;
        self.count();
        snapshot.counts = self.metrics.counts();
        self.memory.change(&std::mem::take(&mut self.usage), &[])?;
        Ok(TaskEvent::Finished { snapshot, committables })
    }

    fn snapshot(&mut self, epoch: Epoch) -> Result<TaskSnapshot> {
        let mut snapshot = self.chain.snapshot(&self.memory)?;
        if let TaskInput::Source(source) = &mut self.input {
            snapshot.splits = source.pass(epoch);
            source.save_hold(&mut snapshot)?;
        }
        Ok(snapshot)
    }
}
