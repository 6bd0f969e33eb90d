//! Completes the work that operators have deferred.

use rainstorm_core::Result;

use super::{Now, Running};
use crate::operator::AT_ONCE;
use crate::task::chain::Step;

impl Running {
    /// Processes the rows that operators have put off.
    pub(super) async fn finish_backlog(&mut self, now: Now) -> Result<()> {
        while self.chain.next_timer() == Some(AT_ONCE) {
            self.step(Step::Timers, now).await?;
        }
        Ok(())
    }

    /// Emits the whole result of the rows that the task has received.
    pub(super) async fn finish_deferred(&mut self, now: Now) -> Result<()> {
        loop {
            self.finish_backlog(now).await?;
            // A flush may feed a join. With spilled state, it also leaves its watermark to a timer.
            self.step(Step::Drain, now).await?;
            if self.chain.next_timer() != Some(AT_ONCE) {
                return Ok(());
            }
        }
    }
}
