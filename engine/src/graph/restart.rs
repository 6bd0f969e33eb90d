//! How a job goes on after a failure.

use std::time::Duration;

/// How often and after which pauses a job that has failed is started again from its last checkpoint,
/// where the failure may not come again: Flink's `restart-strategy`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RestartStrategy {
    /// How often; `None` for as long as it does not fail in the same way again and again.
    pub attempts: Option<u32>,
    /// Within which time these are counted.
    pub interval: Duration,
    /// The first pause.
    pub pause: Duration,
    /// How many times as long as the one before each pause is.
    pub factor: u32,
    /// The longest pause.
    pub pause_max: Duration,
    /// After so long without a failure the earlier ones are forgotten.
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
    /// Has jobs end with their first failure.
    #[must_use]
    pub fn none() -> Self {
        Self { attempts: Some(0), ..Self::default() }
    }

    /// Starts a job again so many times, after pauses of one length.
    #[must_use]
    pub fn fixed(attempts: u32, pause: Duration) -> Self {
        Self::failure_rate(attempts, Duration::MAX, pause)
    }

    /// Starts a job again so many times within any `interval`, after pauses of one length.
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
