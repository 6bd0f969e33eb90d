//! Decides whether and when a failed job restarts.

use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::ErrorKind;
use rainstorm_core::graph::RestartStrategy;

use super::message::Failure;

/// How many times a job may fail in the same way without a checkpoint in between.
const SAME_FAILURES_MAX: u32 = 10;
/// The same limit for internal errors, which are rarely transient.
const SAME_BUGS_MAX: u32 = 3;

/// Applies a job's restart strategy to its history of failures.
#[derive(Debug)]
pub(crate) struct RestartPolicy {
    strategy: RestartStrategy,
    /// The times of recent restarts, if the strategy limits their number.
    times: Vec<Instant>,
    pause: Duration,
    last: Option<(Instant, String)>,
    /// How many times in a row that failure has occurred since the last checkpoint.
    same: u32,
    /// Whether there has been a checkpoint since the last failure.
    has_progressed: bool,
}

impl RestartPolicy {
    pub(crate) fn new(strategy: RestartStrategy) -> Self {
        Self {
            strategy,
            times: Vec::new(),
            pause: strategy.pause,
            last: None,
            same: 0,
            has_progressed: false,
        }
    }

    /// Returns the delay before the restart, or `None` if the failure is permanent or has occurred
    /// too often.
    pub(crate) fn after(&mut self, now: Instant, failure: &Failure) -> Option<Duration> {
        let same_max = match failure.kind {
            ErrorKind::Invalid | ErrorKind::Data => return None,
            ErrorKind::Retry | ErrorKind::Unavailable => SAME_FAILURES_MAX,
            ErrorKind::Bug => SAME_BUGS_MAX,
        };
        if self.last.as_ref().is_some_and(|(at, _)| now.since(*at) >= self.strategy.calm) {
            *self = Self::new(self.strategy);
        }
        if std::mem::take(&mut self.has_progressed) && failure.kind != ErrorKind::Bug {
            // A job that makes progress between transient failures does not back off.
            self.pause = self.strategy.pause;
        }
        let signature = signature_of(failure);
        let is_same = self.last.as_ref().is_some_and(|(_, last)| *last == signature);
        self.same = if is_same { self.same + 1 } else { 1 };
        self.last = Some((now, signature));
        if self.same > same_max {
            return None;
        }
        if let Some(max) = self.strategy.attempts {
            self.times.retain(|at| now.since(*at) <= self.strategy.interval);
            if self.times.len() >= max as usize {
                return None;
            }
            self.times.push(now);
        }
        let next = self.pause.saturating_mul(self.strategy.factor).min(self.strategy.pause_max);
        Some(std::mem::replace(&mut self.pause, next))
    }

    /// Exempts the next failure from the limit on identical failures, because the job did not cause
    /// it. It still counts for the strategy.
    pub(crate) fn excuse(&mut self) {
        self.same = 0;
    }

    /// Records that a checkpoint has been committed.
    pub(crate) fn progressed(&mut self) {
        (self.same, self.has_progressed) = (0, true);
    }
}

/// Returns a failure's message without the words that contain digits, such as attempts, subtasks
/// and file names. Worker names are kept, because losing different workers is not the same failure.
fn signature_of(failure: &Failure) -> String {
    let words = || failure.message.split(' ');
    let pairs = std::iter::once("").chain(words()).zip(words());
    pairs
        .filter(|(before, word)| *before == "worker" || !word.contains(char::is_numeric))
        .map(|(_, word)| word)
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: i64) -> Instant {
        Instant::from_millis(ms)
    }

    fn failure(kind: ErrorKind, message: &str) -> Failure {
        Failure::new(kind, message)
    }

    #[test]
    fn pauses_double_until_all_is_calm() {
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        let mut pause = |now, message: &str| {
            let pause = restarts.after(at(now), &failure(ErrorKind::Retry, message));
            pause.expect("a restart").as_millis()
        };
        let pauses: Vec<_> = (0..10).map(|n| pause(n, &n.to_string())).collect();
        assert_eq!(pauses, [100, 200, 400, 800, 1600, 3200, 6400, 12800, 25600, 30000]);
        assert_eq!(pause(9 + 600_000, "x"), 100);
    }

    #[test]
    fn what_comes_again_and_again_is_given_up() {
        let lost = failure(ErrorKind::Retry, "lost");
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        assert_eq!((0..20).take_while(|now| restarts.after(at(*now), &lost).is_some()).count(), 10);
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        let has_progressed = (0..20).all(|now| {
            restarts.progressed();
            restarts.after(at(now), &lost) == Some(Duration::from_millis(100))
        });
        assert!(has_progressed, "with a checkpoint each time it is another failure");
        let defect = failure(ErrorKind::Bug, "panic");
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        assert_eq!(
            (0..20).take_while(|now| restarts.after(at(*now), &defect).is_some()).count(),
            3
        );
    }

    #[test]
    fn what_is_wrong_stays_wrong() {
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        assert_eq!(restarts.after(at(0), &failure(ErrorKind::Data, "1 / 0")), None);
        assert_eq!(restarts.after(at(0), &failure(ErrorKind::Invalid, "no such file")), None);
    }

    #[test]
    fn strategies_are_obeyed() {
        let lost = |n| failure(ErrorKind::Retry, &format!("lost {n}"));
        let mut none = RestartPolicy::new(RestartStrategy::none());
        assert_eq!(none.after(at(0), &lost(0)), None);
        let second = Duration::from_secs(1);
        let mut fixed = RestartPolicy::new(RestartStrategy::fixed(2, second));
        let pauses = [0, 1, 2].map(|n| fixed.after(at(n * 3_600_000), &lost(n)));
        assert_eq!(pauses, [Some(second), Some(second), None]);
        let mut rate = RestartPolicy::new(RestartStrategy::failure_rate(2, 60 * second, second));
        let restarts = [0, 50, 70, 100].map(|n| rate.after(at(n * 1000), &lost(n)).is_some());
        assert_eq!(restarts, [true, true, true, false]);
    }

    #[test]
    fn numbers_make_no_other_failure_but_workers_do() {
        for (text, expected) in [("write part-", 10), ("send rows to worker w", 20)] {
            let mut restarts = RestartPolicy::new(RestartStrategy::default());
            let restarts = |n: &i64| {
                restarts.after(at(*n), &failure(ErrorKind::Retry, &format!("{text}{n}"))).is_some()
            };
            assert_eq!((0..20).take_while(restarts).count(), expected);
        }
    }

    #[test]
    fn what_is_excused_may_last() {
        let full = failure(ErrorKind::Retry, "disk is full");
        let mut restarts = RestartPolicy::new(RestartStrategy::default());
        for now in 0..20 {
            restarts.excuse();
            assert!(restarts.after(at(now), &full).is_some());
        }
    }
}
