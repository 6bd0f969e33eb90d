//! The delays between the attempts of an operation that keeps failing.

use std::time::Duration;

use backon::{BackoffBuilder as _, ExponentialBackoff, ExponentialBuilder};

use crate::ids::unique_id;

/// Exponential backoff with jitter, so that clients that failed together do not retry together.
///
/// The jitter is random, so state machines under seeded simulation must not use this type.
#[derive(Debug)]
pub struct Backoff {
    delays: ExponentialBackoff,
    max: Duration,
}

impl Backoff {
    /// The first delay is between `first` and twice `first`. The range then doubles with each
    /// delay, until it is from half of `max` to `max`.
    pub fn new(first: Duration, max: Duration) -> Self {
        let (_, seed) = unique_id().as_u64_pair();
        // The jitter adds up to 100 % after the limit has been applied.
        let delays = ExponentialBuilder::new().with_min_delay(first).with_max_delay(max / 2);
        Self {
            delays: delays.without_max_times().with_jitter().with_jitter_seed(seed).build(),
            max,
        }
    }

    /// Returns the delay before the next attempt.
    pub fn next_delay(&mut self) -> Duration {
        self.delays.next().map_or(self.max, |delay| delay.min(self.max))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn delays(first_secs: u64, max_secs: u64) -> [Duration; 6] {
        let mut backoff =
            Backoff::new(Duration::from_secs(first_secs), Duration::from_secs(max_secs));
        std::array::from_fn(|_| backoff.next_delay())
    }

    #[test]
    fn delays_double_and_never_exceed_the_limit() {
        for (first, max, lower_bounds) in
            [(1, 20, [1, 2, 4, 8, 10, 10]), (9, 4, [2; 6]), (0, 4, [0; 6]), (1, 0, [0; 6])]
        {
            for (delay, lower) in delays(first, max).into_iter().zip(lower_bounds) {
                let lower = Duration::from_secs(lower);
                assert!((lower..=2 * lower).contains(&delay), "{first}, {max}: {delay:?}");
            }
        }
    }

    #[test]
    fn two_clients_get_different_delays() {
        assert_ne!(delays(1, 20), delays(1, 20));
    }
}
