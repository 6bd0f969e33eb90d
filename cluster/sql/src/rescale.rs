//! Other numbers of tasks for jobs that run: on demand, and as slots come and go.
//!
//! A job is planned anew for them and goes on, in another attempt, from a checkpoint that is taken for it: no
//! row is read twice.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rainstorm_base::time::ClockRef;
use rainstorm_engine::ErrorKind;
use rainstorm_jobs::{Failure, JobState, Message, PlannedGraph};
use rainstorm_master::nodes::workers::Workers;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_master::registry::scale::{Scalable, Scale, widths};

use crate::events::Stop;

/// Time between two looks at the slots that there are.
const LOOK_INTERVAL: Duration = Duration::from_secs(1);
/// How long their number has to stay the same before a job follows it.
const STABLE: Duration = Duration::from_secs(10);
/// Time between two changes of a job.
const PAUSE: Duration = Duration::from_secs(30);
/// How long somebody who asks for a change waits for it.
const PATIENCE: Duration = Duration::from_secs(30);

/// Plans running jobs anew. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rescaler {
    clock: ClockRef,
    workers: Workers,
    jobs: Arc<Jobs>,
}

impl Rescaler {
    pub(crate) fn new(clock: &ClockRef, workers: &Workers, jobs: &Arc<Jobs>) -> Self {
        Self { clock: Arc::clone(clock), workers: workers.clone(), jobs: Arc::clone(jobs) }
    }

    /// Has the running jobs of a name go on with another number of tasks per operator, and says so once they
    /// do.
    pub(crate) async fn rescale(&self, name: &str, parallelism: usize) -> Result<String, Stop> {
        let invalid = |text: String| Stop::from(Failure::new(ErrorKind::Invalid, text));
        let jobs = self.jobs.running_inserts(name);
        if jobs.is_empty() {
            return Err(invalid(format!("there is no running job {name} that keeps checkpoints")));
        }
        let scale = Scale { asked: Some(parallelism), slots: self.workers.total_slots() };
        let mut widest = 0;
        for job in jobs {
            let width = self.rescale_job(&job, scale, parallelism).await?;
            widest = widest.max(width);
            let clock = &self.clock;
            let deadline = clock.instant() + PATIENCE;
            while job.parallelism() != width && !job.state().is_end() {
                if clock.instant() >= deadline {
                    let text =
                        format!("job {name} changes at its next checkpoint, which takes long");
                    return Err(invalid(text));
                }
                clock.sleep(Duration::from_millis(20)).await;
            }
        }
        let plural = if widest == 1 { "" } else { "s" };
        Ok(format!("JOB {name} has {widest} task{plural} per operator"))
    }

    /// Has a job change, unless it would stay the same, and returns how many tasks its widest operator will
    /// have.
    async fn rescale_job(
        &self,
        job: &Job,
        scale: Scale,
        parallelism: usize,
    ) -> Result<usize, Stop> {
        let unplanned = || Failure::new(ErrorKind::Bug, "a job that was not planned by a script");
        let scalable = job.scales().ok_or_else(unplanned)?;
        let graph = scalable.replanner.plan(parallelism).await.map_err(Stop::Failed)?;
        let graph = Arc::new(graph.with_ids_of(&scalable.graph));
        let differs = widths(&graph).ne(widths(&scalable.graph));
        job.scales_by(Scalable { graph: Arc::clone(&graph), scale, ..scalable });
        if differs {
            job.send(Message::Rescale(PlannedGraph(Arc::clone(&graph))));
        }
        Ok(widths(&graph).max().unwrap_or(1))
    }

    /// Has a job follow the number of slots until it ends, up to the parallelism that was asked for.
    pub(crate) async fn adapt(self, job: Weak<Job>) {
        let clock = &self.clock;
        let (mut seen, mut due) = (0, clock.instant());
        loop {
            clock.sleep(LOOK_INTERVAL).await;
            let Some(job) = job.upgrade().filter(|job| !job.state().is_end()) else { return };
            let Some(Scalable { scale, .. }) = job.scales() else { return };
            let (now, slots) = (clock.instant(), self.workers.total_slots().max(1));
            if std::mem::replace(&mut seen, slots) != slots {
                due = due.max(now + STABLE);
            }
            if slots == scale.slots || now < due || job.state() != JobState::Running {
                continue;
            }
            due = now + PAUSE;
            tracing::info!(job_id = %job.id, slots, "the job follows the number of slots");
            let scale = Scale { slots, ..scale };
            if let Err(Stop::Failed(failed)) =
                self.rescale_job(&job, scale, scale.parallelism()).await
            {
                tracing::warn!(job_id = %job.id, error = failed.message, "the job stays as it is");
            }
        }
    }
}
