//! Runs the statements that control a transaction.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_planner::transaction::{self, Isolation, TransactionStep};
use rainstorm_proto::client::execute_event::Event;

use super::commit::Ending;
use super::state::Transaction;
use super::{Current, lost};
use crate::events::{Events, Stop, send};
use crate::script::ScriptRun;

const NOT_UNDONE: &str = "ROLLBACK does not undo changes of users, secrets, jobs, files, other systems or the state of a running view";

impl ScriptRun {
    pub(in crate::script) async fn transaction_step(
        &self,
        step: TransactionStep,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let message = match (step, self.session.transaction()) {
            (TransactionStep::Begin(open), _) => {
                self.begin_transaction(open).boxed().await.map(|()| "BEGIN")?
            }
            (TransactionStep::Rollback, None) => "ROLLBACK",
            (TransactionStep::CopySequence(files), _) => {
                return self.scripts.writes.sequences.copy(&files).boxed().await;
            }
            (_, None) => return Err(lost()),
            (TransactionStep::NoteDefinition, Some(transaction)) => {
                lock(&transaction.state).permanent += 1;
                return Ok(());
            }
            (TransactionStep::Lock(tables), Some(transaction)) => {
                let _turn = transaction.turn.lock().await;
                self.waiting(timeout, events, self.lock_tables(&transaction, &tables).boxed())
                    .await?;
                "LOCK TABLE"
            }
            (TransactionStep::Truncate(table), Some(transaction)) => {
                let _turn = transaction.turn.lock().await;
                let locking = self.lock_for_truncate(&transaction, table).boxed();
                return self.waiting(timeout, events, locking).await;
            }
            (step, Some(transaction)) => {
                let _turn = transaction.turn.lock().await;
                let changed = self.change(&transaction, step, timeout, events).boxed().await;
                self.scripts.undo_definitions(&transaction, &self.session.name).boxed().await;
                let (message, keeps_effects) = changed?;
                if keeps_effects {
                    send(events, Event::Warning(NOT_UNDONE.to_owned())).await?;
                }
                message
            }
        };
        send(events, Event::Message(message.to_owned())).await
    }

    /// Runs BEGIN. The new transaction takes over an implicit one, unless it needs a snapshot.
    async fn begin_transaction(&self, open: transaction::Transaction) -> Result<(), Stop> {
        let (scripts, transactions) = (&self.scripts, &self.scripts.sessions.transactions);
        let transaction = if let Some(implicit) = self.session.transaction() {
            let _turn = implicit.turn.lock().await;
            if open.isolation == Isolation::RepeatableRead {
                scripts.commit_implicit(&implicit, &self.session.reader().floor).await?;
            }
            transactions.close(&implicit.id);
            let explicit = implicit.made_explicit(open.id);
            scripts.planner.uncommitted.register(&explicit.id, &explicit.definitions);
            explicit
        } else {
            let locks = transactions.owner(None, self.session.client.clone());
            Transaction::new(open.id, scripts.timeline().await?, locks, scripts.node.clock.now_ms())
        };
        transaction.set_isolation(open.isolation);
        *lock(&self.session.transaction) =
            transactions.begin(transaction, Arc::clone(&scripts.node.clock));
        Ok(())
    }

    /// Returns the confirmation, and whether it has rolled back past a permanent effect.
    async fn change(
        &self,
        transaction: &Arc<Transaction>,
        step: TransactionStep,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(&'static str, bool), Stop> {
        let close = || {
            *lock(&self.session.transaction) = Current::None;
            self.scripts.sessions.transactions.close(&transaction.id)
        };
        Ok(match step {
            TransactionStep::Begin(_)
            | TransactionStep::NoteDefinition
            | TransactionStep::Required
            | TransactionStep::CopySequence(_)
            | TransactionStep::Lock(_)
            | TransactionStep::Truncate(_) => {
                return Err(Error::Internal(format!("{step:?} has not been dispatched")).into());
            }
            TransactionStep::SetIsolation(isolation) => {
                transaction.set_isolation(isolation);
                ("SET", false)
            }
            TransactionStep::Savepoint(name) => {
                transaction.set_savepoint(name);
                ("SAVEPOINT", false)
            }
            TransactionStep::Release(name) => {
                transaction.release_savepoint(&name, false).map(|()| ("RELEASE", false))?
            }
            TransactionStep::RollbackTo(name) => {
                transaction.release_savepoint(&name, true)?;
                ("ROLLBACK", transaction.rewind(false))
            }
            TransactionStep::Rollback => {
                close();
                ("ROLLBACK", transaction.end())
            }
            TransactionStep::Commit => {
                let ending = Ending(Arc::clone(transaction));
                close().then_some(()).ok_or_else(lost)?;
                self.commit_and_finish(ending, timeout, events).boxed().await?;
                ("COMMIT", false)
            }
        })
    }
}
