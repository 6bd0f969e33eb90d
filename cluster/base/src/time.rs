//! The clock: wall-clock time, and monotonic time for timeouts.

use std::cell::Cell;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::ops::{Add, Sub};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock, Mutex, PoisonError};
use std::time::Duration;

use async_trait::async_trait;

thread_local! {
    /// The clock that takes the place of [`SystemClock`] on a thread of a simulation.
    pub(crate) static SIMULATED: Cell<Option<&'static dyn Clock>> = const { Cell::new(None) };
}

/// Milliseconds since 1970-01-01 00:00:00 UTC.
pub type TimestampMs = i64;

/// A point in monotonic time, for timeouts and failure detectors. It is unrelated to the time of
/// day, and meaningless in another process.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Instant {
    us: i64,
}

impl Instant {
    /// The distant past.
    pub const MIN: Self = Self { us: i64::MIN };
    /// The distant future, for a deadline that never comes.
    pub const MAX: Self = Self { us: i64::MAX };

    /// Returns the instant `ms` milliseconds after the clock's origin.
    #[must_use]
    pub const fn from_millis(ms: i64) -> Self {
        Self { us: ms.saturating_mul(1000) }
    }

    /// Returns the instant in milliseconds, rounded up.
    fn in_ms(self) -> i64 {
        self.us.div_euclid(1000) + i64::from(self.us.rem_euclid(1000) > 0)
    }

    /// Returns the time elapsed since `earlier`, or zero if `earlier` is later.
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

/// The source of the current time. All code reads the time through this trait, so that tests can
/// simulate it.
#[async_trait]
pub trait Clock: Debug + Send + Sync {
    /// Returns the wall-clock time, which can jump. Use it for event time, processing-time windows
    /// and display.
    fn now_ms(&self) -> TimestampMs;

    /// Returns the monotonic time. Use it for timeouts.
    fn instant(&self) -> Instant;

    /// Returns the instant at which the wall clock reaches `time`, or an earlier instant at which
    /// to check again, because the wall clock can jump.
    fn instant_at(&self, time: TimestampMs) -> Instant;

    /// Returns once [`instant`](Self::instant) is at least `deadline`.
    async fn sleep_until(&self, deadline: Instant);

    /// Sleeps for `time`.
    async fn sleep(&self, time: Duration) {
        self.sleep_until(self.instant() + time).await;
    }
}

/// A shared [`Clock`].
pub type ClockRef = Arc<dyn Clock>;

/// The operating system's clocks, or the clock of the simulation that this thread belongs to.
#[derive(Debug, Default, Clone, Copy)]
pub struct SystemClock;

impl SystemClock {
    /// The longest wait before checking whether the wall clock has jumped.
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
        match SIMULATED.get() {
            Some(clock) => clock.now_ms(),
            None => chrono::Utc::now().timestamp_millis(),
        }
    }

    fn instant(&self) -> Instant {
        static ORIGIN: LazyLock<std::time::Instant> = LazyLock::new(std::time::Instant::now);
        match SIMULATED.get() {
            Some(clock) => clock.instant(),
            None => Instant::from_millis(0) + ORIGIN.elapsed(),
        }
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        let wait_ms = u64::try_from(time.saturating_sub(self.now_ms())).unwrap_or(0);
        self.instant() + Duration::from_millis(wait_ms).min(Self::RECHECK_INTERVAL)
    }

    #[expect(clippy::disallowed_methods, reason = "the one home of sleeping")]
    async fn sleep_until(&self, deadline: Instant) {
        match SIMULATED.get() {
            Some(clock) => clock.sleep_until(deadline).await,
            None => tokio::time::sleep(deadline.since(self.instant())).await,
        }
    }
}

/// A test clock that moves only when it is [advanced](Self::advance_to). Its wall-clock time and
/// monotonic time are equal.
#[derive(Debug)]
pub struct SimulatedClock {
    now: tokio::sync::watch::Sender<TimestampMs>,
}

impl SimulatedClock {
    /// Creates a clock that shows `now`.
    #[must_use]
    pub fn new(now: TimestampMs) -> Self {
        Self { now: tokio::sync::watch::Sender::new(now) }
    }

    /// Sets the time, never backwards, and wakes the sleepers whose deadline has passed.
    pub fn advance_to(&self, now: TimestampMs) {
        self.now.send_modify(|current| *current = (*current).max(now));
    }

    /// Advances the clock to a monotonic `deadline`.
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

/// A simulated clock that advances by itself, for tests whose tasks share one thread.
///
/// It stands still while any task reads it. Once all tasks are idle, it jumps to the next deadline.
#[derive(Debug)]
pub struct QuietClock {
    clock: SimulatedClock,
    reads: AtomicU64,
    deadlines: Mutex<BTreeSet<TimestampMs>>,
}

impl QuietClock {
    /// All tasks count as idle after this many scheduler rounds without a read of the clock.
    const QUIET_ROUNDS: u32 = 100;
    /// A job counts as deadlocked after this many idle rounds without a deadline.
    const DEADLOCK_ROUNDS: u32 = 10_000;

    /// Creates a clock that shows `now`.
    #[must_use]
    pub fn new(now: TimestampMs) -> Self {
        let clock = SimulatedClock::new(now);
        Self { clock, reads: AtomicU64::new(0), deadlines: Mutex::default() }
    }

    /// Returns the current time without counting as a read.
    #[must_use]
    pub fn shown_ms(&self) -> TimestampMs {
        self.clock.now_ms()
    }

    /// Advances the clock until it reaches `until` or all tasks are deadlocked.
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
