//! Measures how far the clock advances the watermark of a quiet source.

use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::time::TimestampMs;

/// The smallest advance, which limits the number of watermarks.
pub(super) const STEP: Duration = Duration::from_millis(100);

/// Adds up the time between observations at which a source is connected, caught up and without rows.
///
/// The watermark advances by that time, and not to the time of day. Rows from the past or in another time zone
/// therefore stay on time.
#[derive(Debug, Clone)]
pub(crate) struct IdleAdvance {
    delay: Duration,
    /// The last observation, if the source was quiet then.
    observed: Option<Instant>,
    /// The time between the last two observations.
    pace: Duration,
    quiet: Duration,
    /// The part of `quiet` by which the watermark has advanced.
    granted: Duration,
}

impl IdleAdvance {
    pub(crate) fn new(delay: Duration) -> Self {
        let zero = Duration::ZERO;
        Self { delay, observed: None, pace: zero, quiet: zero, granted: zero }
    }

    /// Records that the source has rows, lags or cannot be reached.
    pub(super) fn interrupt(&mut self) {
        *self = Self { pace: self.pace, ..Self::new(self.delay) };
    }

    /// Records an observation, and returns by how many milliseconds the watermark advances.
    pub(super) fn observe(&mut self, is_quiet: bool, now: Instant) -> Option<i64> {
        if !is_quiet {
            self.interrupt();
            return None;
        }
        let gap = now.since(self.observed.replace(now)?);
        // An observation that is overdue may have waited out an outage.
        if gap <= 2 * std::mem::replace(&mut self.pace, gap) + Duration::from_secs(1) {
            self.quiet += gap;
        }
        let advance =
            Duration::from_millis(self.quiet.saturating_sub(self.granted).as_millis() as u64);
        (self.quiet >= self.delay && advance >= STEP).then(|| {
            self.granted += advance;
            advance.as_millis() as i64
        })
    }
}

/// Advances a watermark, unless no row has given it a time yet.
pub(super) fn advance(watermark: &mut TimestampMs, ms: i64) {
    if *watermark > TimestampMs::MIN {
        *watermark = watermark.saturating_add(ms);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_observed_silence_advances_the_watermark() {
        let mut clock = IdleAdvance::new(Duration::from_secs(2));
        let mut at =
            |second, is_quiet| clock.observe(is_quiet, Instant::MIN + Duration::from_secs(second));
        assert_eq!(
            [0, 1, 2, 3].map(|second| at(second, true)),
            [None, None, Some(2000), Some(1000)]
        );
        assert_eq!([60, 61].map(|second| at(second, true)), [None, Some(1000)]);
        assert_eq!(at(62, false), None);
        assert_eq!([63, 64, 65].map(|second| at(second, true)), [None, None, Some(2000)]);
    }
}
