//! Decides when a failed build is started again.

use std::time::Duration;

use rainstorm_base::time::Instant;

/// The shortest and the longest time between two starts while the inputs do not change.
const PAUSE: (Duration, Duration) = (Duration::from_secs(1), Duration::from_mins(1));
/// The same after a change of an input. The first such start follows at once.
const EAGER_PAUSE: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(5));
/// A job that has taken a checkpoint and run for this long has overcome the earlier failures.
const CALM: Duration = Duration::from_secs(10);

/// What has happened since a build failed.
#[derive(Debug, Clone, Copy)]
pub(super) enum Since {
    Nothing,
    InputChanged,
    /// An input has changed, and a statement waits for the view.
    Awaited,
}

/// The pauses of one build.
#[derive(Debug)]
pub(super) struct Retry {
    started: Instant,
    pause: Duration,
    eager_pause: Duration,
    has_worked: bool,
}

impl Default for Retry {
    fn default() -> Self {
        let (pause, eager_pause) = (Duration::ZERO, Duration::ZERO);
        Self { started: Instant::MIN, pause, eager_pause, has_worked: false }
    }
}

impl Retry {
    pub(super) fn started(&mut self, now: Instant) {
        (self.started, self.has_worked) = (now, false);
        self.pause = (2 * self.pause).clamp(PAUSE.0, PAUSE.1);
        self.eager_pause = (2 * self.eager_pause).clamp(EAGER_PAUSE.0, EAGER_PAUSE.1);
    }

    /// Notes that the job has taken a checkpoint.
    pub(super) fn worked(&mut self) {
        (self.has_worked, self.eager_pause) = (true, Duration::ZERO);
    }

    pub(super) fn failed(&mut self, now: Instant) {
        if self.has_worked && now.since(self.started) >= CALM {
            self.pause = Duration::ZERO;
        }
    }

    /// Returns the time of the next start.
    pub(super) fn due(&self, since: Since) -> Instant {
        self.started
            + match since {
                Since::Nothing => self.pause,
                Since::InputChanged => self.eager_pause.min(self.pause),
                Since::Awaited => Duration::ZERO,
            }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const START: Instant = Instant::from_millis(0);

    fn pauses_ms(retry: &Retry) -> [u128; 3] {
        let all = [Since::Nothing, Since::InputChanged, Since::Awaited];
        all.map(|since| retry.due(since).since(START).as_millis())
    }

    #[test]
    fn a_view_that_keeps_failing_backs_off_although_its_input_changes() {
        let mut retry = Retry::default();
        retry.started(START);
        assert_eq!(pauses_ms(&retry), [1000, 50, 0]);
        (0..20).for_each(|_| retry.started(START));
        assert_eq!(pauses_ms(&retry), [60_000, 5000, 0]);
        retry.worked();
        retry.failed(START + Duration::from_secs(1));
        assert_eq!(pauses_ms(&retry), [60_000, 0, 0]);
        retry.failed(START + CALM);
        assert_eq!(pauses_ms(&retry), [0, 0, 0]);
    }
}
