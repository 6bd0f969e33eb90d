//! The pool of a job, and the load that it puts on its workers, in slots.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::pool::Pool;
use rainstorm_jobs::WorkerId;

use super::Job;

/// A core that is always busy weighs as much as this many idle slots.
const SLOTS_PER_CORE: f64 = 32.0;
/// The time in which an earlier measurement loses about two thirds of its weight.
const SMOOTHING: Duration = Duration::from_secs(30);
/// A small tick reads and writes at most this many rows together.
const SMALL_TICK_ROWS: u64 = 1024;

#[derive(Debug, Default)]
pub(super) struct Load {
    pub(super) pool: Pool,
    /// The rows that had been read and written at the last checkpoint.
    rows: u64,
    /// How many small ticks there have been since the last large one.
    small_ticks: u64,
    /// The worker of the first subtasks. They run all single tasks, and read the small changes of a view.
    first_worker: Option<WorkerId>,
    /// The busy time of all tasks at the last measurement.
    busy_ns: Option<u64>,
    /// How many cores the job has recently kept busy.
    cores: f64,
    is_movable: bool,
}

impl Job {
    /// Sets the pool whose workers run the job.
    #[doc(hidden)]
    pub fn set_pool(&self, pool: Pool) {
        self.status().load.pool = pool;
    }

    /// Returns the pool whose workers run the job.
    #[doc(hidden)]
    pub fn pool(&self) -> Pool {
        self.status().load.pool.clone()
    }

    /// Says which pool the job waits for, if that is empty and not the default one.
    #[doc(hidden)]
    pub fn waits_for_pool(&self) -> Option<String> {
        let state = self.state();
        let status = self.status();
        let pool = &status.load.pool;
        (status.waits(state) && !pool.is_default()).then(|| pool.awaited())
    }

    /// Returns how many small ticks there have been since the last large one.
    #[doc(hidden)]
    pub fn small_ticks(&self) -> u64 {
        self.status().load.small_ticks
    }

    /// Measures the tick whose checkpoint has just been committed.
    pub(super) fn measure_tick(&self) {
        let progress = self.progress();
        let rows = progress.rows_in + progress.rows_out;
        let load = &mut self.status().load;
        match rows.saturating_sub(std::mem::replace(&mut load.rows, rows)) {
            0 => {}
            1..=SMALL_TICK_ROWS => load.small_ticks += 1,
            _ => load.small_ticks = 0,
        }
    }

    /// Lets the job move to workers with less load.
    #[doc(hidden)]
    pub fn allow_moves(&self) {
        self.status().load.is_movable = true;
    }

    pub(crate) fn is_movable(&self) -> bool {
        self.status().load.is_movable
    }

    pub(crate) fn set_first_worker(&self, worker: Option<&WorkerId>) {
        self.status().load.first_worker = worker.cloned();
    }

    /// Measures how busy the tasks have been since the last call, which was `elapsed` ago.
    pub(crate) fn measure_load(&self, elapsed: Duration) {
        let mut status = self.status();
        let busy_ns: u64 = status.tasks.values().map(|task| task.busy_ns).sum();
        // The times of a new attempt start at zero, and those of adopted tasks do not.
        let before =
            status.load.busy_ns.replace(busy_ns).filter(|before| (1..=busy_ns).contains(before));
        let Some(before) = before else { return };
        let cores = Duration::from_nanos(busy_ns - before).div_duration_f64(elapsed);
        let weight = elapsed.div_duration_f64(SMOOTHING).min(1.0);
        status.load.cores += (cores - status.load.cores) * weight;
    }

    /// Returns the load on each of its workers.
    pub(crate) fn load(&self) -> BTreeMap<WorkerId, usize> {
        let status = self.status();
        let width: usize = status.slots.values().sum();
        let per_slot = 1.0 + SLOTS_PER_CORE * status.load.cores / width.max(1) as f64;
        let of_worker = |(worker, slots): (&WorkerId, &usize)| {
            let is_first = width > 1 && status.load.first_worker.as_ref() == Some(worker);
            (worker.clone(), (per_slot * *slots as f64) as usize + usize::from(is_first))
        };
        status.slots.iter().map(of_worker).collect()
    }
}
