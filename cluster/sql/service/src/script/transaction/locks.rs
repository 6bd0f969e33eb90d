//! The locks that transactions hold on rows until they end, and the detection of deadlocks.
//!
//! A statement asks for its rows while it has the lock of its table, but never waits then. It gives
//! up the table, waits for the row, and starts again. So all waits that can form a cycle are here.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use tokio::sync::Notify;

/// The memory of one lock.
const LOCK_BYTES: usize = 48;

/// The hash of a table's URL, and that of a row's key.
pub(in crate::script) type Row = (u64, u64);
type OwnerId = u64;

/// All row locks of a leader.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    table: Mutex<Table>,
    released: Notify,
    last_owner: AtomicU64,
}

#[derive(Debug, Default)]
struct Table {
    /// The holder of each locked row, by table. No inner map is empty.
    holders: HashMap<u64, HashMap<u64, OwnerId>>,
    /// The row for which each blocked owner waits.
    waits: HashMap<OwnerId, Row>,
}

impl Table {
    fn holder(&self, (table, key): Row) -> Option<OwnerId> {
        self.holders.get(&table)?.get(&key).copied()
    }

    /// Returns whether the holder of a row waits for `owner`, directly or through others.
    fn leads_to(&self, row: Row, owner: OwnerId) -> bool {
        let next = |holder: &OwnerId| self.holder(*self.waits.get(holder)?);
        std::iter::successors(self.holder(row), next)
            .take(self.waits.len() + 1)
            .any(|it| it == owner)
    }
}

/// A transaction, or a statement outside one. Dropping it releases its locks.
#[derive(Debug)]
pub(in crate::script) struct Owner {
    all: Arc<Locks>,
    id: OwnerId,
    /// Its locks, oldest first.
    held: Mutex<Vec<Row>>,
}

/// The error of a wait that would complete a cycle of waiting owners.
#[derive(Debug, PartialEq, Eq)]
pub(in crate::script) struct Deadlock;

/// Ends a wait when its future is dropped.
struct Waiting<'a>(&'a Owner);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        lock(&self.0.all.table).waits.remove(&self.0.id);
    }
}

impl Owner {
    pub(in crate::script) fn new(all: &Arc<Locks>) -> Self {
        let id = all.last_owner.fetch_add(1, Ordering::Relaxed);
        Self { all: Arc::clone(all), id, held: Mutex::default() }
    }

    /// Returns whether anyone has locked a row of a table.
    pub(in crate::script) fn sees_locks(&self, table: u64) -> bool {
        lock(&self.all.table).holders.contains_key(&table)
    }

    /// Returns any row of a table that another owner holds.
    pub(super) fn held_by_other(&self, table: u64) -> Option<Row> {
        let all = lock(&self.all.table);
        all.holders
            .get(&table)?
            .iter()
            .find(|(_, holder)| **holder != self.id)
            .map(|(key, _)| (table, *key))
    }

    /// Returns a row that another owner holds. If all are free and `keeps` is set, it locks them.
    pub(in crate::script) fn claim(&self, table: u64, keys: &[u64], keeps: bool) -> Option<Row> {
        let (mut all, rows) = (lock(&self.all.table), keys.iter().map(|key| (table, *key)));
        let taken = rows.clone().find(|row| all.holder(*row).is_some_and(|it| it != self.id));
        for row in rows.filter(|_| keeps && taken.is_none()) {
            self.take(&mut all, row);
        }
        taken
    }

    /// Waits for a row and locks it.
    pub(in crate::script) async fn wait_for(&self, row: Row) -> Result<(), Deadlock> {
        let _waiting = Waiting(self);
        loop {
            let released = self.all.released.notified();
            {
                let mut all = lock(&self.all.table);
                all.waits.remove(&self.id);
                if all.holder(row).is_none_or(|holder| holder == self.id) {
                    self.take(&mut all, row);
                    return Ok(());
                }
                if all.leads_to(row, self.id) {
                    return Err(Deadlock);
                }
                all.waits.insert(self.id, row);
            }
            released.await;
        }
    }

    fn take(&self, all: &mut Table, row @ (table, key): Row) {
        if all.holders.entry(table).or_default().insert(key, self.id).is_none() {
            lock(&self.held).push(row);
        }
    }

    /// Returns the number of its locks.
    pub(super) fn count(&self) -> usize {
        lock(&self.held).len()
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.count() * LOCK_BYTES
    }

    /// Releases all locks but the first `kept`.
    pub(super) fn release(&self, kept: usize) {
        let released = lock(&self.held).split_off(kept);
        if released.is_empty() {
            return;
        }
        let mut all = lock(&self.all.table);
        for (table, key) in released {
            let rows = all.holders.entry(table).or_default();
            rows.remove(&key);
            if rows.is_empty() {
                all.holders.remove(&table);
            }
        }
        self.all.released.notify_waiters();
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.release(0);
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, poll};

    use super::*;

    #[tokio::test]
    async fn the_wait_that_closes_a_cycle_fails_and_the_others_continue() {
        let all = Arc::new(Locks::default());
        let [first, second, third] = [1, 2, 3].map(|key| {
            let owner = Owner::new(&all);
            assert_eq!(owner.claim(0, &[key], true), None);
            owner
        });
        assert_eq!(first.claim(0, &[9, 2], true), Some((0, 2)));
        let (mut one, mut two) = (first.wait_for((0, 2)).boxed(), second.wait_for((0, 3)).boxed());
        assert!(poll!(&mut one).is_pending() && poll!(&mut two).is_pending());
        assert_eq!(third.wait_for((0, 1)).await, Err(Deadlock));
        drop(third);
        assert_eq!(two.await, Ok(()));
        second.release(1);
        assert!(poll!(&mut one).is_pending());
        second.release(0);
        assert_eq!((one.await, first.count()), (Ok(()), 2));
        drop(first);
        let table = lock(&all.table);
        assert!(table.holders.is_empty() && table.waits.is_empty());
    }
}
