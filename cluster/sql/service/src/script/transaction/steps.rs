//! Runs the statements that control a transaction.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_core::Error;
use rainstorm_planner::transaction::{self, Isolation, TransactionStep};
use rainstorm_proto::client::execute_event::Event;
use rainstorm_relation::{Part, PartWriter};
use rainstorm_timeline::{Access, Write, WriteMark, WrittenRows};

use super::state::{TableChanges, Transaction};
use super::{Current, lost};
use crate::events::{Events, Stop, send, with_state};
use crate::script::write::{commit_failed, flush_versions, offload};
use crate::script::{ScriptRun, Scripts};
use crate::sql_state;

const NOT_UNDONE: &str = "ROLLBACK does not undo CREATE, ALTER or DROP: definitions change at once, even in a transaction";

/// Ends a transaction when it is dropped.
pub(super) struct Ending(pub(super) Arc<Transaction>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl ScriptRun {
    pub(in crate::script) async fn transaction_step(
        &self,
        step: TransactionStep,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        let message = match (step, self.transaction()) {
            (TransactionStep::Begin(open), _) => {
                self.begin_transaction(open).boxed().await.map(|()| "BEGIN")?
            }
            (TransactionStep::Rollback, None) => "ROLLBACK",
            (_, None) => return Err(lost()),
            (TransactionStep::NoteDefinition, Some(transaction)) => {
                lock(&transaction.state).definitions += 1;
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
                let (message, keeps_definitions) = self.change(&transaction, step).await?;
                if keeps_definitions {
                    send(events, Event::Warning(NOT_UNDONE.to_owned())).await?;
                }
                message
            }
        };
        send(events, Event::Message(message.to_owned())).await
    }

    /// Runs BEGIN. The new transaction takes over an implicit one, unless it needs a snapshot.
    async fn begin_transaction(&self, open: transaction::Transaction) -> Result<(), Stop> {
        let (scripts, transactions) = (&self.scripts, &self.scripts.transactions);
        let transaction = if let Some(implicit) = self.transaction() {
            let _turn = implicit.turn.lock().await;
            if open.isolation == Isolation::RepeatableRead {
                scripts.commit_implicit(&implicit, &self.reader().floor).await?;
            }
            transactions.close(&implicit.id);
            implicit.made_explicit(open.id)
        } else {
            let locks = transactions.owner(None, self.client.clone());
            Transaction::new(open.id, scripts.timeline().await?, locks)
        };
        transaction.set_isolation(open.isolation);
        *lock(&self.transaction) = transactions.begin(transaction, Arc::clone(&scripts.node.clock));
        Ok(())
    }

    /// Returns the confirmation, and whether it has rolled back past a change of definitions.
    async fn change(
        &self,
        transaction: &Arc<Transaction>,
        step: TransactionStep,
    ) -> Result<(&'static str, bool), Stop> {
        let close = || {
            *lock(&self.transaction) = Current::None;
            self.scripts.transactions.close(&transaction.id)
        };
        Ok(match step {
            TransactionStep::Begin(_)
            | TransactionStep::NoteDefinition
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
                if commit(&self.scripts, ending).boxed().await? {
                    self.note_write();
                }
                ("COMMIT", false)
            }
        })
    }
}

/// Writes all changes in one record, and returns whether there were any. The rows stay locked until
/// readers see them.
pub(super) async fn commit(scripts: &Scripts, ending: Ending) -> Result<bool, Stop> {
    let transaction = Arc::clone(&ending.0);
    transaction.check_not_aborted().map_err(|_| {
        let message = "the transaction has been rolled back, because a statement failed";
        with_state(sql_state::IN_FAILED_TRANSACTION, message.to_owned())
    })?;
    let timeline = &transaction.timeline;
    let (mut changes, written) = transaction.take_changes();
    for (url, own) in &mut changes {
        // Another session may have added columns.
        if let Ok(latest) = timeline.latest(url) {
            own.table = latest.relation;
        }
    }
    // No other statement has changed the locked rows, so commits need not exclude each other.
    let tables: Vec<_> =
        changes.values().map(|it| (Arc::clone(&it.table), Access::Insert)).collect();
    let updated = changes.values().filter(|own| own.is_update);
    let updated: Vec<_> = updated.map(|own| Arc::clone(&own.table)).collect();
    let (locks, mut writes) = (timeline.lock(&tables).await?, Vec::new());
    for (url, own) in changes.clone() {
        check_foreign_commits(&transaction, &own, &written)?;
        let TableChanges { table, parts, is_update, .. } = own;
        if is_update {
            scripts.check_not_followed(&table).boxed().await?;
        }
        let mut writer = PartWriter::new(&table, &scripts.node.connectors);
        let store = async move {
            for part in parts {
                if let Part::Rows(rows) = part {
                    writer.push(rows).await?;
                }
            }
            Ok(writer.finish().await?)
        };
        let parts = scripts.with_remedy(&updated, offload(store).await).await?;
        writes.push((url, Write { parts, is_update, notes: Vec::new() }));
    }
    let written = written.into_iter().map(|(rows, _)| rows).collect();
    let guard = Arc::new((timeline.recent_writes().committing(written), ending, locks));
    let committed = timeline.write_all(writes, Arc::clone(&guard)).await.map_err(commit_failed);
    scripts.with_remedy(&updated, committed).await?;
    for (url, _) in changes.iter().filter(|(_, own)| own.has_versions) {
        flush_versions(timeline, url).await;
    }
    Ok(!changes.is_empty())
}

/// Fails if a job, which takes no row locks, has written rows that a transaction has changed.
fn check_foreign_commits(
    transaction: &Transaction,
    own: &TableChanges,
    written: &[(WrittenRows, WriteMark)],
) -> Result<(), Stop> {
    if transaction.timeline.latest(own.table.url())?.files.foreign == own.foreign {
        return Ok(());
    }
    let conflicts = |(rows, locked): &(WrittenRows, WriteMark)| {
        rows.are_of(&own.table) && transaction.watch.conflicts(rows, *locked)
    };
    // The keys that it has added to a table with an enforced key are not among the written rows.
    if !own.is_enforced && !written.iter().any(conflicts) {
        return Ok(());
    }
    let message = format!(
        "could not serialize access: a job or a maintenance statement has changed table '{}' during \
         the transaction",
        own.table.name
    );
    Err(with_state(sql_state::SERIALIZATION_FAILURE, message))
}
