//! What a task does at a barrier and at the end of its input.

use rainstorm_core::time::Watermark;
use rainstorm_core::{Epoch, Result};

use super::Running;
use crate::state::TaskSnapshot;
use crate::task::TaskEvent;
use crate::task::chain::Step;
use crate::task::exchange::writer::Control;
use crate::task::input::TaskInput;

impl Running {
    pub(super) async fn barrier(&mut self, epoch: Epoch) -> Result<TaskEvent> {
        let now = self.now();
        self.last_epoch = epoch;
        self.flush_timer.clear();
        if self.is_view {
            self.finish_deferred(now).await?;
        }
        self.step(Step::Barrier, now).await?;
        let flushed = self.clock.instant();
        // Asked before the snapshot, since other subtasks may finish shared splits at any time.
        let has_backlog = matches!(&self.input, TaskInput::Source(source) if source.has_backlog());
        let mut snapshot = TaskSnapshot { has_backlog, ..self.snapshot(epoch)? };
        let elapsed_ms = self.clock.instant().since(flushed).as_millis() as u64;
        tracing::debug!(epoch = epoch.0, elapsed_ms, "took a snapshot");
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
        self.step(Step::Flush, now).await?;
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
        }
        Ok(snapshot)
    }
}
