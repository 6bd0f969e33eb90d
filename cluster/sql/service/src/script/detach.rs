//! Starts a script that continues without its client.

use std::sync::Arc;

use rainstorm_jobs::record::{DesiredState, Submission};
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, JobStarted};
use tokio::sync::mpsc;

use super::{QUEUED_ROWS, ScriptRun, step};
use crate::events::{Events, Stop, send};
use crate::quoting::Quoting;

impl ScriptRun {
    /// Starts the script without its client. If it is named, later leaders resume it.
    pub(super) async fn detach(
        self,
        request: &ExecuteRequest,
        steps: Vec<Step>,
        events: &Events,
    ) -> Result<(), Stop> {
        if let Some(id) = &self.submission {
            let abandoned = self.abandoned.iter();
            let abandoned = abandoned.map(|(number, checkpoint)| (*number, checkpoint.epoch));
            let submission = Submission {
                id: id.clone(),
                desired_state: DesiredState::Running,
                request: request.clone(),
                abandoned_checkpoints: abandoned.collect(),
            };
            let records = self.scripts.node.job_records();
            records.update(&self.name, |it| it.submission = Some(submission.clone())).await?;
        }
        let bounded = steps.iter().all(|step| !matches!(step, Step::Job(job) if !job.bounded));
        let number = self.restored.keys().next_back().copied().unwrap_or(0);
        let job_id = self.name.clone();
        let started = JobStarted { job_id, bounded, ..self.job_started(number) };
        let copies = steps.iter().filter(|step| step::takes_next_rows(step)).count();
        let skipped = steps.iter().filter(|step| self.is_skipped(step)).count() - copies;
        if skipped > 0 {
            let plural = if skipped == 1 { "query is" } else { "queries are" };
            let text = format!("{skipped} {plural} not run: a submitted script shows no rows");
            send(events, Event::Warning(text)).await?;
        }
        for step in &steps {
            if let Step::Warning { message } = step {
                send(events, Event::Warning(message.clone())).await?;
            }
        }
        let (scripts, name) = (Arc::clone(&self.scripts), self.name.clone());
        let earlier = scripts.jobs.find_by_name(&name).map(|job| job.run());
        let reports_contact = !self.is_resumed
            && self.session.quoting == Quoting::Allowed
            && self.begins_with_server(&steps);
        // The events of a detached script are discarded.
        let (sink, mut unread) = mpsc::channel(QUEUED_ROWS);
        rainstorm_base::spawn(async move { while unread.recv().await.is_some() {} });
        rainstorm_base::spawn(async move { self.conclude(self.steps(steps, &sink).await).await });
        send(events, Event::JobStarted(started)).await?;
        if reports_contact {
            scripts.report_first_contact(&name, earlier, events).await?;
        }
        Ok(())
    }
}
