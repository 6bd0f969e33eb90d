//! Starts a script that continues without its client.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::JobId;
use rainstorm_jobs::JobState;
use rainstorm_jobs::record::{DesiredState, Submission};
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Failed, JobStarted};
use tokio::sync::{mpsc, oneshot};

use super::{QUEUED_ROWS, ScriptRun, Scripts, step};
use crate::events::{Events, Stop, send};
use crate::planning::is_durable;
use crate::quoting::Quoting;

/// The variable with which a client waits until its script has results. Its name has no space, so that
/// any user may set it.
pub const WAIT: &str = "rainstorm.wait";
/// How often the jobs of such a script are checked.
const WAIT_INTERVAL: Duration = Duration::from_millis(50);
/// How many warnings wait for a client that has stopped reading. The script does not wait for it.
const QUEUED_WARNINGS: usize = 256;

/// A job that a client waits for.
struct Awaited {
    id: JobId,
    is_bounded: bool,
    /// The run number of the last job with this id.
    earlier: Option<u64>,
    /// The checkpoint that it starts from, or 0.
    restored: u64,
}

/// The events of a script for the client that waits for it.
struct Reports {
    events: mpsc::Receiver<Event>,
    /// Receives its failure, if any, when it has ended.
    end: oneshot::Receiver<Option<Failed>>,
    /// The warnings that the client has been sent.
    warnings: BTreeSet<String>,
}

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
        let mut warnings = BTreeSet::new();
        for step in &steps {
            if let Step::Warning { message } = step {
                warnings.insert(message.clone());
                send(events, Event::Warning(message.clone())).await?;
            }
        }
        let (scripts, name) = (Arc::clone(&self.scripts), self.name.clone());
        let earlier = scripts.jobs.find_by_name(&name).map(|job| job.run());
        let reports_contact = !self.is_resumed
            && self.session.quoting == Quoting::Allowed
            && self.begins_with_server(&steps);
        let waits = !self.is_resumed && request.variables.contains_key(WAIT);
        let awaited = self.awaited(&steps);
        let reports = waits.then_some(self.spawn(steps, warnings));
        send(events, Event::JobStarted(started)).await?;
        if let Some(reports) = reports {
            return scripts.wait_for(&awaited, reports, events).await;
        }
        if reports_contact {
            scripts.report_first_contact(&name, earlier, events).await?;
        }
        Ok(())
    }

    fn awaited(&self, steps: &[Step]) -> Vec<Awaited> {
        let plans = steps
            .iter()
            .filter_map(|step| if let Step::Job(plan) = step { Some(plan) } else { None });
        let jobs = plans.zip(&self.job_ids).zip(1..).filter(|((plan, _), _)| is_durable(plan));
        jobs.map(|((plan, id), number)| Awaited {
            id: id.clone(),
            is_bounded: plan.bounded,
            earlier: self.scripts.jobs.find(id.as_str()).map(|job| job.run()),
            restored: self.restored.get(&number).map_or(0, |checkpoint| checkpoint.epoch),
        })
        .collect()
    }

    /// Runs the steps in a task of their own. Dropping the reports does not affect them.
    fn spawn(self, steps: Vec<Step>, warnings: BTreeSet<String>) -> Reports {
        let (sink, mut all): (Events, _) = mpsc::channel(QUEUED_ROWS);
        let (forwarded, events) = mpsc::channel(QUEUED_WARNINGS);
        let (ended, end) = oneshot::channel();
        rainstorm_base::spawn(async move {
            while let Some(next) = all.recv().await {
                if let Some(event @ (Event::Warning(_) | Event::Progress(_))) =
                    next.ok().and_then(|next| next.event)
                {
                    drop(forwarded.try_send(event));
                }
            }
        });
        rainstorm_base::spawn(async move {
            let result = self.steps(steps, &sink).await;
            let failure = result.clone().err().and_then(Stop::into_failure);
            self.conclude(result).await;
            // The next leader resumes it, so its client must not take this for its end.
            let is_handed_over = self.scripts.jobs.is_stepping_down();
            // The next run may take the name as soon as the client knows.
            drop(self);
            if !is_handed_over {
                drop(ended.send(failure));
            }
        });
        Reports { events, end, warnings }
    }
}

impl Scripts {
    /// Forwards warnings until the script ends, or its bounded jobs have finished and each of the others
    /// has published a checkpoint. The client first learns all jobs, so that it can ask the next leader.
    async fn wait_for(
        &self,
        jobs: &[Awaited],
        mut reports: Reports,
        events: &Events,
    ) -> Result<(), Stop> {
        for job in jobs {
            let started = JobStarted {
                job_id: job.id.to_string(),
                bounded: job.is_bounded,
                ..JobStarted::default()
            };
            send(events, Event::JobStarted(started)).await?;
        }
        let has_results = |awaited: &Awaited| {
            let job =
                self.jobs.find(awaited.id.as_str()).filter(|job| Some(job.run()) > awaited.earlier);
            job.is_some_and(|job| match job.state() {
                JobState::Finished => true,
                state => {
                    !state.is_end()
                        && !awaited.is_bounded
                        && job.published_checkpoint() > awaited.restored
                }
            })
        };
        while jobs.iter().all(|job| job.is_bounded) || !jobs.iter().all(has_results) {
            tokio::select! {
                biased;
                next = reports.events.recv() => match next {
                    Some(Event::Warning(text)) if !reports.warnings.insert(text.clone()) => {}
                    Some(event) => send(events, event).await?,
                    None => return match reports.end.await {
                        Ok(failure) => failure.map_or(Ok(()), |failed| Err(Stop::Failed(failed))),
                        Err(_) => Err(Stop::Disconnected),
                    },
                },
                () = events.closed() => return Err(Stop::Disconnected),
                () = self.node.clock.sleep(WAIT_INTERVAL) => {}
            }
        }
        Ok(())
    }
}
