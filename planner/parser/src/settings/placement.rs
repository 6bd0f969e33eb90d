//! The workers that run a session's statements, and the parallelism that follows from their slots.

use rainstorm_base::pool::{Pool, PoolSlots};

use super::Settings;
use super::keys::placement::{POOL, WORKER_ROWS};
use super::keys::{MAX_PARALLELISM, PARALLELISM};

/// Where a batch query runs.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Placement {
    /// The pool of its workers.
    pub pool: Pool,
    /// With fewer input rows than this, the leader runs it.
    pub worker_rows: u64,
}

impl Settings {
    /// Returns `parallelism.default`; `None` leaves it to the cluster. A parallelism that the cluster has chosen is
    /// at most `pipeline.max-parallelism`.
    #[must_use]
    pub fn parallelism(&self) -> Option<usize> {
        let by_slots = self.pool_slots.as_ref().filter(|_| self.is_parallelism_implied);
        let parallelism = self
            .fixed_parallelism
            .or_else(|| by_slots.map(|slots| slots.of(&self.pool())))
            .or_else(|| self.value(PARALLELISM).parse().ok())?;
        let is_by_cluster = self.is_parallelism_implied || self.fixed_parallelism.is_some();
        let key_groups = self.number(MAX_PARALLELISM) as usize;
        Some(if is_by_cluster { parallelism.min(key_groups) } else { parallelism })
    }

    /// Makes an implied parallelism follow the slots of whichever pool is set.
    #[doc(hidden)]
    pub fn follow_slots(&mut self, slots: Option<PoolSlots>) {
        self.pool_slots = slots;
    }

    /// Returns `pool`.
    #[doc(hidden)]
    #[must_use]
    pub fn pool(&self) -> Pool {
        self.values.get(POOL.name).and_then(|name| name.parse().ok()).unwrap_or_default()
    }

    /// Returns whether a pool is known to have no worker.
    #[doc(hidden)]
    pub fn is_empty_pool(&self, pool: &Pool) -> bool {
        self.pool_slots.as_ref().is_some_and(|slots| !slots.0.contains_key(pool))
    }

    #[doc(hidden)]
    pub fn choose_pool(&mut self, pool: &Pool) {
        self.values.insert(POOL.name, pool.to_string());
    }

    #[doc(hidden)]
    pub fn placement(&self) -> Placement {
        Placement { pool: self.pool(), worker_rows: self.number(WORKER_ROWS.name) }
    }
}
