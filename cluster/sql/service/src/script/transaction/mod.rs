//! Transactions. Their changes stay in the leader's memory until one record of the timeline commits
//! them all. `docs/internals/transactions.md` has the design.
//!
//! - `steps`: BEGIN, COMMIT, ROLLBACK and savepoints
//! - `commit`: writes the rows and the definitions
//! - `definitions`, `alterations`: DDL, and the writers that wait for it
//! - `implicit`: the transactions of the messages and batches of PostgreSQL clients
//! - `table_locks`: LOCK TABLE, and the locks of TRUNCATE, DROP and jobs
//! - `statement`: makes a statement with several writes atomic
//! - `reading`: what the statements of a transaction see
//! - `migration`: statements that change a definition together with rows
//! - `time`: the value of `now()`
//! - `state`: one transaction

pub(in crate::script) mod alterations;
mod commit;
pub(in crate::script) mod definitions;
pub(crate) mod implicit;

pub(in crate::script) mod migration;
mod reading;
pub(in crate::script) mod state;
pub(in crate::script) mod statement;
mod steps;
mod table_locks;
mod time;

use std::collections::{HashMap, HashSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_core::time::TimestampMs;
use rainstorm_planner::steps::Step;
use rainstorm_planner::transaction::TransactionStep;
use rainstorm_timeline::Timeline;

use self::state::Transaction;
use crate::events::{Stop, with_state};
use crate::planning::Planned;
use crate::session::clients::Client;
use crate::session::locks::{LockWait, Locks, Owner, OwnerId};
use crate::sql_state;

/// The open transactions of a leader.
#[derive(Debug, Default)]
pub(crate) struct Transactions {
    open: Arc<Mutex<HashMap<String, Arc<Transaction>>>>,
    locks: Arc<Locks>,
    pub(in crate::script) alterations: Arc<alterations::Alterations>,
}

/// The transaction in which a script is.
#[derive(Debug, Clone, Default)]
pub(in crate::script) enum Current {
    #[default]
    None,
    /// Its session is in a transaction that the leader does not have.
    Lost,
    Open(Arc<Running>),
}

/// Keeps a transaction from being idle.
#[derive(Debug)]
pub(in crate::script) struct Running(Arc<Transaction>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.activity.send_modify(|activity| activity.running -= 1);
    }
}

impl Current {
    fn enter(transaction: &Arc<Transaction>) -> Self {
        transaction.activity.send_modify(|activity| activity.running += 1);
        Self::Open(Arc::new(Running(Arc::clone(transaction))))
    }

    pub(in crate::script) fn get(&self) -> Option<Arc<Transaction>> {
        if let Self::Open(running) = self { Some(Arc::clone(&running.0)) } else { None }
    }

    /// Returns the transaction if it is implicit.
    pub(in crate::script) fn implicit(&self) -> Option<Arc<Transaction>> {
        self.get().filter(|transaction| transaction.is_implicit)
    }

    /// Refuses the steps of a script if the transaction cannot continue, unless they start by ending it.
    pub(in crate::script) fn admit(&self, planned: &Planned) -> Result<(), Stop> {
        use TransactionStep::{Commit, Rollback, RollbackTo};
        match (self, planned.steps.first()) {
            (Self::None, _) | (_, Some(Step::Transaction(Commit | Rollback))) => Ok(()),
            (Self::Lost, _) => Err(lost()),
            (Self::Open(_), Some(Step::Transaction(RollbackTo(_)))) => Ok(()),
            (Self::Open(running), _) => {
                running.0.check_not_aborted()?;
                planned
                    .conflict
                    .as_ref()
                    .map_or(Ok(()), |conflict| Err(definitions::conflict_error(conflict)))
            }
        }
    }

    /// Sets how long the transaction may be idle after the script.
    pub(in crate::script) fn set_idle_timeout(&self, timeout: Option<Duration>) {
        if let Self::Open(running) = self {
            running.0.activity.send_modify(|activity| activity.idle_timeout = timeout);
        }
    }

    /// Aborts the transaction after an error. The client of an implicit one decides that itself, because
    /// it does not get the error of a query whose rows it leaves unread.
    pub(in crate::script) fn fail(&self) {
        if let Self::Open(running) = self
            && !running.0.is_implicit
        {
            running.0.rewind(true);
        }
    }
}

impl Transactions {
    /// Opens a transaction, which is rolled back if it is idle for too long.
    fn begin(&self, transaction: Transaction, clock: ClockRef) -> Current {
        let (id, mut changes) = (transaction.id.clone(), transaction.activity.subscribe());
        let transaction = Arc::new(transaction);
        let (current, open) = (Current::enter(&transaction), Arc::downgrade(&self.open));
        lock(&self.open).insert(id.clone(), transaction);
        rainstorm_base::spawn(async move {
            loop {
                let activity = *changes.borrow_and_update();
                let timeout = activity.idle_timeout.filter(|_| activity.running == 0);
                tokio::select! {
                    biased;
                    changed = changes.changed() => changed.ok()?,
                    () = clock.sleep(timeout.unwrap_or_default()), if timeout.is_some() => break,
                }
            }
            tracing::warn!("a transaction is rolled back, because it has been idle for too long");
            lock(&*open.upgrade()?).remove(&id).map(drop)
        });
        current
    }

    /// Returns the transaction with the id that a session has, if it has one.
    pub(in crate::script) fn enter(&self, id: Option<String>) -> Current {
        let Some(id) = id else { return Current::None };
        lock(&self.open).get(&id).map_or(Current::Lost, Current::enter)
    }

    pub(in crate::script) fn implicit(&self, id: &str) -> Result<Arc<Transaction>, Stop> {
        let open = lock(&self.open).get(id).cloned();
        open.filter(|transaction| transaction.is_implicit).ok_or_else(lost)
    }

    fn begin_implicit(
        &self,
        id: String,
        timeline: Arc<Timeline>,
        client: Option<Arc<Client>>,
        now: TimestampMs,
    ) {
        let mut transaction = Transaction::new(id.clone(), timeline, self.owner(None, client), now);
        transaction.is_implicit = true;
        lock(&self.open).insert(id, Arc::new(transaction));
    }

    /// Returns the owner of a statement's locks: that of its transaction, or else a new one.
    pub(in crate::script) fn owner(
        &self,
        transaction: Option<&Arc<Transaction>>,
        client: Option<Arc<Client>>,
    ) -> Arc<Owner> {
        let own = || Arc::new(Owner::new(&self.locks, client));
        transaction.map_or_else(own, |transaction| Arc::clone(&transaction.locks))
    }

    /// Rolls a transaction back as soon as its running scripts have ended. Returns whether it was open.
    pub(crate) fn close(&self, id: &str) -> bool {
        lock(&self.open).remove(id).is_some()
    }

    /// Rolls back the transactions of a client, and releases their locks.
    pub(in crate::script) async fn roll_back_all(&self, client: &Arc<Client>) {
        let is_own = |_: &String, transaction: &mut Arc<Transaction>| {
            transaction.locks.client.as_ref().is_some_and(|owner| Arc::ptr_eq(owner, client))
        };
        let own: Vec<_> = lock(&self.open).extract_if(is_own).collect();
        for (_, transaction) in own {
            let _turn = transaction.turn.lock().await;
            transaction.end();
        }
        client.unlock(None);
    }

    /// Returns whether a rollback could bring back a temporary table that uses a directory.
    pub(in crate::script) fn may_restore(&self, directory: &str) -> bool {
        let open: Vec<_> = lock(&self.open).values().cloned().collect();
        open.iter().any(|transaction| {
            let state = lock(&transaction.state);
            let mut earlier = state.temporaries.iter().chain(&state.undone.temporary);
            earlier.any(|objects| objects.user_of(directory).is_some())
        })
    }

    /// Returns the owners of the locks of the open transactions.
    pub(in crate::script) fn open_owners(&self) -> HashSet<OwnerId> {
        lock(&self.open).values().map(|transaction| transaction.locks.id).collect()
    }

    pub(in crate::script) fn lock_waits(&self) -> HashMap<OwnerId, LockWait> {
        self.locks.waits()
    }
}

/// Returns whether a step ends a transaction.
pub(super) fn is_end(step: &Step) -> bool {
    matches!(step, Step::Transaction(TransactionStep::Commit | TransactionStep::Rollback))
}

fn lost() -> Stop {
    let message = "the transaction has been rolled back, because it exceeded \
                   'transaction.idle-timeout' or the leader has changed; run it again";
    with_state(sql_state::SERIALIZATION_FAILURE, message.to_owned())
}
