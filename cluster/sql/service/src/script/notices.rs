//! Tells a client about its job: warnings about the input, restarts, and what the job waits for.

use std::time::Duration;

use rainstorm_base::time::Instant;
use rainstorm_core::connector;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::late_rows::{REMEDY, lacks};
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::Progress;
use rainstorm_proto::client::execute_event::Event;

use super::{ScriptRun, Scripts};
use crate::events::{Events, Stop, send};
use crate::quoting::Quoting;

/// How long a wait lasts before the client is told of it.
const WAIT_DELAY: Duration = Duration::from_secs(1);
/// The longest pause between two notices about one wait whose reason keeps changing.
const WAIT_PAUSE_MAX: Duration = Duration::from_mins(1);
/// How long the client of a submitted script waits for the first contact with its servers.
const CONTACT_TIMEOUT: Duration = Duration::from_secs(2);
/// How often the job of a submitted script is checked during that time.
const CONTACT_INTERVAL: Duration = Duration::from_millis(10);

/// What a client has been told about a job.
#[derive(Default)]
pub(super) struct Notices {
    quoting: Quoting,
    warnings: usize,
    restarts: usize,
    knows_late_rows: bool,
    wait: Option<Wait>,
}

/// An uninterrupted wait.
struct Wait {
    since: Instant,
    /// The earliest time of the next notice.
    due: Instant,
    /// The reason in the last notice.
    told: Option<String>,
}

impl Notices {
    pub(super) fn new(quoting: Quoting) -> Self {
        Self { quoting, ..Self::default() }
    }

    /// Warns once of late rows. A client reports those of a bounded job itself, unless some are only partly late.
    pub(super) async fn send_late_rows(
        &mut self,
        job: &Job,
        is_bounded: bool,
        events: &Events,
    ) -> Result<(), Stop> {
        let has_ended = job.state().is_end();
        let late =
            job.event_time().filter(|late| !is_bounded || has_ended && late.partly_late_rows > 0);
        let Some(lacks) = late.filter(|_| !self.knows_late_rows).and_then(lacks) else {
            return Ok(());
        };
        self.knows_late_rows = true;
        let when = if has_ended { "" } else { " so far" };
        send(events, Event::Warning(format!("the result {lacks}{when}; {REMEDY}"))).await
    }

    /// Sends the job's new warnings about its input.
    pub(super) async fn send_warnings(&mut self, job: &Job, events: &Events) -> Result<(), Stop> {
        for warning in job.warnings_after(self.warnings) {
            self.warnings += 1;
            send(events, Event::Warning(self.quoting.warning(warning))).await?;
        }
        Ok(())
    }

    /// Sends how many rows the job of a view has read, unless the client may not know of them.
    pub(super) async fn send_rows_read(
        &self,
        job: &Job,
        title: String,
        events: &Events,
    ) -> Result<(), Stop> {
        // Its other counts are not those of the statement.
        let rows_in = job.progress().rows_in;
        if rows_in == 0 || self.quoting == Quoting::Hidden {
            return Ok(());
        }
        send(events, Event::Progress(Progress { job_id: title, rows_in, ..Progress::default() }))
            .await
    }

    /// Sends the cause if the job has restarted since the last call.
    pub(super) async fn send_restart(&mut self, job: &Job, events: &Events) -> Result<(), Stop> {
        let (restarts, reason) = job.restarts();
        if std::mem::replace(&mut self.restarts, restarts) < restarts {
            let reason = self.quoting.cause(reason);
            let text = format!("job {} failed and is restarting: {reason}", job.id);
            send(events, Event::Warning(text)).await?;
        }
        Ok(())
    }

    /// Takes the present reason for waiting, and returns it if the client should be told now. A
    /// short wait is not told, and a new reason is told after a pause that grows with the wait.
    pub(super) fn due_wait(&mut self, reason: Option<String>, now: Instant) -> Option<String> {
        if reason.is_none() {
            self.wait = None;
            return None;
        }
        let wait = self.wait.get_or_insert(Wait { since: now, due: now + WAIT_DELAY, told: None });
        if now < wait.due || wait.told == reason {
            return None;
        }
        wait.due = now + now.since(wait.since).min(WAIT_PAUSE_MAX);
        wait.told.clone_from(&reason);
        reason
    }
}

impl ScriptRun {
    /// Returns whether the first job of a script reads a table that has an enumerator, as the tables
    /// on other servers do.
    pub(super) fn begins_with_server(&self, steps: &[Step]) -> bool {
        let is_job = |step: &&Step| matches!(step, Step::Job(_)) && !self.is_skipped(step);
        let Some(Step::Job(plan)) = steps.iter().find(is_job) else { return false };
        let specs = plan.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        specs.filter(|spec| spec.query.is_none()).any(|spec| {
            let source = connector::source(spec, &self.scripts.node.connectors);
            source.is_ok_and(|it| it.enumerator().is_some())
        })
    }
}

impl Scripts {
    /// Tells the client that has submitted a script how its first job began: the warnings about its
    /// servers, and what it waits for or why it has failed. `earlier` is the run number of the last
    /// job with that name.
    pub(super) async fn report_first_contact(
        &self,
        name: &str,
        earlier: Option<u64>,
        events: &Events,
    ) -> Result<(), Stop> {
        let clock = &self.node.clock;
        let deadline = clock.instant() + CONTACT_TIMEOUT;
        let find = || self.jobs.find_by_name(name).filter(|job| Some(job.run()) > earlier);
        let is_settled = |job: &Job| job.has_server_warnings() || job.state().is_end();
        while !find().is_some_and(|job| is_settled(&job)) && clock.instant() < deadline {
            clock.sleep(CONTACT_INTERVAL).await;
        }
        let Some(job) = find() else { return Ok(()) };
        Notices::default().send_warnings(&job, events).await?;
        let trouble = if job.state().is_end() {
            job.ended().await.1.map(|failure| format!("has failed: {}", failure.text()))
        } else {
            job.waits_for_source().map(|reason| format!("is {reason}"))
        };
        if let Some(trouble) = trouble {
            send(events, Event::Warning(format!("job {} {trouble}", job.id))).await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the seconds at which a notice is sent, given the reason at each second.
    fn told(reason_at: impl Fn(i64) -> Option<String>) -> Vec<i64> {
        let mut notices = Notices::default();
        let is_told = |second: &i64| {
            notices.due_wait(reason_at(*second), Instant::from_millis(1000 * second)).is_some()
        };
        (0..20).filter(is_told).collect()
    }

    #[test]
    fn a_wait_is_told_once_unless_it_is_short() {
        assert_eq!(told(|_| Some("down".to_owned())), [1]);
        assert_eq!(told(|second| (second % 10 < 5).then(|| "down".to_owned())), [1, 11]);
        assert!(told(|second| (second % 2 == 0).then(|| "down".to_owned())).is_empty());
    }

    #[test]
    fn a_reason_that_keeps_changing_is_told_less_and_less_often() {
        assert_eq!(told(|second| Some(second.to_string())), [1, 2, 4, 8, 16]);
    }
}
