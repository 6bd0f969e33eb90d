//! The clock: wall-clock time, and monotonic time for timeouts.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::{Add, Sub};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;

/// Milliseconds since 1970-01-01 00:00:00 UTC.
pub type TimestampMs = i64;

/// A point on a clock that never goes back and that nobody sets: for time-outs, pauses and
/// detectors. It tells no time of day, and no other process has the same.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant {
    us: i64,
}

impl Instant {
    /// Before all others.
    pub const MIN: Self = Self { us: i64::MIN };
    /// Never.
    pub const MAX: Self = Self { us: i64::MAX };

    /// Returns the point so many milliseconds after the clock's beginning.
    #[must_use]
    pub const fn from_millis(ms: i64) -> Self {
        Self { us: ms.saturating_mul(1000) }
    }

    /// Returns the first whole millisecond that is not before it.
    fn in_ms(self) -> i64 {
        self.us.div_euclid(1000) + i64::from(self.us.rem_euclid(1000) > 0)
    }

    /// Returns the time that has passed since another point, none where that comes later.
    #[must_use]
    pub fn since(self, earlier: Self) -> Duration {
        Duration::from_micros(u64::try_from(self.us.saturating_sub(earlier.us)).unwrap_or(0))
    }
}

impl Add<Duration> for Instant {
    type Output = Self;

    fn add(self, time: Duration) -> Self {
        Self { us: self.us.saturating_add(i64::try_from(time.as_micros()).unwrap_or(i64::MAX)) }
    }
}

impl Sub<Duration> for Instant {
    type Output = Self;

    fn sub(self, time: Duration) -> Self {
        Self { us: self.us.saturating_sub(i64::try_from(time.as_micros()).unwrap_or(i64::MAX)) }
    }
}

/// The one source of the current time. Nothing in the engine reads a clock but through this, so
/// that tests run on simulated time.
#[async_trait]
pub trait Clock: Debug + Send + Sync {
    /// Returns the wall clock's time, which may be set at any moment: for event time, for windows of
    /// processing time and for people.
    fn now_ms(&self) -> TimestampMs;

    /// Returns the time for waiting.
    fn instant(&self) -> Instant;

    /// Returns when the wall clock shows a time, or when to look again, as it may be set before.
    fn instant_at(&self, time: TimestampMs) -> Instant;

    /// Returns once [`instant`](Self::instant) is at least `deadline`.
    async fn sleep_until(&self, deadline: Instant);

    /// Returns after a length of time.
    async fn sleep(&self, time: Duration) {
        self.sleep_until(self.instant() + time).await;
    }
}

/// A shared [`Clock`].
pub type ClockRef = Arc<dyn Clock>;

/// The machine's clocks.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl SystemClock {
    /// How long nobody looks whether the wall clock has been set.
    const RECHECK_INTERVAL: Duration = Duration::from_secs(1);

    /// Returns the wall clock's time in microseconds since 1970, for logs.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "the one home of the wall clock")]
    pub fn now_us() -> i64 {
        chrono::Utc::now().timestamp_micros()
    }
}

#[async_trait]
impl Clock for SystemClock {
    #[expect(clippy::disallowed_methods, reason = "the one home of the wall clock")]
    fn now_ms(&self) -> TimestampMs {
        chrono::Utc::now().timestamp_millis()
    }

    fn instant(&self) -> Instant {
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        Instant::from_millis(0) + ORIGIN.elapsed()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        let wait_ms = u64::try_from(time.saturating_sub(self.now_ms())).unwrap_or(0);
        self.instant() + Duration::from_millis(wait_ms).min(Self::RECHECK_INTERVAL)
    }

    #[expect(clippy::disallowed_methods, reason = "the one home of sleeping")]
    async fn sleep_until(&self, deadline: Instant) {
        tokio::time::sleep(deadline.since(self.instant())).await;
    }
}

/// A clock that stands still until it is [advanced](Self::advance_to): for tests. Both its times are
/// the same.
#[derive(Debug)]
pub struct SimulatedClock {
    now: tokio::sync::watch::Sender<TimestampMs>,
}

impl SimulatedClock {
    /// Makes a clock that shows `now`.
    #[must_use]
    pub fn new(now: TimestampMs) -> Self {
        Self { now: tokio::sync::watch::Sender::new(now) }
    }

    /// Sets the time, never backwards, and wakes the sleepers whose deadline has come.
    pub fn advance_to(&self, now: TimestampMs) {
        self.now.send_modify(|current| *current = (*current).max(now));
    }

    /// Does so by the time for waiting.
    pub fn wait_until(&self, deadline: Instant) {
        self.advance_to(deadline.in_ms());
    }
}

#[async_trait]
impl Clock for SimulatedClock {
    fn now_ms(&self) -> TimestampMs {
        *self.now.borrow()
    }

    fn instant(&self) -> Instant {
        Instant::from_millis(self.now_ms())
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        Instant::from_millis(time)
    }

    async fn sleep_until(&self, deadline: Instant) {
        let mut now = self.now.subscribe();
        // The sender lives in `self`, so waiting ends only by reaching the deadline.
        let _ = now.wait_for(|now| *now >= deadline.in_ms()).await;
    }
}

/// A simulated clock that goes on by itself: it stands still while anybody looks at it, and then
/// goes to the next time that somebody waits for. For tests of jobs whose tasks share one thread.
#[derive(Debug)]
pub struct QuietClock {
    clock: SimulatedClock,
    reads: AtomicU64,
    deadlines: Mutex<BTreeSet<TimestampMs>>,
}

impl QuietClock {
    /// Rounds of all tasks without a look at the clock, after which none has anything to do.
    const QUIET_ROUNDS: u32 = 100;
    /// Rounds after which a job hangs that waits for nothing.
    const DEADLOCK_ROUNDS: u32 = 10_000;

    /// Makes a clock that shows `now`.
    #[must_use]
    pub fn new(now: TimestampMs) -> Self {
        let clock = SimulatedClock::new(now);
        Self { clock, reads: AtomicU64::new(0), deadlines: Mutex::default() }
    }

    /// Returns the time that it shows, without a look that keeps it standing.
    #[must_use]
    pub fn shown_ms(&self) -> TimestampMs {
        self.clock.now_ms()
    }

    /// Moves the clock until it shows `until`, or everybody hangs.
    pub async fn go_until(&self, until: TimestampMs) {
        let (mut quiet, mut reads) = (0, 0);
        while self.shown_ms() < until && quiet < Self::DEADLOCK_ROUNDS {
            tokio::task::yield_now().await;
            let seen = self.reads.load(Ordering::Relaxed);
            quiet = if seen == reads { quiet + 1 } else { 0 };
            reads = seen;
            if quiet >= Self::QUIET_ROUNDS
                && let Some(deadline) = self.next_deadline()
            {
                quiet = 0;
                self.clock.advance_to(deadline);
            }
        }
    }

    fn next_deadline(&self) -> Option<TimestampMs> {
        self.deadlines.lock().unwrap_or_else(PoisonError::into_inner).pop_first()
    }
}

#[async_trait]
impl Clock for QuietClock {
    fn now_ms(&self) -> TimestampMs {
        self.reads.fetch_add(1, Ordering::Relaxed);
        self.clock.now_ms()
    }

    fn instant(&self) -> Instant {
        Instant::from_millis(self.now_ms())
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        Instant::from_millis(time)
    }

    async fn sleep_until(&self, deadline: Instant) {
        self.deadlines.lock().unwrap_or_else(PoisonError::into_inner).insert(deadline.in_ms());
        self.clock.sleep_until(deadline).await;
    }
}
