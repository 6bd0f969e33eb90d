//! Runs the statements that control a transaction.

use std::sync::Arc;

use futures::FutureExt as _;
use rainstorm_base::sync::lock;
use rainstorm_engine::connector::filesystem::managed::{Part, PartWriter};
use rainstorm_planner::transaction::TransactionStep;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_timeline::{Access, Write};

use super::state::{Changes, TableChanges, Transaction};
use super::{Current, lost};
use crate::events::{Events, Stop, send, with_state};
use crate::script::write::{commit_failed, flush_versions, offload};
use crate::script::{ScriptRun, Scripts};
use crate::sql_state;

const NOT_UNDONE: &str = "ROLLBACK does not undo CREATE, ALTER or DROP: definitions change at once, even in a transaction";

/// Ends a transaction when it is dropped.
struct Ending(Arc<Transaction>);

impl Drop for Ending {
    fn drop(&mut self) {
        self.0.end();
    }
}

impl ScriptRun {
    pub(in crate::script) async fn transaction_step(
        &self,
        step: TransactionStep,
        events: &Events,
    ) -> Result<(), Stop> {
        let message = match (step, self.transaction()) {
            (TransactionStep::Begin(open), _) => {
                let (timeline, clock) =
                    (self.scripts.timeline("BEGIN").await?, &self.scripts.node.clock);
                let current = self.scripts.transactions.begin(open.id, timeline, Arc::clone(clock));
                current.get().inspect(|transaction| transaction.set_isolation(open.isolation));
                *lock(&self.transaction) = current;
                "BEGIN"
            }
            (TransactionStep::Rollback, None) => "ROLLBACK",
            (_, None) => return Err(lost()),
            (TransactionStep::NoteDefinition, Some(transaction)) => {
                lock(&transaction.state).definitions += 1;
                return Ok(());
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
            TransactionStep::Begin(_) | TransactionStep::NoteDefinition => ("BEGIN", false),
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
                transaction.check_not_aborted().map_err(|_| {
                    let message =
                        "the transaction has been rolled back, because a statement failed";
                    with_state(sql_state::IN_FAILED_TRANSACTION, message.to_owned())
                })?;
                let changes = std::mem::take(&mut lock(&transaction.state).changes);
                if !changes.is_empty() {
                    commit(&self.scripts, changes, ending).boxed().await?;
                    self.note_write();
                }
                ("COMMIT", false)
            }
        })
    }
}

/// Writes all changes in one record. The rows stay locked until readers see that.
async fn commit(scripts: &Scripts, mut changes: Changes, ending: Ending) -> Result<(), Stop> {
    let timeline = Arc::clone(&ending.0.timeline);
    for (url, own) in &mut changes {
        // Another session may have added columns.
        if let Ok(latest) = timeline.latest(url) {
            own.table = latest.relation;
        }
    }
    // No other statement has changed the locked rows, so commits need not exclude each other.
    let tables: Vec<_> =
        changes.values().map(|it| (Arc::clone(&it.table), Access::Insert)).collect();
    let (locks, mut writes) = (timeline.lock(&tables).await?, Vec::new());
    for (url, TableChanges { table, parts, is_update, foreign, .. }) in changes.clone() {
        let depends_on_rows = is_update || !table.key.is_empty();
        if depends_on_rows && timeline.latest(&url)?.files.foreign != foreign {
            let message = format!(
                "could not serialize access: a job or a maintenance statement has changed table '{}' \
                 during the transaction",
                table.name
            );
            return Err(with_state(sql_state::SERIALIZATION_FAILURE, message));
        }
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
        writes.push((url, Write { parts: offload(store).await?, is_update, notes: Vec::new() }));
    }
    let guard = Arc::new((ending, locks));
    timeline.write_all(writes, Arc::clone(&guard)).await.map_err(commit_failed)?;
    for (url, _) in changes.iter().filter(|(_, own)| own.has_versions) {
        flush_versions(&timeline, url).await;
    }
    Ok(())
}
