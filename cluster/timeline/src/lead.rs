//! Reports a timeline that is ahead of the clock. Timestamps only increase, so a clock that was once ahead
//! leaves it so until the corrected clock has caught up.

use std::time::Duration;

use crate::Timeline;

impl Timeline {
    /// Returns how far its timestamps are ahead of the leader's clock, unless that is negligible.
    pub fn lead(&self) -> Option<Duration> {
        self.now().lead(self.context.clock.now_ms())
    }

    /// Returns whether a view with a time predicate may have been at a time that the clock has not reached.
    /// It then lacks the rows that have expired by that time.
    pub fn has_passed_the_clock(&self, url: &str) -> bool {
        let state = &self.shared().state;
        let view = state.relations.get(url);
        view.is_some_and(|view| state.schedule.has_passed_the_clock(view.id))
    }
}
