//! The locks on rows and tables that transactions hold until they end, and the detection of deadlocks.
//!
//! A statement locks its table here first. It asks for its rows while it has the timeline's lock of that
//! table, but never waits then. It gives up the timeline's lock, waits for the row, and starts again. So
//! all waits that can form a cycle are here.

use std::collections::{HashMap, HashSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_core::hash::hash_bytes;
use rainstorm_planner::transaction::LockMode;
use tokio::sync::Notify;

use crate::events::{Stop, with_state};
use crate::session::clients::Client;
use crate::sql_state;

/// The memory of one lock.
pub(crate) const LOCK_BYTES: usize = 56;

/// The hash of a table's URL, or of the key of an advisory lock. The lowest bit says which.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) struct TableId(u64);

impl TableId {
    pub(crate) fn of(url: &str) -> Self {
        Self(hash_bytes(url.as_bytes()) & !1)
    }

    pub(crate) fn advisory(key: (i64, Option<i64>)) -> Self {
        Self(hash_bytes(format!("{key:?}").as_bytes()) | 1)
    }

    fn is_advisory(self) -> bool {
        self.0 & 1 == 1
    }
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lock {
    /// The rows whose keys have this hash.
    Row(TableId, u64),
    Table(TableId, LockMode),
}

impl Lock {
    /// Returns the error of a statement that does not wait for this lock of a table any longer.
    pub(crate) fn not_available(self, table: &str, reason: &str) -> Stop {
        let message = format!("a transaction has locked {}, and {reason}", self.object(table));
        with_state(sql_state::LOCK_NOT_AVAILABLE, message)
    }

    fn object(self, table: &str) -> String {
        match self {
            Self::Row(..) => format!("a row of table '{table}'"),
            Self::Table(id, _) if id.is_advisory() => format!("the advisory key {table}"),
            Self::Table(..) => format!("table '{table}'"),
        }
    }
}

/// The upper half numbers the client, if there is one. The lower half is 0 for its session's advisory locks.
pub(crate) type OwnerId = u64;

/// The mode that users are shown for an advisory lock.
pub(crate) const ADVISORY: &str = "ADVISORY";

/// Returns the id under which the session of an owner holds advisory locks.
fn session_of(owner: OwnerId) -> OwnerId {
    owner >> 32 << 32
}

fn have_same_client(one: OwnerId, other: OwnerId) -> bool {
    session_of(one) != 0 && session_of(one) == session_of(other)
}

/// All locks of a leader.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    graph: Mutex<Graph>,
    /// Notified when a waiter may be able to continue.
    changed: Notify,
    last_owner: AtomicU64,
}

/// Who holds and who waits for each lock. No inner collection is empty.
#[derive(Debug, Default)]
struct Graph {
    rows: HashMap<TableId, HashMap<u64, OwnerId>>,
    tables: HashMap<TableId, Vec<(OwnerId, LockMode)>>,
    waits: HashMap<OwnerId, Wait>,
    /// The name of the table of each wait.
    awaited_tables: HashMap<OwnerId, String>,
    last_ticket: u64,
}

#[derive(Debug, Clone, Copy)]
struct Wait {
    wanted: Lock,
    /// Its place in the order of arrival.
    ticket: u64,
}

/// A wait, as users are shown it.
#[derive(Debug)]
pub(crate) struct LockWait {
    /// The mode of a table lock, or `ROW`.
    pub(crate) mode: &'static str,
    pub(crate) table: String,
    /// The owners that have conflicting locks, and then those that are before it in the queue.
    pub(crate) holders: Vec<OwnerId>,
}

impl Locks {
    /// Returns the wait of each owner that has one.
    pub(crate) fn waits(&self) -> HashMap<OwnerId, LockWait> {
        let graph = lock(&self.graph);
        let described = |(&owner, &Wait { wanted, .. }): (&OwnerId, &Wait)| {
            let mode = match wanted {
                Lock::Row(..) => "ROW",
                Lock::Table(id, _) if id.is_advisory() => ADVISORY,
                Lock::Table(_, mode) => mode.name(),
            };
            let table = graph.awaited_tables.get(&owner).cloned().unwrap_or_default();
            let holders = [graph.holders(owner, wanted), graph.queued_before(owner, wanted)];
            (owner, LockWait { mode, table, holders: holders.concat() })
        };
        graph.waits.iter().map(described).collect()
    }
}

impl Graph {
    /// Returns the other owners whose locks conflict with one that `owner` wants.
    fn holders(&self, owner: OwnerId, wanted: Lock) -> Vec<OwnerId> {
        match wanted {
            Lock::Row(table, key) => {
                let holder = self.rows.get(&table).and_then(|rows| rows.get(&key));
                holder.into_iter().copied().filter(|holder| *holder != owner).collect()
            }
            Lock::Table(table, mode) => (self.tables.get(&table).into_iter().flatten())
                .filter(|(holder, held)| *holder != owner && held.conflicts_with(mode))
                .filter(|(holder, _)| !(table.is_advisory() && have_same_client(*holder, owner)))
                .map(|(holder, _)| *holder)
                .collect(),
        }
    }

    /// Returns the owners that have asked for a conflicting table lock before `owner`.
    fn queued_before(&self, owner: OwnerId, wanted: Lock) -> Vec<OwnerId> {
        let Lock::Table(table, mode) = wanted else { return Vec::new() };
        let ticket = self.waits.get(&owner).map_or(u64::MAX, |wait| wait.ticket);
        let is_before = |wait: &Wait| {
            wait.ticket < ticket
                && matches!(wait.wanted, Lock::Table(other, asked) if other == table && asked.conflicts_with(mode))
        };
        self.waits.iter().filter(|(_, wait)| is_before(wait)).map(|(waiter, _)| *waiter).collect()
    }

    /// Returns whether `waiter` waits for `target`, directly or through others. A place in a queue counts
    /// only `with_queues`.
    fn waits_for(&self, waiter: OwnerId, target: OwnerId, with_queues: bool) -> bool {
        let (mut next, mut seen) = (vec![waiter], HashSet::new());
        while let Some(owner) = next.pop() {
            // A session waits for whatever its statements wait for.
            if owner == session_of(owner) && seen.insert(owner) {
                if have_same_client(owner, target) {
                    return true;
                }
                next.extend(self.waits.keys().filter(|waiter| have_same_client(owner, **waiter)));
            }
            let Some(wait) = self.waits.get(&owner).filter(|_| seen.insert(owner)) else {
                continue;
            };
            next.extend(self.holders(owner, wait.wanted));
            if with_queues {
                next.extend(self.queued_before(owner, wait.wanted));
            }
            if next.contains(&target) {
                return true;
            }
        }
        false
    }

    /// Returns whether an owner may take a lock now. Table locks are granted in turn, so that writers do
    /// not starve a TRUNCATE. An owner passes those who wait for it, so a queue causes no deadlock.
    fn is_available(&self, owner: OwnerId, wanted: Lock) -> bool {
        let can_pass = |earlier: OwnerId| self.waits_for(earlier, owner, true);
        self.holders(owner, wanted).is_empty()
            && self.queued_before(owner, wanted).into_iter().all(can_pass)
    }

    /// Returns whether the owner did not have the lock yet.
    fn grant(&mut self, owner: OwnerId, granted: Lock) -> bool {
        match granted {
            Lock::Row(table, key) => {
                self.rows.entry(table).or_default().insert(key, owner).is_none()
            }
            Lock::Table(table, mode) => {
                let holders = self.tables.entry(table).or_default();
                let is_new = !holders.contains(&(owner, mode));
                holders.extend(is_new.then_some((owner, mode)));
                is_new
            }
        }
    }

    fn revoke(&mut self, owner: OwnerId, held: Lock) {
        match held {
            Lock::Row(table, key) => {
                let rows = self.rows.entry(table).or_default();
                rows.remove(&key);
                if rows.is_empty() {
                    self.rows.remove(&table);
                }
            }
            Lock::Table(table, mode) => {
                let holders = self.tables.entry(table).or_default();
                holders.retain(|holder| *holder != (owner, mode));
                if holders.is_empty() {
                    self.tables.remove(&table);
                }
            }
        }
    }
}

/// A transaction, or a statement outside one. Dropping it releases its locks.
#[derive(Debug)]
pub(crate) struct Owner {
    all: Arc<Locks>,
    pub(crate) id: OwnerId,
    /// The client for which it locks.
    pub(crate) client: Option<Arc<Client>>,
    /// Its locks, oldest first.
    held: Mutex<Vec<Lock>>,
}

/// The error of a wait that would complete a cycle of waiting owners.
#[derive(Debug, PartialEq, Eq)]
struct Deadlock;

/// Ends a wait when its future is dropped.
struct Waiting<'a>(&'a Owner);

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        let mut graph = lock(&self.0.all.graph);
        graph.awaited_tables.remove(&self.0.id);
        if let Some(Wait { wanted: Lock::Table(..), .. }) = graph.waits.remove(&self.0.id) {
            self.0.all.changed.notify_waiters();
        }
    }
}

impl Owner {
    pub(crate) fn new(all: &Arc<Locks>, client: Option<Arc<Client>>) -> Self {
        let number = all.last_owner.fetch_add(1, Ordering::Relaxed) % u64::from(u32::MAX) + 1;
        let id = client.as_ref().map_or(0, |client| client.lock_owner) | number;
        if let Some(client) = &client {
            lock(&client.activity).lock_owners.push(id);
        }
        Self { all: Arc::clone(all), id, client, held: Mutex::default() }
    }

    /// Returns the owner of the advisory locks of its client's session.
    pub(crate) fn of_session(&self) -> Self {
        Self {
            all: Arc::clone(&self.all),
            id: session_of(self.id),
            client: None,
            held: Mutex::default(),
        }
    }

    /// Takes a lock that another owner of the same client has.
    pub(crate) fn share(&self, held: Lock) {
        self.take(&mut lock(&self.all.graph), held);
    }

    pub(crate) fn holds(&self, wanted: Lock) -> bool {
        lock(&self.held).contains(&wanted)
    }

    /// Returns whether anyone has locked a row of a table.
    pub(crate) fn sees_row_locks(&self, table: TableId) -> bool {
        lock(&self.all.graph).rows.contains_key(&table)
    }

    /// Returns the number of rows of a table that other owners have locked.
    pub(crate) fn rows_of_others(&self, table: TableId) -> usize {
        let graph = lock(&self.all.graph);
        graph
            .rows
            .get(&table)
            .map_or(0, |rows| rows.values().filter(|holder| **holder != self.id).count())
    }

    /// Returns for each row whether no other owner has locked it.
    pub(crate) fn are_free(&self, table: TableId, keys: &[u64]) -> Vec<bool> {
        let graph = lock(&self.all.graph);
        keys.iter().map(|key| graph.is_available(self.id, Lock::Row(table, *key))).collect()
    }

    /// Returns a lock for which a writer of all rows of a table would have to wait, if there is one.
    pub(crate) fn obstacle(&self, table: TableId) -> Option<Lock> {
        let graph = lock(&self.all.graph);
        let writing = Lock::Table(table, LockMode::RowExclusive);
        if !graph.holders(self.id, writing).is_empty() {
            return Some(writing);
        }
        let mut rows = graph.rows.get(&table)?.iter();
        rows.find(|(_, holder)| **holder != self.id).map(|(key, _)| Lock::Row(table, *key))
    }

    /// Returns a row that another owner holds. If all are free and `keeps` is set, it locks them.
    pub(crate) fn claim(&self, table: TableId, keys: &[u64], keeps: bool) -> Option<Lock> {
        let mut graph = lock(&self.all.graph);
        let rows = keys.iter().map(|key| Lock::Row(table, *key));
        let taken = rows.clone().find(|row| !graph.is_available(self.id, *row));
        for row in rows.filter(|_| keeps && taken.is_none()) {
            self.take(&mut graph, row);
        }
        taken
    }

    /// Takes a lock if that needs no wait, and returns whether it has.
    pub(crate) fn try_acquire(&self, wanted: Lock) -> bool {
        let mut graph = lock(&self.all.graph);
        let is_available = graph.is_available(self.id, wanted);
        if is_available {
            self.take(&mut graph, wanted);
        }
        is_available
    }

    /// Takes a lock of the table with this name. It fails after `timeout`, or if it would deadlock.
    pub(crate) async fn acquire(
        &self,
        wanted: Lock,
        table: &str,
        clock: &ClockRef,
        timeout: Option<Duration>,
    ) -> Result<(), Stop> {
        if self.try_acquire(wanted) {
            return Ok(());
        }
        tokio::select! {
            biased;
            locked = self.wait_for(wanted, table) => locked.map_err(|Deadlock| {
                let object = wanted.object(table);
                let message = format!(
                    "deadlock detected: {object} is locked by a transaction that waits for this one"
                );
                with_state(sql_state::DEADLOCK, message)
            }),
            () = clock.sleep(timeout.unwrap_or_default()), if timeout.is_some() => {
                Err(wanted.not_available(table, "'transaction.lock-timeout' has passed"))
            }
        }
    }

    async fn wait_for(&self, wanted: Lock, table: &str) -> Result<(), Deadlock> {
        let _waiting = Waiting(self);
        lock(&self.all.graph).awaited_tables.insert(self.id, table.to_owned());
        self.enqueue(wanted)?;
        loop {
            let changed = self.all.changed.notified();
            if self.try_acquire(wanted) {
                return Ok(());
            }
            changed.await;
        }
    }

    /// Begins a wait. Only this can close a cycle, because an owner that gets a lock waits for nothing.
    fn enqueue(&self, wanted: Lock) -> Result<(), Deadlock> {
        let mut graph = lock(&self.all.graph);
        graph.last_ticket += 1;
        let wait = Wait { wanted, ticket: graph.last_ticket };
        graph.waits.insert(self.id, wait);
        if graph.waits_for(self.id, self.id, false) {
            graph.waits.remove(&self.id);
            return Err(Deadlock);
        }
        // Another owner may now be able to pass in its queue.
        if graph.waits_for(self.id, self.id, true) {
            self.all.changed.notify_waiters();
        }
        Ok(())
    }

    fn take(&self, graph: &mut Graph, granted: Lock) {
        if graph.grant(self.id, granted) {
            lock(&self.held).push(granted);
        }
    }

    /// Returns the number of its locks.
    pub(crate) fn count(&self) -> usize {
        lock(&self.held).len()
    }

    /// Releases all locks but the first `kept`.
    pub(crate) fn release(&self, kept: usize) {
        let released = lock(&self.held).split_off(kept);
        self.revoke(released);
    }

    /// Releases a lock that it has taken after its last savepoint.
    pub(crate) fn release_one(&self, held: Lock) {
        let released = lock(&self.held).extract_if(.., |own| *own == held).collect();
        self.revoke(released);
    }

    fn revoke(&self, released: Vec<Lock>) {
        if released.is_empty() {
            return;
        }
        let mut graph = lock(&self.all.graph);
        for held in released {
            graph.revoke(self.id, held);
        }
        if !graph.waits.is_empty() {
            self.all.changed.notify_waiters();
        }
    }
}

impl Drop for Owner {
    fn drop(&mut self) {
        self.release(0);
        if let Some(client) = &self.client {
            lock(&client.activity).lock_owners.retain(|owner| *owner != self.id);
        }
    }
}

#[cfg(test)]
mod tests {
    use futures::{FutureExt as _, poll};

    use super::*;

    const TABLE: TableId = TableId(0);
    const WRITING: Lock = Lock::Table(TABLE, LockMode::RowExclusive);
    const TRUNCATING: Lock = Lock::Table(TABLE, LockMode::AccessExclusive);

    fn row(key: u64) -> Lock {
        Lock::Row(TABLE, key)
    }

    fn owners<const N: usize>() -> [Owner; N] {
        let all = Arc::default();
        std::array::from_fn(|_| Owner::new(&all, None))
    }

    #[tokio::test]
    async fn the_wait_that_closes_a_cycle_fails_and_the_others_continue() {
        let [first, second, third] = owners();
        for (owner, key) in [(&first, 1), (&second, 2), (&third, 3)] {
            assert_eq!(owner.claim(TABLE, &[key], true), None);
        }
        assert_eq!(first.claim(TABLE, &[9, 2], true), Some(row(2)));
        let (mut one, mut two) =
            (first.wait_for(row(2), "t").boxed(), second.wait_for(row(3), "t").boxed());
        assert!(poll!(&mut one).is_pending() && poll!(&mut two).is_pending());
        assert_eq!(third.wait_for(row(1), "t").await, Err(Deadlock));
        drop(third);
        assert_eq!(two.await, Ok(()));
        second.release(1);
        assert!(poll!(&mut one).is_pending());
        second.release(0);
        assert_eq!((one.await, first.count()), (Ok(()), 2));
        drop(first);
        let graph = lock(&second.all.graph);
        assert!(graph.rows.is_empty() && graph.waits.is_empty());
    }

    #[tokio::test]
    async fn new_writers_queue_behind_a_waiting_truncate() {
        let [writer, truncater, late] = owners();
        assert!(writer.try_acquire(WRITING));
        let mut truncating = truncater.wait_for(TRUNCATING, "t").boxed();
        assert!(poll!(&mut truncating).is_pending());
        let mut writing = late.wait_for(WRITING, "t").boxed();
        assert!(poll!(&mut writing).is_pending() && writer.try_acquire(WRITING));
        let waits = writer.all.waits();
        let shown = |owner: &Owner| (waits[&owner.id].mode, waits[&owner.id].holders.clone());
        assert_eq!(shown(&truncater), ("ACCESS EXCLUSIVE", vec![writer.id]));
        assert_eq!(shown(&late), ("ROW EXCLUSIVE", vec![truncater.id]));
        drop(truncating);
        assert_eq!(writing.await, Ok(()));
    }

    #[tokio::test]
    async fn an_owner_passes_in_a_queue_instead_of_deadlocking() {
        let [writer, truncater, late] = owners();
        assert!(writer.try_acquire(WRITING) && late.try_acquire(row(1)));
        let mut truncating = truncater.wait_for(TRUNCATING, "t").boxed();
        let (mut writing, mut updating) =
            (late.wait_for(WRITING, "t").boxed(), writer.wait_for(row(1), "t").boxed());
        for waiting in [&mut truncating, &mut writing, &mut updating] {
            assert!(poll!(waiting).is_pending());
        }
        assert_eq!(writing.await, Ok(()));
        late.release(0);
        assert_eq!(updating.await, Ok(()));
        writer.release(0);
        assert_eq!(truncating.await, Ok(()));
    }
}
