//! The clock of a test's cluster.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_base::time::{Clock, Instant, SystemClock, TimestampMs};

/// How long a task that waits for a time of day sleeps before it reads the clock again.
const RECHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A clock whose time of day stands still until it is advanced. Timeouts follow the real time.
#[derive(Debug)]
pub struct TestClock(AtomicI64);

impl TestClock {
    pub(super) fn new(now: TimestampMs) -> Self {
        Self(AtomicI64::new(now))
    }

    pub(super) fn advance_to(&self, time: TimestampMs) {
        self.0.fetch_max(time, Ordering::AcqRel);
    }
}

#[async_trait]
impl Clock for TestClock {
    fn now_ms(&self) -> TimestampMs {
        self.0.load(Ordering::Acquire)
    }

    fn instant(&self) -> Instant {
        SystemClock.instant()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        self.instant() + if time <= self.now_ms() { Duration::ZERO } else { RECHECK_INTERVAL }
    }

    async fn sleep_until(&self, deadline: Instant) {
        SystemClock.sleep_until(deadline).await;
    }
}
