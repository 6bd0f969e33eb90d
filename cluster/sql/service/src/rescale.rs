//! Changes the parallelism of running jobs, on request or when the number of slots changes.
//!
//! The job is planned again and restarts from a checkpoint taken for the change, so no row is read
//! twice.

use std::sync::{Arc, Weak};
use std::time::Duration;

use rainstorm_base::pool::PoolSlots;
use rainstorm_base::time::ClockRef;
use rainstorm_core::ErrorKind;
use rainstorm_core::connector::timeline::Cursor;
use rainstorm_core::graph::JobGraph;
use rainstorm_jobs::{Failure, JobState, Message, PlannedGraph};
use rainstorm_master::nodes::balance::balance;
use rainstorm_master::nodes::workers::Workers;
use rainstorm_master::registry::job::Job;
use rainstorm_master::registry::jobs::Jobs;
use rainstorm_master::registry::scale::{Scalable, Scale, widths};
use tokio::sync::watch;

use crate::events::Stop;
use crate::planning::usable_slots;
use crate::small_views::ViewSize;

/// The interval at which the number of slots is polled.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long the number of slots must be stable before a job adapts to it.
const STABILIZATION_TIME: Duration = Duration::from_secs(10);
/// The minimum time between two automatic rescales of a job.
const COOLDOWN: Duration = Duration::from_secs(30);
/// How long `ALTER JOB` waits for the change.
const RESCALE_TIMEOUT: Duration = Duration::from_secs(30);

/// Rescales running jobs. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Rescaler {
    clock: ClockRef,
    workers: Workers,
    jobs: Arc<Jobs>,
    /// The number of usable slots. One task polls it for all jobs.
    slots: watch::Receiver<PoolSlots>,
}

impl Rescaler {
    pub(crate) fn new(clock: &ClockRef, workers: &Workers, jobs: &Arc<Jobs>) -> Self {
        let (sender, slots) = watch::channel(usable_slots(workers));
        rainstorm_base::spawn(poll_slots(Arc::clone(clock), workers.clone(), sender));
        rainstorm_base::spawn(balance(Arc::clone(clock), workers.clone(), Arc::downgrade(jobs)));
        Self { clock: Arc::clone(clock), workers: workers.clone(), jobs: Arc::clone(jobs), slots }
    }

    /// Rescales the running jobs with this name. Returns the message for the client once they run
    /// at the new parallelism.
    pub(crate) async fn rescale(&self, name: &str, parallelism: usize) -> Result<String, Stop> {
        let invalid = |text: String| Stop::from(Failure::new(ErrorKind::Invalid, text));
        let jobs = self.jobs.running_inserts(name);
        if jobs.is_empty() {
            return Err(invalid(format!("there is no running INSERT job {name}")));
        }
        let mut widest = 0;
        for job in jobs {
            let slots = usable_slots(&self.workers).of(&job.pool());
            let scale = Scale { asked: Some(parallelism), slots };
            let width = self.rescale_job(&job, scale, parallelism).await?;
            widest = widest.max(width);
            let clock = &self.clock;
            let deadline = clock.instant() + RESCALE_TIMEOUT;
            while job.parallelism() != width && !job.state().is_end() {
                if clock.instant() >= deadline {
                    let text = format!(
                        "job {name} will be rescaled at its next checkpoint, which is taking long"
                    );
                    return Err(invalid(text));
                }
                clock.sleep(Duration::from_millis(20)).await;
            }
        }
        let plural = if widest == 1 { "" } else { "s" };
        Ok(format!("JOB {name} has {widest} task{plural} per operator"))
    }

    /// Rescales a job, unless its graph would not change. Returns the parallelism of its widest
    /// operator.
    async fn rescale_job(
        &self,
        job: &Job,
        scale: Scale,
        parallelism: usize,
    ) -> Result<usize, Stop> {
        let unplanned = || Failure::new(ErrorKind::Bug, "the job was not planned from a script");
        let scalable = job.scalable().ok_or_else(unplanned)?;
        let graph = scalable.replanner.plan(parallelism).await.map_err(Stop::Failed)?;
        let graph = Arc::new(with_cursors_of(graph.with_ids_of(&scalable.graph), &scalable.graph));
        let differs = widths(&graph).ne(widths(&scalable.graph));
        job.set_scalable(Scalable { graph: Arc::clone(&graph), scale, ..scalable });
        if differs {
            job.send(Message::Rescale(PlannedGraph(Arc::clone(&graph))));
        }
        Ok(widths(&graph).max().unwrap_or(1))
    }

    /// Adapts a job to the number of slots in its pool until it ends, up to the requested parallelism.
    /// A small view has one task per operator.
    pub(crate) async fn adapt(mut self, job: Weak<Job>) {
        let clock = Arc::clone(&self.clock);
        let (mut seen, mut due, mut size) = (0, clock.instant(), None);
        loop {
            clock.sleep(POLL_INTERVAL).await;
            let Some(job) = job.upgrade().filter(|job| !job.state().is_end()) else { return };
            let Some(Scalable { scale, graph, .. }) = job.scalable() else { return };
            let (now, slots) = (clock.instant(), self.slots.borrow_and_update().of(&job.pool()));
            if std::mem::replace(&mut seen, slots) != slots {
                due = due.max(now + STABILIZATION_TIME);
            }
            let mut changes = job.changes();
            let size = size.get_or_insert_with(|| ViewSize::new(&graph));
            let may_narrow = scale.slots > 1 && scale.asked.is_none() && size.is_ticked();
            if may_narrow && size.has_become_small(&job) {
                tracing::info!(job_id = %job.id, "narrowing the view, whose changes are small");
                self.fit(&job, Scale { slots: 1, ..scale }).await;
            } else if slots == scale.slots {
                tokio::select! {
                    _ = self.slots.changed() => {}
                    _ = changes.changed(), if may_narrow => {}
                    _ = job.ended() => return,
                }
            } else if scale.slots == 1
                && scale.asked.is_none()
                && size.is_still_small(&job)
                && !job.state().is_end()
            {
                // The sender lives in the job.
                let _ = changes.changed().await;
            } else if now >= due && job.state() == JobState::Running {
                due = now + COOLDOWN;
                tracing::info!(job_id = %job.id, slots, "rescaling the job to the number of slots");
                self.fit(&job, Scale { slots, ..scale }).await;
            }
        }
    }

    async fn fit(&self, job: &Job, scale: Scale) {
        if let Err(Stop::Failed(failed)) = self.rescale_job(job, scale, scale.parallelism()).await {
            tracing::warn!(job_id = %job.id, error = failed.message, "cannot rescale the job");
        }
    }
}

/// Publishes the number of slots for as long as a rescaler exists.
async fn poll_slots(clock: ClockRef, workers: Workers, slots: watch::Sender<PoolSlots>) {
    while !slots.is_closed() {
        let now = usable_slots(&workers);
        slots.send_if_modified(|known| std::mem::replace(known, now) != *known);
        clock.sleep(POLL_INTERVAL).await;
    }
}

/// Gives the sources of a graph the cursors that the leader has opened for the running one.
fn with_cursors_of(mut graph: JobGraph, running: &JobGraph) -> JobGraph {
    for old in running.stages.iter().filter_map(|stage| stage.source.as_ref()) {
        let mut sources = graph.stages.iter_mut().filter_map(|stage| stage.source.as_mut());
        if let Ok(Some(cursor)) = Cursor::of(&old.options)
            && let Some(new) = sources.find(|new| new.id == old.id)
        {
            cursor.add_to(&mut new.options);
        }
    }
    graph
}
