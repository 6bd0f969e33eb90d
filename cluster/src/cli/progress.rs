//! Progress lines on standard error, for jobs and for file transfers.

use std::collections::VecDeque;
use std::io::{self, IsTerminal, Write};
use std::time::{Duration, Instant};

use rainstorm_core::escape;
use rainstorm_proto::client::Progress;

/// A status line that is redrawn in place. It is disabled unless standard error is a terminal.
pub(crate) struct ProgressLine {
    enabled: bool,
    shown: bool,
    /// The jobs that may still be running.
    jobs: Vec<Running>,
}

/// A job on the progress line.
struct Running {
    job_id: String,
    /// Whether its input is bounded.
    bounded: bool,
    started: Instant,
    rate: Rate,
    /// Its part of the progress line.
    line: String,
}

impl ProgressLine {
    pub(crate) fn new() -> Self {
        Self { enabled: io::stderr().is_terminal(), shown: false, jobs: Vec::new() }
    }

    /// Starts tracking a job. Bounded jobs run in sequence, so any earlier bounded job has ended.
    pub(crate) fn start(&mut self, job_id: &str, bounded: bool) {
        self.jobs.retain(|job| !job.bounded && job.job_id != job_id);
        self.jobs.push(Running {
            job_id: job_id.to_owned(),
            bounded,
            started: Instant::now(),
            rate: Rate::default(),
            line: String::new(),
        });
    }

    /// Updates the line with a job's progress.
    pub(crate) fn show(&mut self, progress: &Progress) {
        if !self.enabled {
            return;
        }
        // The build of a view is not announced, because its job does not belong to the client.
        if progress.rows_in > 0 && self.jobs.iter().all(|job| job.job_id != progress.job_id) {
            self.start(&progress.job_id, true);
        }
        let Some(job) = self.jobs.iter_mut().find(|job| job.job_id == progress.job_id) else {
            return;
        };
        let rate = job.rate.add(job.started.elapsed().as_secs_f64(), progress.rows_in);
        job.line = line(progress, rate);
        let lines = self.jobs.iter().map(|job| job.line.as_str()).filter(|line| !line.is_empty());
        let line = lines.collect::<Vec<_>>().join(" | ");
        self.draw(&line);
    }

    fn draw(&mut self, line: &str) {
        let width = terminal_size::terminal_size().map_or(80, |(width, _)| usize::from(width.0));
        let line = escape::line(line).chars().take(width.saturating_sub(1)).collect::<String>();
        // A closed standard error is ignored.
        let _ = write!(io::stderr().lock(), "\r\x1b[K{line}");
        self.shown = true;
    }

    /// Erases the line, so that other text can be written.
    pub(crate) fn clear(&mut self) {
        if std::mem::take(&mut self.shown) {
            let _ = write!(io::stderr().lock(), "\r\x1b[K");
        }
    }
}

/// A progress line for a byte transfer. It appears after the first second.
pub(crate) struct TransferProgress {
    what: String,
    total: Option<u64>,
    done: u64,
    started: Instant,
    /// The elapsed time at which the line is next drawn.
    due: Duration,
    line: ProgressLine,
}

impl TransferProgress {
    pub(crate) fn new(what: String, total: Option<u64>) -> Self {
        let (started, due) = (Instant::now(), Duration::from_secs(1));
        Self { what, total, done: 0, started, due, line: ProgressLine::new() }
    }

    pub(crate) fn add(&mut self, bytes: u64) {
        self.done += bytes;
        if self.line.enabled
            && let Some(text) = self.text(self.started.elapsed())
        {
            self.line.draw(&text);
        }
    }

    /// Returns a line if one is due.
    fn text(&mut self, elapsed: Duration) -> Option<String> {
        if elapsed < self.due {
            return None;
        }
        self.due = elapsed + Duration::from_millis(200);
        let total = self.total.map_or_default(|total| format!(" of {}B", short(total)));
        let rate = short((self.done as f64 / elapsed.as_secs_f64()) as u64);
        let bar = self.total.map_or_default(|total| bar(self.done, total));
        Some(format!("{bar}{}B{total}, {rate}B/s: {}", short(self.done), self.what))
    }
}

/// Draws the share that is done as a bar and a percentage.
fn bar(done: u64, total: u64) -> String {
    let percent = (100 * done).checked_div(total).unwrap_or(100).min(100) as usize;
    format!("[{:<20}] {percent:>3}% ", "#".repeat(percent / 5))
}

impl Drop for TransferProgress {
    fn drop(&mut self) {
        self.line.clear();
    }
}

/// A job's input rate over a sliding window.
struct Rate {
    /// Seconds since the start, and the number of input rows at that time.
    samples: VecDeque<(f64, u64)>,
}

/// The length of the sliding window, in seconds.
const RATE_WINDOW_SECONDS: f64 = 2.0;

impl Default for Rate {
    fn default() -> Self {
        Self { samples: VecDeque::from([(0.0, 0)]) }
    }
}

impl Rate {
    /// Adds a sample. Returns rows per second once the samples span enough time.
    fn add(&mut self, seconds: f64, rows: u64) -> Option<u64> {
        self.samples.push_back((seconds, rows));
        while self.samples.get(1).is_some_and(|(then, _)| *then <= seconds - RATE_WINDOW_SECONDS) {
            self.samples.pop_front();
        }
        let (then, before) = *self.samples.front()?;
        let passed = seconds - then;
        (passed >= 0.1).then(|| (rows.saturating_sub(before) as f64 / passed) as u64)
    }
}

fn line(progress: &Progress, rate: Option<u64>) -> String {
    let mut parts = vec![format!(
        "{}: {} rows in, {} out",
        progress.job_id,
        short(progress.rows_in),
        short(progress.rows_out)
    )];
    if let Some(rate) = rate {
        parts.push(format!("{} rows/s", short(rate)));
    }
    if let Some(watermark) = progress.watermark_ms.and_then(chrono::DateTime::from_timestamp_millis)
    {
        parts.push(format!("watermark {}", watermark.format("%Y-%m-%d %H:%M:%S")));
    }
    if progress.late_rows > 0 {
        parts.push(format!("{} late", short(progress.late_rows)));
    }
    if progress.untimed_rows > 0 {
        parts.push(format!("{} without time", short(progress.untimed_rows)));
    }
    if progress.skipped_rows > 0 {
        parts.push(format!("{} skipped", short(progress.skipped_rows)));
    }
    parts.join(", ")
}

/// Abbreviates a number with the suffix k, M or G.
pub(crate) fn short(number: u64) -> String {
    let number = number as f64;
    let scaled = [(1e9, "G"), (1e6, "M"), (1e4, "k")];
    for (unit, suffix) in scaled {
        if number >= unit {
            let unit = if suffix == "k" { 1e3 } else { unit };
            return format!("{:.1}{suffix}", number / unit);
        }
    }
    format!("{number}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_rate_is_that_of_the_last_seconds() {
        let mut rate = Rate::default();
        assert_eq!(rate.add(0.05, 10), None);
        assert_eq!(rate.add(1.0, 100), Some(100));
        assert_eq!(rate.add(2.0, 1100), Some(550));
        assert_eq!(rate.add(3.0, 2100), Some(1000));
        assert_eq!(rate.add(5.0, 2100), Some(0));
    }

    #[test]
    fn the_line_tells_rows_rate_and_watermark() {
        let progress = Progress {
            job_id: "flights".to_owned(),
            rows_in: 2_500_000,
            rows_out: 120,
            late_rows: 3,
            watermark_ms: Some(978_307_200_000),
            ..Progress::default()
        };
        assert_eq!(
            line(&progress, Some(1_250_000)),
            "flights: 2.5M rows in, 120 out, 1.2M rows/s, watermark 2001-01-01 00:00:00, 3 late"
        );
    }

    #[test]
    fn bytes_are_shown_after_a_second_and_not_too_often() {
        let mut meter = TransferProgress::new("/file".to_owned(), Some(2_000_000_000));
        meter.done = 300_000_000;
        let lines = [900, 1500, 1600].map(|ms| meter.text(Duration::from_millis(ms)));
        let line = "[###                 ]  15% 300.0MB of 2.0GB, 200.0MB/s: /file";
        assert_eq!(lines, [None, Some(line.to_owned()), None]);
    }
}
