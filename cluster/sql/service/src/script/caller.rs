//! The session on whose behalf a script runs.

use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;
use rainstorm_planner::Accounts;
use rainstorm_planner::transaction::TransactionLimits;
use rainstorm_planner::users::User;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Opener;

use super::Scripts;
use super::reading::Reader;
use super::sessions::Sessions;
use super::transaction::Current;
use super::transaction::state::Transaction;
use crate::events::Stop;
use crate::planning::Planned;
use crate::quoting::Quoting;
use crate::session::clients::Client;
use crate::session::floors::Floor;
use crate::session::locks::Owner;

/// A session during one run of a script.
pub(super) struct Caller {
    sessions: Arc<Sessions>,
    timeline: Arc<Opener>,
    /// Its name, or empty for a standalone script.
    pub(super) name: String,
    pub(super) user: Option<User>,
    /// The client that waits for the script.
    pub(super) client: Option<Arc<Client>>,
    pub(super) accounts: Accounts,
    pub(super) quoting: Quoting,
    pub(super) reader: Mutex<Reader>,
    pub(super) transaction: Mutex<Current>,
    pub(super) limits: TransactionLimits,
    /// The timestamp of the script's last write.
    pub(super) written: Floor,
    /// Whether the leader itself runs the script, to repair the replaced table of a sink.
    pub(super) is_healing: bool,
}

impl Caller {
    pub(super) fn new(
        scripts: &Scripts,
        request: &ExecuteRequest,
        planned: &Planned,
        transaction: Current,
    ) -> Self {
        let sessions = Arc::clone(&scripts.sessions);
        let (floor, quoting) = (sessions.floors.of(request), Reader::quoting_for(planned));
        Self {
            client: sessions.clients.of(request),
            sessions,
            timeline: Arc::clone(scripts.runner.timeline()),
            name: request.session.clone(),
            user: planned.user.clone(),
            accounts: planned.accounts.clone(),
            quoting: Quoting::allowed_if(planned.needs.hidden_reads() == 0),
            reader: Reader { floor, settings: planned.reads, quoting }.into(),
            transaction: transaction.into(),
            limits: planned.transaction_limits(),
            written: Floor::default(),
            is_healing: request.variables.contains_key(super::verify::healing::HEALING_VARIABLE),
        }
    }

    /// Returns the session as it reads now.
    pub(super) fn reader(&self) -> Reader {
        lock(&self.reader).clone()
    }

    /// Makes its later reads see what it has just written, and notes the timestamp for its client.
    pub(super) fn note_write(&self) {
        if let Some(timeline) = self.timeline.if_open() {
            self.written.raise(timeline.now());
            self.reader().floor.raise(self.written.get());
        }
    }

    pub(super) fn transaction(&self) -> Option<Arc<Transaction>> {
        lock(&self.transaction).get()
    }

    /// Returns the owner of a statement's locks.
    pub(super) fn lock_owner(&self) -> Arc<Owner> {
        self.sessions.transactions.owner(self.transaction().as_ref(), self.client.clone())
    }

    /// Leaves the transaction in which the script has stopped. It is closed if `has_ended` holds for its id.
    pub(super) fn leave_transaction<T>(
        &self,
        outcome: &Result<T, Stop>,
        has_ended: impl FnOnce(&String) -> bool,
    ) {
        let current = std::mem::take(&mut *lock(&self.transaction));
        let Some(transaction) = current.get() else { return };
        current.set_idle_timeout(self.limits.idle_timeout);
        // A client also disconnects from a query by closing its cursor.
        if matches!(outcome, Err(Stop::Failed(_) | Stop::Cancelled(_))) {
            current.fail();
        }
        if has_ended(&transaction.id) {
            self.sessions.transactions.close(&transaction.id);
        }
    }
}
