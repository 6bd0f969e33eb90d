//! The memory limit that all jobs and batch queries of a process share.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, LazyLock};

use rainstorm_base::environment;

use super::{Spillers, default_process_limit};

/// Jobs below their fair share may exceed the limit by this fraction of it.
const GRACE_DIVISOR: usize = 8;
/// The limit from which on buffers have their full sizes, and that below which they shrink no further.
const FULL_BUFFERS_BYTES: usize = 1 << 30;
const SMALL_BUFFERS_BYTES: usize = 256 << 20;

/// Returns the size of a buffer that no budget counts, such as that of a sort or an upload. Many are in use
/// at once, so they shrink with the memory limit, down to a quarter of `full_bytes`.
#[doc(hidden)]
#[must_use]
pub fn buffer_bytes(full_bytes: usize) -> usize {
    let limit =
        ProcessBudget::global().limit_bytes().clamp(SMALL_BUFFERS_BYTES, FULL_BUFFERS_BYTES);
    (full_bytes as u64 * limit as u64 / FULL_BUFFERS_BYTES as u64) as usize
}

/// Counts the bytes that all jobs of a process hold.
#[derive(Debug)]
pub struct ProcessBudget {
    limit_bytes: AtomicUsize,
    held_bytes: AtomicUsize,
    jobs: AtomicUsize,
    pub(super) spillers: Spillers,
}

impl ProcessBudget {
    /// Creates the budget of a simulated cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        let (held_bytes, jobs, spillers) = Default::default();
        Self { limit_bytes: limit_bytes.into(), held_bytes, jobs, spillers }
    }

    /// Returns the budget of this process. Its limit is [`default_process_limit`] until it is set.
    #[must_use]
    pub fn global() -> &'static Arc<Self> {
        static BUDGET: LazyLock<Arc<ProcessBudget>> =
            LazyLock::new(|| Arc::new(ProcessBudget::new(default_process_limit())));
        environment::current()
            .and_then(|simulation| simulation.memory_budget().downcast_ref())
            .unwrap_or(&BUDGET)
    }

    /// Returns the limit, in bytes.
    #[must_use]
    pub fn limit_bytes(&self) -> usize {
        self.limit_bytes.load(Relaxed)
    }

    /// Changes the limit.
    pub fn set_limit(&self, bytes: usize) {
        self.limit_bytes.store(bytes, Relaxed);
    }

    /// Returns the bytes that all jobs hold.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        self.held_bytes.load(Relaxed)
    }

    pub(super) fn add_job(&self) {
        self.jobs.fetch_add(1, Relaxed);
    }

    pub(super) fn remove_job(&self, held_bytes: usize) {
        self.resize(held_bytes, 0);
        self.jobs.fetch_sub(1, Relaxed);
    }

    /// Records that a job holds `now` bytes instead of `before`.
    pub(super) fn resize(&self, before: usize, now: usize) {
        self.held_bytes.fetch_add(now.wrapping_sub(before), Relaxed);
    }

    /// Returns whether a job may have grown to `job_bytes`. A small job that happens to take the
    /// last bytes gets some grace, so that the job that filled the budget is the one that fails.
    pub(super) fn admits(&self, job_bytes: usize) -> bool {
        let limit = self.limit_bytes();
        let excess = self.held_bytes().saturating_sub(limit);
        let fair_share = limit / self.jobs.load(Relaxed).max(1);
        excess == 0 || (job_bytes <= fair_share && excess <= limit / GRACE_DIVISOR)
    }
}
