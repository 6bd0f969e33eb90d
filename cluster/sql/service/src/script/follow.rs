//! Reports on a running job to its client: rows, progress and warnings.

use std::time::Duration;

use bytes::Bytes;
use rainstorm_jobs::{Failure, JobState};
use rainstorm_master::registry::job::Job;
use rainstorm_planner::steps::JobPlan;
use rainstorm_proto::client::Rows;
use rainstorm_proto::client::execute_event::Event;
use tokio::sync::mpsc;

use super::ScriptRun;
use super::notices::Notices;
use crate::events::{Events, Stop, send};

/// The interval between progress events.
const PROGRESS_INTERVAL: Duration = Duration::from_millis(200);
/// How long a job waits for workers before its client is warned.
const NO_WORKERS_WARNING_DELAY: Duration = Duration::from_secs(1);
/// For how many progress intervals an unbounded job may dismiss a suspicion about its input.
const SUSPICION_INTERVALS: u32 = 10;

impl ScriptRun {
    /// Forwards rows and progress to the client until the job has ended.
    pub(super) async fn follow(
        &self,
        job: &Job,
        plan: &JobPlan,
        mut results: mpsc::Receiver<Bytes>,
        events: &Events,
    ) -> Result<(JobState, Option<Failure>), Stop> {
        if self.is_view {
            return Ok(self.follow_view(job).await);
        }
        let (mut rows_end, mut suspected_intervals) = (false, 0);
        let (mut notices, mut was_waiting) = (Notices::new(self.session.quoting), false);

        let mut next_progress = self.scripts.node.clock.instant();
        let mut warning_due = Some(next_progress + NO_WORKERS_WARNING_DELAY);
        loop {
            next_progress = next_progress + PROGRESS_INTERVAL;
            let step = async {
                loop {
                    tokio::select! {
                        biased;
                        rows = results.recv(), if !rows_end => match rows {
                            Some(_) if plan.analyzed => {}
                            Some(batches) => send(events, Event::Rows(Rows { batches })).await?,
                            None => rows_end = true,
                        },
                        ended = job.ended(), if rows_end => return Ok(Some(ended)),
                        () = self.scripts.node.clock.sleep_until(next_progress) => return Ok(None),
                    }
                }
            };
            let step = tokio::select! {
                step = step => step,
                () = events.closed() => Err(Stop::Disconnected),
            };
            suspected_intervals = if job.suspects_input() { suspected_intervals + 1 } else { 0 };
            let has_read_enough = matches!(step, Ok(Some((JobState::Finished, _))))
                || !plan.bounded && suspected_intervals > SUSPICION_INTERVALS;
            job.take_input_warnings(has_read_enough);
            notices.send_warnings(job, events).await?;
            notices.send_late_rows(job, plan.bounded, events).await?;
            match step {
                Ok(Some(ended)) => return Ok(ended),
                Ok(None) => {
                    notices.send_restart(job, events).await?;
                    let now = self.scripts.node.clock.instant();
                    if let Some(reason) = notices.due_wait(job.waits_for_source(), now) {
                        send(events, Event::Warning(format!("job {} is {reason}", job.id))).await?;
                    }
                    let cause = job.waits_for_sink();
                    let is_new = !std::mem::replace(&mut was_waiting, cause.is_some());
                    if let Some(cause) = cause.filter(|_| is_new) {
                        send(events, Event::Warning(format!("job {} is {cause}", job.id))).await?;
                    }
                    send(events, Event::Progress(job.progress())).await?;
                }
                Err(stop) => return Err(stop),
            }
            if warning_due.is_some_and(|due| due <= next_progress)
                && !self.scripts.runner.has_workers_in(&job.pool())
            {
                warning_due = None;
                send(events, Event::Warning(self.no_workers(job, plan))).await?;
            }
        }
    }

    /// Collects the warnings of a view's job until it has ended. An idle view costs nothing, because
    /// no client waits for its progress.
    async fn follow_view(&self, job: &Job) -> (JobState, Option<Failure>) {
        let (clock, mut changes, mut due) = (&self.scripts.node.clock, job.changes(), None);
        loop {
            let (state, now) = (job.state(), clock.instant());
            job.take_input_warnings(
                state == JobState::Finished || due.is_some_and(|due| due <= now),
            );
            if state.is_end() {
                return job.ended().await;
            }
            let patience = PROGRESS_INTERVAL * SUSPICION_INTERVALS;
            due = job.suspects_input().then(|| due.unwrap_or(now + patience));
            tokio::select! {
                _ = changes.changed() => {}
                () = clock.sleep_until(due.unwrap_or(now)), if due.is_some() => {}
            }
        }
    }

    fn no_workers(&self, job: &Job, plan: &JobPlan) -> String {
        if self.scripts.runner.has_workers() || !job.pool().is_default() {
            return format!("waiting for a worker in pool '{}'", job.pool());
        }
        let slots = plan.graph.stages.iter().map(|stage| stage.parallelism).max().unwrap_or(0);
        let plural = if slots == 1 { "" } else { "s" };
        let address = &self.scripts.node.address;
        format!("waiting for {slots} slot{plural}: no worker has joined {address}")
    }
}
