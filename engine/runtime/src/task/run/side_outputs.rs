//! Sends what a task has rejected or skipped.

use rainstorm_core::Result;
use rainstorm_core::graph::SideOutput;

use super::{Running, TaskInput};

impl Running {
    /// Sends the rows that the source, the operators and the sink have rejected since the last call.
    pub(super) async fn send_dead_letters(&mut self) -> Result<()> {
        if self.dead_letters.is_empty() {
            return Ok(());
        }
        if let TaskInput::Source(source) = &mut self.input {
            let rejected = source.take_dead_letters();
            self.dead_letters.send(SideOutput::Rejected, rejected).await?;
            let skipped = source.take_skipped()?;
            self.dead_letters.send_skipped(skipped).await?;
        }
        self.dead_letters.send_skipped(self.chain.take_skipped()?).await?;
        self.dead_letters.send(SideOutput::Late, self.chain.take_late_letters()?).await?;
        self.dead_letters.send(SideOutput::Failed, self.chain.take_failed_letters()?).await?;
        let unwritable = self.output.take_dead_letters(self.clock.now_ms());
        self.dead_letters.send(SideOutput::Unwritable, unwritable).await
    }
}
