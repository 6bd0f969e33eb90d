//! How much memory an operator that can spill may keep.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use super::{MemoryBudget, Reservation, SpillDisk};
use crate::Result;

/// The operators of a job or process that can spill.
#[derive(Debug, Default)]
pub(super) struct Spillers {
    count: AtomicUsize,
    /// The memory that they will need beyond their state, for example to fire a window.
    headroom_bytes: AtomicUsize,
}

impl Spillers {
    /// Returns the memory that each of them may always keep. Together that is a quarter of the limit.
    fn share(&self, limit_bytes: usize) -> usize {
        limit_bytes / 4 / self.count.load(Relaxed).max(1)
    }

    /// Returns the memory that one of them may keep, which accounts for `own_bytes` now. The last
    /// quarter of the limit is left for snapshots and for the growth between two checks.
    fn allowance(&self, limit_bytes: usize, held_bytes: usize, own_bytes: usize) -> usize {
        let others = (held_bytes + self.headroom_bytes.load(Relaxed)).saturating_sub(own_bytes);
        (limit_bytes / 4 * 3).saturating_sub(others).max(self.share(limit_bytes))
    }
}

/// The account of an operator that can spill.
#[derive(Debug)]
#[doc(hidden)]
pub struct Spiller {
    reservation: Reservation,
    /// The headroom that the operator needs, as a multiple of its resident state.
    headroom: usize,
    resident_bytes: usize,
}

#[doc(hidden)]
impl Spiller {
    pub fn new(budget: &Arc<MemoryBudget>, name: &'static str, headroom: usize) -> Self {
        let reservation = Reservation { budget: Arc::clone(budget), holding: (name, 0) };
        let spiller = Self { reservation, headroom, resident_bytes: 0 };
        for (spillers, ..) in spiller.scopes() {
            spillers.count.fetch_add(1, Relaxed);
        }
        spiller
    }

    /// Returns the spillers, the limit and the usage of the job, and of its process.
    fn scopes(&self) -> impl Iterator<Item = (&Spillers, usize, usize)> {
        let job = &self.reservation.budget;
        let process =
            job.process.iter().map(|it| (&it.spillers, it.limit_bytes(), it.held_bytes()));
        process.chain([(&job.spillers, job.spill_limit_bytes, job.held_bytes())])
    }

    pub fn disk(&self) -> &Arc<SpillDisk> {
        &self.reservation.budget.disk
    }

    /// Returns the memory that the operator can count on, however large the others are.
    pub fn share(&self) -> usize {
        self.scopes().map(|(spillers, limit, _)| spillers.share(limit)).min().unwrap_or(0)
    }

    /// Returns how large the operator's resident state may be now.
    pub fn allowance(&self) -> usize {
        let own = self.resident_bytes * (1 + self.headroom);
        let all = self.scopes().map(|(spillers, limit, held)| spillers.allowance(limit, held, own));
        all.min().unwrap_or(0) / (1 + self.headroom)
    }

    /// Returns the size of the resident state that was last recorded.
    pub fn resident_bytes(&self) -> usize {
        self.resident_bytes
    }

    /// Records the size of the resident state, and of the memory that cannot be spilled.
    ///
    /// # Errors
    /// `Memory` or `ProcessMemory` if the usage grew and exceeds a limit.
    pub fn record(&mut self, resident_bytes: usize, pinned_bytes: usize) -> Result<()> {
        self.set_resident(resident_bytes);
        self.reservation.resize(resident_bytes + pinned_bytes)
    }

    /// Notes that a single key needs `bytes` of resident state.
    pub fn note_group(&self, bytes: usize) {
        self.reservation.budget.note_group(self.reservation.holding.0, bytes);
    }

    fn set_resident(&mut self, bytes: usize) {
        let growth = (bytes * self.headroom).wrapping_sub(self.resident_bytes * self.headroom);
        self.resident_bytes = bytes;
        if growth != 0 {
            for (spillers, ..) in self.scopes() {
                spillers.headroom_bytes.fetch_add(growth, Relaxed);
            }
        }
    }
}

impl Drop for Spiller {
    fn drop(&mut self) {
        self.set_resident(0);
        for (spillers, ..) in self.scopes() {
            spillers.count.fetch_sub(1, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_operator_may_keep_what_the_others_leave_and_always_its_share() {
        let budget = Arc::new(MemoryBudget::new(800));
        let mut join = Spiller::new(&budget, "Join", 0);
        let mut window = Spiller::new(&budget, "Window", 1);
        assert_eq!((join.allowance(), window.allowance()), (600, 300));
        window.record(100, 20).unwrap();
        assert_eq!((join.allowance(), window.allowance()), (380, 290));
        join.record(650, 0).unwrap();
        assert_eq!(window.allowance(), 50);
        drop(window);
        assert_eq!((join.allowance(), budget.held_bytes()), (600, 650));
    }
}
