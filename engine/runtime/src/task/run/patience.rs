//! Limits how long the errors of a task's operators are put off if no barrier comes.

use std::time::Duration;

use rainstorm_core::graph::{JobGraph, SinkTarget};
use rainstorm_core::time::Instant;
use rainstorm_core::{Epoch, Result};

use super::{Now, Running};
use crate::task::chain::Step;

/// How long an error waits for a retraction.
const PATIENCE: Duration = Duration::from_secs(5);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Errors age this much more slowly while the task has input, which may contain their retractions.
const BUSY_DIVISOR: u32 = 12;

/// The timer of the errors that are put off. They age by its checks and not by the clock, so the
/// time in which the task is blocked by its output does not count.
pub(super) struct Patience {
    /// The age at which an error fails a task that has seen no barrier; `None` in a view.
    limit: Option<Duration>,
    /// `None` while no error is put off.
    pub(super) next_check: Option<Instant>,
    /// Whether the task has run out of input since the last check.
    pub(super) has_waited: bool,
}

impl Patience {
    pub(super) fn new(graph: &JobGraph, is_view: bool) -> Self {
        let mut sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
        let is_query = sinks.any(|sink| matches!(sink.target, SinkTarget::Client));
        let first_barrier = graph.settings.checkpoint_interval.filter(|_| !is_query);
        let limit = PATIENCE.saturating_add(first_barrier.unwrap_or_default().saturating_mul(2));
        let limit = (!is_view).then_some(limit);
        Self { limit, next_check: None, has_waited: false }
    }
}

impl Running {
    /// Starts the timer if an operator has put off an error.
    pub(super) fn watch_failures(&mut self, now: Now) {
        if self.patience.next_check.is_none() && self.chain.has_failures() {
            self.patience.next_check = Some(now.instant + CHECK_INTERVAL);
            self.patience.has_waited = false;
        }
    }

    /// If a check is due, retries the results that could not be computed, and fails with an error
    /// that has waited too long.
    pub(super) async fn check_failures(&mut self, now: Now) -> Result<()> {
        if self.patience.next_check.take_if(|due| *due <= now.instant).is_none() {
            return Ok(());
        }
        let divisor = if self.patience.has_waited { 1 } else { BUSY_DIVISOR };
        self.chain.age_failures(CHECK_INTERVAL / divisor);
        self.step(Step::Drain, now).await?;
        let has_barriers = self.last_epoch.max(self.announced) > Epoch::default();
        let limit = self.patience.limit.filter(|_| !has_barriers);
        limit.map_or(Ok(()), |limit| self.chain.check_failures(limit))
    }
}
