//! How a job restarts after a failure.

use std::time::Duration;

/// How often, and after what delay, a job restarts from its last checkpoint after a transient
/// failure. It corresponds to Flink's `restart-strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartStrategy {
    /// The maximum number of restarts; `None` restarts unless the same failure keeps recurring.
    pub attempts: Option<u32>,
    /// The interval within which restarts are counted.
    pub interval: Duration,
    /// The initial delay.
    pub pause: Duration,
    /// The backoff multiplier between consecutive delays.
    pub factor: u32,
    /// The maximum delay.
    pub pause_max: Duration,
    /// Earlier failures are forgotten after this long without one.
    pub calm: Duration,
}

impl Default for RestartStrategy {
    fn default() -> Self {
        Self {
            attempts: None,
            interval: Duration::MAX,
            pause: Duration::from_millis(100),
            factor: 2,
            pause_max: Duration::from_secs(30),
            calm: Duration::from_mins(10),
        }
    }
}

impl RestartStrategy {
    /// Returns the strategy that never restarts.
    #[must_use]
    pub fn none() -> Self {
        Self { attempts: Some(0), ..Self::default() }
    }

    /// Restarts up to `attempts` times, with a fixed delay.
    #[must_use]
    pub fn fixed(attempts: u32, pause: Duration) -> Self {
        Self::failure_rate(attempts, Duration::MAX, pause)
    }

    /// Restarts up to `attempts` times within any `interval`, with a fixed delay.
    #[must_use]
    pub fn failure_rate(attempts: u32, interval: Duration, pause: Duration) -> Self {
        Self {
            attempts: Some(attempts),
            interval,
            pause,
            factor: 1,
            pause_max: pause,
            calm: Duration::MAX,
        }
    }
}
