//! Decides when the progress of an attempt is looked at, and when it is reported. Does no I/O.

use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_proto::current::master::{Progress, ReportRequest};
use rainstorm_proto::monitor::TaskMeasures;

/// The interval between looks at progress that may be changing.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// Unchanged progress is reported this often. The master can then refuse an attempt that it has
/// abandoned, and a report that was lost is repeated.
const REPEAT_INTERVAL: Duration = Duration::from_secs(1);
/// The same for an attempt that has work only at ticks. A worker may have thousands.
const TICKED_REPEAT_INTERVAL: Duration = Duration::from_secs(10);

/// The pace of an attempt's progress reports.
pub(super) struct Pace {
    /// Whether the tasks have work only during checkpoints.
    is_ticked: bool,
    /// The last report, without the times that grow while nothing happens.
    reported: Option<(Option<Progress>, Vec<TaskMeasures>)>,
    repeat_at: Instant,
    next_look: Instant,
}

impl Pace {
    /// Creates the pace of an attempt whose first report is due.
    pub(super) fn new(is_ticked: bool) -> Self {
        Self { is_ticked, reported: None, repeat_at: Instant::MIN, next_look: Instant::MIN }
    }

    /// Returns when the progress must be looked at next.
    pub(super) fn next_look(&self) -> Instant {
        self.next_look
    }

    /// Records the start of a checkpoint.
    pub(super) fn triggered(&mut self, now: Instant) {
        self.next_look = self.next_look.min(now + LOOK_INTERVAL);
    }

    /// Looks at the progress in a request, and returns whether the request must be sent.
    pub(super) fn is_due(
        &mut self,
        request: &ReportRequest,
        is_checkpointing: bool,
        now: Instant,
    ) -> bool {
        let tasks = request.tasks.iter().map(without_waiting).collect();
        let seen = Some((request.progress.clone(), tasks));
        let has_changed = request.report.is_none() && seen != self.reported;
        let is_due = has_changed || request.report.is_some() || self.repeat_at <= now;
        if is_due {
            let interval = if self.is_ticked { TICKED_REPEAT_INTERVAL } else { REPEAT_INTERVAL };
            (self.reported, self.repeat_at) = (seen, now + interval);
        }
        let is_starting = request.tasks.iter().any(|task| task.operators.is_empty());
        let is_at_rest = self.is_ticked && !is_checkpointing && !is_starting && !has_changed;
        self.next_look = if is_at_rest { self.repeat_at } else { now + LOOK_INTERVAL };
        is_due
    }
}

/// Clears the times that a task spends waiting for input, and polling for it.
fn without_waiting(task: &TaskMeasures) -> TaskMeasures {
    let mut task = TaskMeasures { busy_ns: 0, idle_ns: 0, ..task.clone() };
    for operator in &mut task.operators {
        operator.busy_ns = 0;
    }
    task
}

#[cfg(test)]
mod tests {
    use rainstorm_proto::monitor::OperatorMeasures;

    use super::*;

    /// Looks whenever that is due in the first `until_ms`. Returns the number of looks, and the
    /// times of the reports.
    fn run(pace: &mut Pace, until_ms: i64, rows_at: impl Fn(i64) -> u64) -> (usize, Vec<i64>) {
        let (mut looks, mut reports) = (0, Vec::new());
        while pace.next_look() < Instant::from_millis(until_ms) {
            let now = pace.next_look().max(Instant::from_millis(0));
            let ms = now.since(Instant::from_millis(0)).as_millis() as i64;
            let task = TaskMeasures {
                rows_in: rows_at(ms),
                idle_ns: ms as u64,
                operators: vec![OperatorMeasures::default()],
                ..TaskMeasures::default()
            };
            let request = ReportRequest { tasks: vec![task], ..ReportRequest::default() };
            looks += 1;
            reports.extend(pace.is_due(&request, false, now).then_some(ms));
        }
        (looks, reports)
    }

    #[test]
    fn changes_are_reported_at_once_and_unchanged_progress_is_repeated() {
        let (_, reports) = run(&mut Pace::new(false), 3000, |ms| ms.min(400) as u64);
        assert_eq!(reports, [0, 200, 400, 1400, 2400]);
    }

    #[test]
    fn a_view_is_not_looked_at_between_its_ticks() {
        let mut pace = Pace::new(true);
        assert_eq!(run(&mut pace, 25_000, |_| 0), (4, vec![0, 10_000, 20_000]));
        pace.triggered(Instant::from_millis(25_000));
        assert_eq!(run(&mut pace, 30_000, |_| 1), (2, vec![25_200]));
    }
}
