//! Moves views that run on one worker to workers with less load. Wider jobs use new workers by rescaling.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use rainstorm_base::pool::Pool;
use rainstorm_core::JobId;
use rainstorm_core::time::{ClockRef, Instant};
use rainstorm_jobs::{JobState, Message, PlannedGraph, WorkerId, WorkerSlots};

use super::workers::Workers;
use crate::registry::job::Job;
use crate::registry::jobs::Jobs;

/// The time between two measurements, and thus between two moves in a pool.
const INTERVAL: Duration = Duration::from_secs(2);
/// How long the loads must be uneven before the first move.
const PATIENCE: Duration = Duration::from_secs(10);
/// The least time between two moves of one view.
const COOLDOWN: Duration = Duration::from_mins(10);
/// After a move, the target has at most this fraction of the load that the source had.
const TARGET_FRACTION: f64 = 0.8;

/// A view that can move.
#[derive(Debug, Clone)]
struct Movable {
    job: JobId,
    worker: WorkerId,
    load: usize,
}

/// Decides when which view moves. It does no I/O.
#[derive(Debug, Default)]
struct Balancer {
    uneven_since: Option<Instant>,
    /// When each view that has moved may move again.
    resting: BTreeMap<JobId, Instant>,
}

impl Balancer {
    /// Returns the view that moves now: the largest that fits elsewhere, of the most loaded worker.
    fn next_move(
        &mut self,
        now: Instant,
        workers: &[WorkerSlots],
        views: &[Movable],
    ) -> Option<JobId> {
        self.resting.retain(|_, until| *until > now);
        let per_slot =
            |worker: &WorkerSlots, more: usize| (worker.used + more) as f64 / worker.slots as f64;
        let with_source = |view: &Movable| {
            let source = per_slot(workers.iter().find(|worker| worker.worker == view.worker)?, 0);
            let fits =
                |target: &WorkerSlots| per_slot(target, view.load) <= source * TARGET_FRACTION;
            workers.iter().any(fits).then_some((source, view.load, view.job.clone()))
        };
        let rested = views.iter().filter(|view| !self.resting.contains_key(&view.job));
        let best = rested
            .filter_map(with_source)
            .max_by(|one, other| one.0.total_cmp(&other.0).then(one.1.cmp(&other.1)));
        self.uneven_since = best.as_ref().and(self.uneven_since.or(Some(now)));
        let (.., job) =
            best.filter(|_| self.uneven_since.is_some_and(|since| now >= since + PATIENCE))?;
        self.resting.insert(job.clone(), now + COOLDOWN);
        Some(job)
    }
}

/// Measures the load of jobs and moves views, until the list of jobs is dropped.
#[doc(hidden)]
pub async fn balance(clock: ClockRef, workers: Workers, jobs: Weak<Jobs>) {
    let mut balancers = BTreeMap::<Pool, Balancer>::new();
    loop {
        clock.sleep(INTERVAL).await;
        let Some(jobs) = jobs.upgrade() else { return };
        if workers.staying().len() < 2 {
            continue;
        }
        let jobs = jobs.active();
        let mut used = BTreeMap::new();
        let mut views = BTreeMap::<Pool, Vec<_>>::new();
        for job in &jobs {
            job.measure_load(INTERVAL);
            let load = job.load();
            views.entry(job.pool()).or_default().extend(movable(job, &load));
            for (worker, load) in load {
                *used.entry(worker).or_default() += load;
            }
        }
        balancers.retain(|pool, _| views.contains_key(pool));
        for (pool, views) in views {
            let slots = workers.slots_in(&pool, &used);
            let moving =
                balancers.entry(pool).or_default().next_move(clock.instant(), &slots, &views);
            let job = jobs.iter().find(|job| Some(&job.id) == moving.as_ref());
            if let Some((job, scalable)) = job.and_then(|job| Some((job, job.scalable()?))) {
                tracing::info!(job_id = %job.id, "moving the view to a worker with less load");
                job.send(Message::Rescale(PlannedGraph(Arc::new((*scalable.graph).clone()))));
            }
        }
    }
}

fn movable(job: &Job, load: &BTreeMap<WorkerId, usize>) -> Option<Movable> {
    let (worker, load) = load.first_key_value().filter(|_| load.len() == 1)?;
    let can_move = job.is_movable() && job.state() == JobState::Running;
    can_move.then(|| Movable { job: job.id.clone(), worker: worker.clone(), load: *load })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs the balancer for ten minutes over views on the first of two workers. Returns the seconds of each
    /// move, with the load that has moved.
    fn moves(loads: &[usize]) -> Vec<(i64, usize)> {
        let names = ["a", "b"].map(WorkerId::new);
        let view = |(number, load): (usize, &usize)| Movable {
            job: JobId::new(&number.to_string()),
            worker: names[0].clone(),
            load: *load,
        };
        let mut views: Vec<_> = loads.iter().enumerate().map(view).collect();
        let mut balancer = Balancer::default();
        let mut moves = Vec::new();
        for second in (0..600).step_by(2) {
            let slots = |worker: WorkerId| {
                let used =
                    views.iter().filter(|view| view.worker == worker).map(|view| view.load).sum();
                WorkerSlots { worker, slots: 1, used }
            };
            let workers = names.clone().map(slots);
            let moving = balancer.next_move(Instant::from_millis(second * 1000), &workers, &views);
            if let Some(view) = views.iter_mut().find(|view| Some(&view.job) == moving.as_ref()) {
                view.worker = names[usize::from(view.worker == names[0])].clone();
                moves.push((second, view.load));
            }
        }
        moves
    }

    #[test]
    fn a_new_worker_gets_views_one_at_a_time_until_the_loads_are_even() {
        assert_eq!(moves(&[1; 6]), [(10, 1), (12, 1), (14, 1)]);
    }

    #[test]
    fn busy_views_are_separated_and_a_single_one_stays() {
        assert_eq!(moves(&[30, 1, 28]), [(10, 30)]);
        assert_eq!(moves(&[30]), []);
    }
}
