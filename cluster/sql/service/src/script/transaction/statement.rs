//! Makes a statement with several writes atomic, inside and outside the transaction of its session.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_planner::Audience;
use rainstorm_timeline::Timeline;

use super::commit::{Ending, commit};
use super::state::Transaction;
use crate::events::Stop;
use crate::script::ScriptRun;

/// No statement can name this savepoint, because it exists only while its own statement has the turn.
const SAVEPOINT: &str = "start of the statement";

/// The changes and locks that a statement adds to a transaction. Dropping it undoes them, unless they have
/// been kept.
pub(in crate::script) struct Attempt<'a> {
    transaction: &'a Transaction,
    is_kept: bool,
}

impl<'a> Attempt<'a> {
    /// Begins an attempt. The caller has the transaction's turn.
    pub(in crate::script) fn begin(transaction: &'a Transaction) -> Self {
        transaction.set_savepoint(SAVEPOINT.to_owned());
        Self { transaction, is_kept: false }
    }

    /// Undoes everything since its beginning.
    pub(in crate::script) fn undo(&self) {
        self.transaction.rewind(self.transaction.check_not_aborted().is_err());
    }

    pub(in crate::script) fn keep(mut self) {
        self.is_kept = true;
    }
}

impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.is_kept {
            self.undo();
        }
        // A transaction that has ended has no savepoints.
        drop(self.transaction.release_savepoint(SAVEPOINT, false));
    }
}

impl ScriptRun {
    /// Returns a transaction that only one statement knows. Dropping it rolls it back.
    pub(in crate::script) fn begin_own(&self, timeline: Arc<Timeline>) -> Arc<Transaction> {
        let locks = self.scripts.sessions.transactions.owner(None, self.session.client.clone());
        Arc::new(Transaction::new(String::new(), timeline, locks, self.scripts.node.clock.now_ms()))
    }

    /// Commits a transaction from [`begin_own`](Self::begin_own).
    pub(in crate::script) async fn commit_own(&self, own: Arc<Transaction>) -> Result<(), Stop> {
        if commit(&self.scripts, Ending(own), &Audience::default()).boxed().await?.has_changes {
            self.session.note_write();
        }
        Ok(())
    }
}
