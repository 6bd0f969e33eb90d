//! Runs the job of a step, and reports its start, its rows and its outcome to the client.

use std::sync::Arc;

use bytes::Bytes;
use futures::FutureExt as _;
use rainstorm_core::time::{Zone, with_shown_zone};
use rainstorm_jobs::JobState;
use rainstorm_planner::steps::JobPlan;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{JobStarted, RowsFinished};
use tokio::sync::mpsc;

use super::reading::Read;
use super::stop::CancelledWithScript;
use super::{QUEUED_ROWS, ScriptRun};
use crate::events::{Events, Stop, rows_started, send};
use crate::planning::is_durable;
use crate::show::analyze;

/// A step's running job.
pub(super) struct StartedJob {
    number: usize,
    plan: JobPlan,
    job: CancelledWithScript,
    /// The rows for the client.
    results: mpsc::Receiver<Bytes>,
    /// Keeps the files and the changes that the job follows.
    followed: Vec<Arc<()>>,
    /// The snapshots of a bounded job, which keep their files. An unbounded job would keep them permanently.
    leased: Option<Read>,
}

impl ScriptRun {
    pub(super) async fn job(
        &self,
        number: usize,
        plan: JobPlan,
        zone: Zone,
        events: &Events,
    ) -> Result<(), Stop> {
        let running = self.begin(number, plan, zone, events).await?;
        self.finish(running, events).await
    }

    /// Starts a job and announces it to the client.
    pub(super) async fn begin(
        &self,
        number: usize,
        mut plan: JobPlan,
        zone: Zone,
        events: &Events,
    ) -> Result<StartedJob, Stop> {
        self.scripts.check_no_unique_sink(&plan.graph).boxed().await?;
        let is_restored = self.restored.contains_key(&number);
        let (read, mut followed) = self.prepare_job(&mut plan, is_restored, events).boxed().await?;
        let leased = plan.bounded.then_some(read);
        followed.extend(self.open_cursors(number, &mut plan).boxed().await?);
        for warning in &plan.warnings {
            send(events, Event::Warning(warning.clone())).await?;
        }
        let mut lost_versions = Vec::new();
        if !is_restored {
            lost_versions = self.scripts.warnings_about_versions(&plan.graph).boxed().await?;
        }
        let (rows, results) = mpsc::channel(QUEUED_ROWS);
        let job = self.start(number, &plan, plan.query.is_some().then_some(rows)).await?;
        for warning in lost_versions {
            job.warn(warning);
        }
        let job = CancelledWithScript(job);
        let pool = job.0.pool();
        // A client that stays is told while it waits.
        if self.detached && !pool.is_default() && !self.scripts.runner.has_workers_in(&pool) {
            send(events, Event::Warning(pool.awaited())).await?;
        }
        let job_id = job.0.id.as_str().to_owned();
        let restored = if is_durable(&plan) { number } else { 0 };
        let started = JobStarted { job_id, bounded: plan.bounded, ..self.job_started(restored) };
        send(events, Event::JobStarted(started)).await?;
        if let Some(query) = plan.query.as_ref().filter(|_| !plan.analyzed) {
            let schema = with_shown_zone(&query.schema, zone);
            send(events, rows_started(&schema, Some(query), plan.bounded)?).await?;
        }
        Ok(StartedJob { number, plan, job, results, followed, leased })
    }

    /// Forwards a job's rows and progress until it ends, then reports the outcome.
    pub(super) async fn finish(&self, running: StartedJob, events: &Events) -> Result<(), Stop> {
        let StartedJob { number, plan, job, results, followed: _followed, leased: _leased } =
            running;
        let job = &*job.0;
        let (state, failure) = self.follow(job, &plan, results, events).await?;
        send(events, Event::Progress(job.progress())).await?;
        match (state, failure) {
            (JobState::Finished, _) => {}
            (_, Some(failure)) => {
                let condition = job.condition_of(&failure);
                return Err(Stop::from(failure).with_condition(condition));
            }
            (_, None) => return Err(Stop::Cancelled(job.id.clone())),
        }
        if is_durable(&plan) {
            self.session.note_write();
            self.forget(number, &job.id).await;
        }
        if plan.analyzed {
            return analyze::job(job, events).await;
        }
        if plan.query.is_some() {
            return send(events, Event::RowsFinished(RowsFinished {})).await;
        }
        for warning in job.take_commit_warnings() {
            send(events, Event::Warning(warning)).await?;
        }
        let tables = plan.inserts.join(", ");
        let rows_out = job.progress().rows_out;
        send(events, Event::Message(format!("INSERT {rows_out} INTO {tables}"))).await
    }
}
