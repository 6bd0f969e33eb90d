//! `rainstorm jobs --watch`: a live view of operator metrics.

use std::collections::BTreeMap;
use std::io::IsTerminal as _;
use std::time::Duration;

use rainstorm_base::time::{Clock as _, SystemClock, TimestampMs};
use rainstorm_master::registry::late_rows::explain;
use rainstorm_master::summary::{by_stage, percent, short, total_ns};
use rainstorm_proto::client::{Job, ListJobsRequest};
use rainstorm_proto::monitor::{OperatorMeasures, TaskMeasures};

use crate::cli::args::Jobs;
use crate::cli::connect::connect_running;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::write_screen;

/// The refresh interval.
const INTERVAL: Duration = Duration::from_secs(1);
/// How long a job stays on the screen after it ends, in milliseconds.
const ENDED_MS: i64 = 60_000;
/// The width of the operator column.
const NAME_WIDTH: usize = 25;
/// The columns with their widths. Those that do not fit are left out, from the right.
const COLUMNS: [(&str, usize); 11] = [
    ("in/s", 8),
    ("out/s", 8),
    ("busy", 6),
    ("back-pressure", 14),
    ("lag", 8),
    ("state", 9),
    ("tasks", 7),
    ("rows in", 14),
    ("rows out", 14),
    ("late", 10),
    ("bytes out/s", 13),
];

/// Redraws jobs and their operators every second, until it is interrupted.
pub(super) async fn watch(jobs: &Jobs, context: &Context) -> Result<()> {
    match context.interrupt.begin().or_interrupted(show(jobs, context)).await {
        Err(CliError::Interrupted) => Ok(()),
        failed => failed,
    }
}

async fn show(arguments: &Jobs, context: &Context) -> Result<()> {
    let name = arguments.job.clone().unwrap_or_default();
    let request = ListJobsRequest { name, with_tasks: true };
    let mut client = connect_running(&arguments.target, context).await?.client;
    let (mut before, is_terminal) = (Vec::new(), std::io::stdout().is_terminal());
    loop {
        match client.list_jobs(request.clone()).await {
            Ok(reply) => {
                let jobs = reply.into_inner().jobs;
                if let (Some(name), []) = (&arguments.job, &*jobs) {
                    return Err(CliError::new(format!("job {name} does not exist")));
                }
                let size = terminal_size::terminal_size().filter(|_| is_terminal);
                let size = size.map(|(width, height)| (width.0.into(), height.0.into()));
                let size = size.unwrap_or((usize::MAX, usize::MAX));
                let text = screen(&jobs, &before, SystemClock.now_ms(), size);
                write_screen(&text)?;
                before = jobs;
            }
            Err(status) if status.code() == tonic::Code::PermissionDenied => {
                return Err(CliError::status(&status));
            }
            // The leader may have changed.
            Err(_) => client = connect_running(&arguments.target, context).await?.client,
        }
        SystemClock.sleep(INTERVAL).await;
    }
}

/// Renders one screen. Rates are relative to the sample `before`.
fn screen(
    jobs: &[Job],
    before: &[Job],
    now: TimestampMs,
    (width, height): (usize, usize),
) -> String {
    let mut lines = Vec::new();
    let is_recent = |job: &&Job| job.ended_ms == 0 || now - job.ended_ms < ENDED_MS;
    let mut shown: Vec<_> = jobs.iter().filter(is_recent).collect();
    shown.sort_by_key(|job| job.ended_ms != 0);
    for job in shown {
        let Job { id, state, epoch, restarts, error, late_rows, .. } = job;
        let late = if *late_rows > 0 { format!(", late rows {late_rows}") } else { String::new() };
        lines.push(format!("{id}: {state}, checkpoint {epoch}, restarts {restarts}{late}"));
        if *late_rows > 0 {
            lines.extend(explain(&job.watermarks).iter().map(|sentence| format!("  {sentence}")));
        }
        lines.extend(error.lines().next().map(|error| format!("  {error}")));
        if job.ended_ms == 0 && !job.tasks.is_empty() {
            let attempt = |job: &Job| (job.id.clone(), job.generation, job.attempt);
            let before = before.iter().find(|it| attempt(it) == attempt(job));
            let before = before.map_or_default(|job| by_stage(&job.tasks));
            lines.extend(operators(job, &before, now, width));
        }
        lines.push(String::new());
    }
    if lines.is_empty() {
        lines.push("no jobs are running".to_owned());
    }
    if lines.len() >= height {
        lines.truncate(height.saturating_sub(2));
        lines.push("… use `jobs --watch JOB` to show a single job".to_owned());
    }
    lines.iter().flat_map(|line| line.chars().take(width).chain(['\n'])).collect()
}

fn operators(
    job: &Job,
    before: &BTreeMap<u32, TaskMeasures>,
    now: TimestampMs,
    width: usize,
) -> Vec<String> {
    let mut lines = vec![line("  stage, operator", COLUMNS.map(|it| it.0.to_owned()), width)];
    for (number, stage) in by_stage(&job.tasks) {
        let mut before = before.get(&number).cloned().unwrap_or_default();
        before.operators.resize_with(stage.operators.len(), OperatorMeasures::default);
        let period = Period {
            tasks: job.tasks.iter().filter(|task| task.stage == number).count(),
            total_ns: total_ns(&stage).saturating_sub(total_ns(&before)),
            back_pressured_ns: stage.back_pressured_ns.saturating_sub(before.back_pressured_ns),
        };
        for (operator, before) in stage.operators.iter().zip(&before.operators) {
            let name = format!("{number:>3} {}", operator.name);
            lines.push(line(&name, period.cells(operator, before, now), width));
        }
    }
    lines
}

/// The time between two samples, summed over all tasks of a stage.
struct Period {
    tasks: usize,
    total_ns: u64,
    back_pressured_ns: u64,
}

impl Period {
    fn cells(
        &self,
        operator: &OperatorMeasures,
        before: &OperatorMeasures,
        now: TimestampMs,
    ) -> [String; COLUMNS.len()] {
        let seconds = self.total_ns.max(1) as f64 / 1e9 / self.tasks as f64;
        let added = |of: fn(&OperatorMeasures) -> u64| of(operator).saturating_sub(of(before));
        let rate = |of| short(added(of) as f64 / seconds);
        [
            rate(|it| it.rows_in),
            rate(|it| it.rows_out),
            percent(added(|it| it.busy_ns), self.total_ns),
            percent(self.back_pressured_ns, self.total_ns),
            operator.watermark_ms.map_or_default(|watermark| lag(now - watermark)),
            short(operator.state_bytes as f64) + "B",
            self.tasks.to_string(),
            operator.rows_in.to_string(),
            operator.rows_out.to_string(),
            operator.late_rows.to_string(),
            rate(|it| it.bytes_out),
        ]
    }
}

fn line(name: &str, cells: [String; COLUMNS.len()], width: usize) -> String {
    let mut line = format!("{name:NAME_WIDTH$}");
    for (cell, (_, places)) in cells.into_iter().zip(COLUMNS) {
        if line.len() + places > width {
            break;
        }
        line = format!("{line}{cell:>places$}");
    }
    line
}

/// Formats a watermark's lag behind the wall clock.
fn lag(ms: i64) -> String {
    let units = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "min")];
    match units.into_iter().find(|(unit, _)| ms.abs() >= 2 * unit) {
        Some((unit, name)) => format!("{}{name}", ms / unit),
        None => format!("{:.1}s", ms as f64 / 1e3),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns a job with two tasks after `seconds`. Its input rate grows every second.
    fn job(seconds: u64) -> Job {
        let quarter_ns = seconds * 250_000_000;
        let operator = OperatorMeasures {
            name: "WindowAggregate".into(),
            rows_in: seconds * seconds * 1000,
            rows_out: seconds,
            busy_ns: quarter_ns,
            state_bytes: 600_000,
            watermark_ms: Some(500),
            ..OperatorMeasures::default()
        };
        let task = TaskMeasures {
            busy_ns: quarter_ns,
            back_pressured_ns: 3 * quarter_ns,
            operators: vec![operator],
            ..TaskMeasures::default()
        };
        Job { id: "q".into(), state: "running".into(), tasks: vec![task; 2], ..Job::default() }
    }

    #[test]
    fn rates_are_those_since_the_last_screen_and_fit_the_terminal() {
        let shown = |size| screen(&[job(3)], &[job(2)], 2000, size);
        let expected = "\
q: running, checkpoint 0, restarts 0
  stage, operator            in/s   out/s  busy back-pressure     lag    state
  0 WindowAggregate         10.0k       2   25%           75%    1.5s    1.2MB

";
        assert_eq!(shown((80, 24)), expected);
        assert!(shown((200, 24)).contains(" 18000 "));
        assert_eq!(shown((80, 3)).lines().count(), 2);
    }

    #[test]
    fn late_rows_are_shown_in_a_narrow_terminal_too() {
        let text = screen(&[Job { late_rows: 7, ..job(3) }], &[], 2000, (80, 24));
        assert!(text.starts_with("q: running, checkpoint 0, restarts 0, late rows 7\n"), "{text}");
    }
}
