//! Memory budgets for operator state: one per job on a worker, within one for the whole process.

mod disk;
#[doc(hidden)]
pub mod generated;
mod machine;
mod process;
mod spiller;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

pub use self::disk::SpillDisk;
#[doc(hidden)]
pub use self::disk::{Extent, SpillFile};
use self::generated::WideResults;
pub use self::machine::default_process_limit;
pub use self::process::ProcessBudget;
#[doc(hidden)]
pub use self::process::buffer_bytes;
#[doc(hidden)]
pub use self::spiller::Spiller;
use self::spiller::Spillers;
use crate::sync::lock;
use crate::{Error, Result};

/// The limit of a job without `state.memory-budget`: only the limit of the process applies.
pub const NO_JOB_LIMIT: usize = usize::MAX;
/// A group is large if it takes the limit divided by this.
const LARGE_GROUP_DIVISOR: usize = 8;

/// The memory budget shared by the tasks of one job on one worker.
#[derive(Debug)]
pub struct MemoryBudget {
    limit_bytes: usize,
    /// The budget that this job shares with others.
    process: Option<Arc<ProcessBudget>>,
    accounts: Mutex<Accounts>,
    disk: Arc<SpillDisk>,
    /// The limit by which operators decide to spill.
    spill_limit_bytes: usize,
    spillers: Spillers,
    wide_results: WideResults,
}

#[derive(Debug, Default)]
struct Accounts {
    held_bytes: usize,
    peak_bytes: usize,
    /// Bytes in use, by consumer name.
    by_holder: BTreeMap<&'static str, usize>,
    /// The consumers that have had a large single group.
    with_large_group: BTreeSet<&'static str>,
}

/// The name of a memory consumer, usually an operator, and the bytes that it uses.
pub type MemoryUsage = (&'static str, usize);

/// Bytes that count against a [`MemoryBudget`] until this value is dropped.
#[derive(Debug)]
pub struct Reservation {
    budget: Arc<MemoryBudget>,
    holding: MemoryUsage,
}

impl Reservation {
    /// Increases the reservation by `bytes`.
    ///
    /// # Errors
    /// `Memory` if the budget is exceeded.
    pub fn grow(&mut self, bytes: usize) -> Result<()> {
        self.resize(self.holding.1 + bytes)
    }

    fn resize(&mut self, bytes: usize) -> Result<()> {
        let before = self.holding;
        self.holding.1 = bytes;
        self.budget.change(&[before], &[self.holding])
    }

    /// Like [`grow`](Self::grow), but leaves an eighth of each limit free for other tasks.
    ///
    /// # Errors
    /// `Memory` or `ProcessMemory` if there is no room. The reservation is then unchanged.
    #[doc(hidden)]
    pub fn grow_if_spare(&mut self, bytes: usize) -> Result<()> {
        self.budget.check_spare(self.holding.0, bytes, 8)?;
        self.grow(bytes)
    }

    /// Takes over the bytes of another reservation of the same consumer.
    #[doc(hidden)]
    pub fn absorb(&mut self, mut other: Self) {
        self.holding.1 += std::mem::take(&mut other.holding.1);
    }

    /// Creates a separate reservation for the same consumer.
    ///
    /// # Errors
    /// `Memory` if the budget is exceeded.
    pub fn beside(&self, bytes: usize) -> Result<Self> {
        self.budget.hold(self.holding.0, bytes)
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        drop(self.budget.record(&[self.holding], &[]));
    }
}

impl Accounts {
    fn change(&mut self, before: &[MemoryUsage], now: &[MemoryUsage]) {
        for (holder, bytes) in before {
            self.held_bytes = self.held_bytes.saturating_sub(*bytes);
            let held = self.by_holder.entry(holder).or_default();
            *held = held.saturating_sub(*bytes);
        }
        for (holder, bytes) in now {
            self.held_bytes += bytes;
            *self.by_holder.entry(holder).or_default() += bytes;
        }
        self.peak_bytes = self.peak_bytes.max(self.held_bytes);
    }
}

impl MemoryBudget {
    /// Creates a budget of `limit_bytes` that is independent of all others.
    #[must_use]
    pub fn new(limit_bytes: usize) -> Self {
        Self {
            limit_bytes,
            process: None,
            accounts: Mutex::default(),
            disk: Arc::clone(SpillDisk::global()),
            spill_limit_bytes: limit_bytes,
            spillers: Spillers::default(),
            wide_results: WideResults::default(),
        }
    }

    /// Makes operators spill to `disk` as if the limit were `bytes`. Tests use it to spill small
    /// state without starving the buffers that cannot spill.
    #[must_use]
    pub fn spilling_early(mut self, bytes: usize, disk: Arc<SpillDisk>) -> Self {
        (self.spill_limit_bytes, self.disk) = (bytes, disk);
        self
    }

    /// Checks that the fraction `1 / divisor` of each limit would be free if `operator` took `bytes`
    /// more.
    #[doc(hidden)]
    pub fn check_spare(&self, operator: &str, bytes: usize, divisor: usize) -> Result<()> {
        let is_full = |held: usize, limit: usize| held + bytes > limit - limit / divisor;
        let held_bytes = self.held_bytes();
        if let Some(process) = &self.process
            && is_full(process.held_bytes(), process.limit_bytes())
        {
            return Err(Error::ProcessMemory {
                operator: operator.to_owned(),
                held_bytes,
                other_jobs_bytes: process.held_bytes().saturating_sub(held_bytes),
                limit_bytes: process.limit_bytes(),
            });
        }
        if is_full(held_bytes, self.spill_limit_bytes) {
            let budget_bytes = self.spill_limit_bytes;
            return Err(Error::Memory { operator: operator.to_owned(), held_bytes, budget_bytes });
        }
        Ok(())
    }

    /// Returns the disk that the job spills to; `None` if spilling is off.
    #[must_use]
    pub fn spill_disk(&self) -> Option<&Arc<SpillDisk>> {
        Some(&self.disk).filter(|disk| disk.limit_bytes() > 0)
    }

    /// Creates a budget of `limit_bytes` that also counts towards the limit of this process.
    #[must_use]
    pub fn in_process(limit_bytes: usize) -> Self {
        Self::within(ProcessBudget::global(), limit_bytes)
    }

    fn within(process: &Arc<ProcessBudget>, limit_bytes: usize) -> Self {
        process.add_job();
        let mut budget = Self::new(limit_bytes);
        budget.process = Some(Arc::clone(process));
        budget
    }

    /// Returns the bytes that the job can use if it is alone in its process.
    #[must_use]
    pub fn limit_bytes(&self) -> usize {
        let process = self.process.as_ref().map_or(usize::MAX, |process| process.limit_bytes());
        self.limit_bytes.min(process)
    }

    /// Returns the bytes currently in use.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        lock(&self.accounts).held_bytes
    }

    /// Returns the peak usage so far, in bytes.
    #[must_use]
    pub fn peak_bytes(&self) -> usize {
        lock(&self.accounts).peak_bytes
    }

    /// Reserves `bytes` for the consumer `holder`, in addition to its state.
    ///
    /// # Errors
    /// `Memory` if the budget is exceeded.
    pub fn hold(self: &Arc<Self>, holder: &'static str, bytes: usize) -> Result<Reservation> {
        let hold = Reservation { budget: Arc::clone(self), holding: (holder, bytes) };
        self.change(&[], &[hold.holding])?;
        Ok(hold)
    }

    /// Changes the usage of `holder` from `before` to `now` bytes; see [`Self::change`].
    ///
    /// # Errors
    /// `Memory` if the budget is exceeded.
    pub fn resize(&self, holder: &'static str, before: usize, now: usize) -> Result<()> {
        self.change(&[(holder, before)], &[(holder, now)])
    }

    /// Notes that a single group of `holder` takes `bytes`. Neither spilling nor more workers divide a group,
    /// so an error names it as the cause.
    #[doc(hidden)]
    pub fn note_group(&self, holder: &'static str, bytes: usize) {
        if bytes >= self.limit_bytes() / LARGE_GROUP_DIVISOR {
            lock(&self.accounts).with_large_group.insert(holder);
        }
    }

    /// Replaces the usage `before` with the usage `now`.
    ///
    /// # Errors
    /// `Memory` or `ProcessMemory` if the usage grew and exceeds the limit of the job or the
    /// process. The error names the job's largest consumer. The change is recorded even then.
    pub fn change(&self, before: &[MemoryUsage], now: &[MemoryUsage]) -> Result<()> {
        let sum =
            |holdings: &[MemoryUsage]| holdings.iter().map(|holding| holding.1).sum::<usize>();
        let accounts = self.record(before, now);
        let is_over = accounts.held_bytes > self.limit_bytes;
        let full = self.process.as_ref().filter(|process| !process.admits(accounts.held_bytes));
        if (!is_over && full.is_none()) || sum(now) <= sum(before) {
            return Ok(());
        }
        let most = accounts.by_holder.iter().max_by_key(|(_, bytes)| **bytes);
        let (holder, held_bytes) = most.map_or(("none", 0), |(holder, bytes)| (*holder, *bytes));
        let others = accounts.held_bytes - held_bytes;
        let spilling = if self.spill_disk().is_some() { "" } else { "; spilling is off" };
        let group = if accounts.with_large_group.contains(holder) {
            "; one group or partition has too many rows, and cannot be spilled or divided"
        } else {
            ""
        };
        let operator = format!("{holder} (others {others} bytes{spilling}{group})");
        Err(match full.filter(|_| !is_over) {
            Some(process) => Error::ProcessMemory {
                operator,
                held_bytes,
                other_jobs_bytes: process.held_bytes().saturating_sub(accounts.held_bytes),
                limit_bytes: process.limit_bytes(),
            },
            None => Error::Memory { operator, held_bytes, budget_bytes: self.limit_bytes },
        })
    }

    /// Counts a change for the job and for its process.
    fn record(&self, before: &[MemoryUsage], now: &[MemoryUsage]) -> MutexGuard<'_, Accounts> {
        let mut accounts = lock(&self.accounts);
        let held_before = accounts.held_bytes;
        accounts.change(before, now);
        if let Some(process) = &self.process {
            process.resize(held_before, accounts.held_bytes);
        }
        accounts
    }
}

impl Drop for MemoryBudget {
    fn drop(&mut self) {
        // Tasks that fail or are cancelled do not release what they hold.
        if let Some(process) = &self.process {
            process.remove_job(self.held_bytes());
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn who_holds_most_is_named_whoever_takes_the_last_bytes() {
        let budget = Arc::new(MemoryBudget::new(100));
        budget.change(&[], &[("Source", 10), ("Project", 0)]).unwrap();
        budget.resize("GroupAggregate", 0, 70).unwrap();
        let refused = budget.resize("Source", 10, 40).unwrap_err().to_string();
        assert!(refused.starts_with("GroupAggregate (others 40 bytes) holds 70"), "{refused}");
        budget.resize("Source", 40, 35).unwrap();
        assert_eq!((budget.held_bytes(), budget.peak_bytes()), (105, 110));
    }

    #[test]
    fn a_large_group_is_named_whoever_takes_the_last_bytes() {
        let budget = MemoryBudget::new(100);
        budget.resize("Over", 0, 70).unwrap();
        budget.note_group("Over", 5);
        let refused = budget.resize("Source", 0, 40).unwrap_err().to_string();
        assert!(!refused.contains("one group"), "{refused}");
        budget.note_group("Over", 70);
        let refused = budget.resize("Source", 40, 41).unwrap_err().to_string();
        assert!(refused.contains("one group or partition has too many rows"), "{refused}");
    }

    #[test]
    fn jobs_share_the_limit_of_their_process() {
        let process = Arc::new(ProcessBudget::new(800));
        let [large, small] = [(); 2].map(|()| MemoryBudget::within(&process, NO_JOB_LIMIT));
        large.resize("Join", 0, 700).unwrap();
        small.resize("Sort", 0, 150).expect("a job below its fair share has some grace");
        let refused = large.resize("Join", 700, 701).unwrap_err().to_string();
        assert!(refused.contains("memory limit of 800 bytes"), "{refused}");
        assert!(refused.contains("queries hold 150; raise it with --memory-limit"), "{refused}");
        assert!(small.resize("Sort", 150, 300).is_err(), "the grace is bounded");
        drop(large);
        small.resize("Sort", 300, 800).unwrap();
        drop(small);
        assert_eq!(process.held_bytes(), 0);
    }

    #[test]
    fn a_jobs_own_limit_applies_within_that_of_the_process() {
        let process = Arc::new(ProcessBudget::new(800));
        let job = Arc::new(MemoryBudget::within(&process, 100));
        let refused = job.hold("Join", 101).unwrap_err().to_string();
        assert!(refused.ends_with("raise it with SET 'state.memory-budget'"), "{refused}");
        assert_eq!((process.held_bytes(), job.limit_bytes()), (0, 100));
        assert_eq!(MemoryBudget::within(&process, 900).limit_bytes(), 800);
    }

    #[test]
    fn what_is_held_beside_state_goes_with_its_hold() {
        let budget = Arc::new(MemoryBudget::new(100));
        let tables = budget.hold("WindowJoin", 60).unwrap();
        let file = tables.beside(30).unwrap();
        assert!(tables.beside(20).unwrap_err().to_string().starts_with("WindowJoin"));
        drop(tables);
        assert_eq!(budget.held_bytes(), 30);
        drop(file);
        assert_eq!(budget.held_bytes(), 0);
    }
}
