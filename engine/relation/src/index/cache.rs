//! The runs and the blocks that a node keeps in memory.

use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_core::memory::{MemoryBudget, Reservation};
use rainstorm_core::time::{ClockRef, Instant};

use super::layout::Name;
use super::run::Run;
use crate::Change;

pub(super) const MEMORY_HOLDER: &str = "the cache of indexes";
/// An entry is dropped if nobody reads it between two sweeps. Its file may have been replaced.
const SWEEP_INTERVAL: Duration = Duration::from_mins(5);

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum CacheKey {
    /// The run of a file, by the names of the layout and of the file.
    File(Name, Name),
    /// The run of a change, by the name of the layout and the address of the change.
    Change(Name, usize),
    /// A block, by the name of its run and its offset.
    Block(Name, u64),
}

#[derive(Debug)]
struct Cached {
    /// A block is kept as a run in memory.
    run: Run,
    /// Keeps another change from getting the address.
    change: Option<Weak<Change>>,
    /// Whether it has not been read since the last sweep.
    is_unused: bool,
    _memory: Reservation,
}

/// Drops the least recently used entries to stay within a budget.
#[derive(Debug)]
pub(super) struct Cache {
    entries: Mutex<LruCache<CacheKey, Cached>>,
    budget: Arc<MemoryBudget>,
    clock: ClockRef,
    /// When it next looks for unused entries.
    next_sweep: Mutex<Instant>,
}

impl Cache {
    pub(super) fn new(limit_bytes: usize, clock: &ClockRef) -> Self {
        let budget = Arc::new(MemoryBudget::in_process(limit_bytes));
        Self {
            entries: Mutex::new(LruCache::unbounded()),
            budget,
            clock: Arc::clone(clock),
            next_sweep: Mutex::new(Instant::MIN),
        }
    }

    pub(super) fn get(&self, key: &CacheKey) -> Option<Run> {
        let mut entries = lock(&self.entries);
        let cached = entries.get_mut(key)?;
        cached.is_unused = false;
        Some(cached.run.clone())
    }

    /// Returns whether it has an entry, without counting that as a use.
    pub(super) fn contains(&self, key: &CacheKey) -> bool {
        lock(&self.entries).contains(key)
    }

    /// Keeps a run, unless there is no memory for it.
    pub(super) fn put(&self, key: CacheKey, run: Run, change: Option<&Arc<Change>>) {
        self.drop_unused();
        let (mut entries, bytes) = (lock(&self.entries), run.memory_bytes());
        while bytes <= self.budget.limit_bytes() {
            if let Ok(memory) = self.budget.hold(MEMORY_HOLDER, bytes) {
                let change = change.map(Arc::downgrade);
                entries.put(key, Cached { run, change, is_unused: false, _memory: memory });
                return;
            }
            if entries.pop_lru().is_none() {
                return;
            }
        }
    }

    /// Drops the entries that have not been read since the last sweep, if a sweep is due.
    fn drop_unused(&self) {
        let now = self.clock.instant();
        let mut next_sweep = lock(&self.next_sweep);
        if now < *next_sweep {
            return;
        }
        *next_sweep = now + SWEEP_INTERVAL;
        let mut entries = lock(&self.entries);
        while entries.peek_lru().is_some_and(|(_, cached)| cached.is_unused) {
            entries.pop_lru();
        }
        entries.iter_mut().for_each(|(_, cached)| cached.is_unused = true);
    }

    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        lock(&self.entries).len()
    }

    pub(super) fn remove(&self, key: &CacheKey) {
        lock(&self.entries).pop(key);
    }

    /// Drops the runs of the changes that no snapshot has any more.
    pub(super) fn drop_flushed(&self) {
        let mut entries = lock(&self.entries);
        let is_gone =
            |cached: &Cached| cached.change.as_ref().is_some_and(|it| it.strong_count() == 0);
        let gone = entries.iter().filter(|(_, cached)| is_gone(cached)).map(|(key, _)| *key);
        for key in gone.collect::<Vec<_>>() {
            entries.pop(&key);
        }
    }
}
