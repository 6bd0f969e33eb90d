//! A clock that the scheduler moves.

use std::collections::BTreeMap;
use std::collections::btree_map::OccupiedEntry;
use std::sync::Mutex;
use std::time::Duration;

use async_trait::async_trait;
use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock, Instant, TimestampMs};
use tokio::sync::oneshot;

/// The time since 1970 at which every run starts.
pub(crate) const START: Duration = Duration::from_hours(500_000);

#[derive(Debug)]
pub(crate) struct Time {
    now: Mutex<Duration>,
    sleepers: Mutex<BTreeMap<Duration, Vec<oneshot::Sender<()>>>>,
}

impl Time {
    pub(crate) fn new() -> Self {
        Self { now: Mutex::new(START), sleepers: Mutex::default() }
    }

    pub(crate) fn now(&self) -> Duration {
        *lock(&self.now)
    }

    /// Jumps ahead at once, as if all machines had been suspended.
    pub(super) fn skip(&self, time: Duration) {
        let limit = self.now() + time;
        while self.now() < limit {
            self.advance(limit);
        }
    }

    /// Jumps to the next deadline and wakes its sleepers, or jumps to `limit` if that comes first.
    pub(super) fn advance(&self, limit: Duration) {
        let mut sleepers = lock(&self.sleepers);
        let next = sleepers.first_entry().filter(|entry| *entry.key() <= limit);
        let (now, woken) = next.map_or((limit, Vec::new()), OccupiedEntry::remove_entry);
        *lock(&self.now) = now;
        rainstorm_interposer::set_time(now);
        for sleeper in woken {
            // The sleeper may have been dropped.
            let _ = sleeper.send(());
        }
    }
}

#[async_trait]
impl Clock for Time {
    fn now_ms(&self) -> TimestampMs {
        self.now().as_millis() as TimestampMs
    }

    fn instant(&self) -> Instant {
        Instant::from_millis(0) + self.now()
    }

    fn instant_at(&self, time: TimestampMs) -> Instant {
        Instant::from_millis(time)
    }

    async fn sleep_until(&self, deadline: Instant) {
        let deadline = deadline.since(Instant::from_millis(0));
        if deadline > self.now() {
            let (sleeper, woken) = oneshot::channel();
            lock(&self.sleepers).entry(deadline).or_default().push(sleeper);
            woken.await.expect("the clock outlives its sleepers");
        }
    }
}
