//! Implicit transactions: the statements that a PostgreSQL client sends before one Sync, or in one message.
//!
//! Such a transaction refuses nothing. Before a statement that cannot be part of it, it commits what it
//! has. That statement then runs by itself, and the transaction continues with the next one.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt as _;
use rainstorm_core::connector::timeline::{ManagedScan, Reads};
use rainstorm_core::graph::SourceSpec;
use rainstorm_filesystem::overlap;
use rainstorm_planner::Audience;
use rainstorm_planner::steps::{JobPlan, Step};
use rainstorm_planner::transaction::{IMPLICIT_VARIABLE, TransactionStep};
use rainstorm_planner::write::{WriteKind, WritePlan};
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_runtime::batch_query::tables_of;
use rainstorm_timeline::{Definition, Timestamp, stored_bytes};

use super::commit::{Ending, commit};
use super::lost;
use super::state::Transaction;
use crate::events::{Events, Stop, send};
use crate::planning::Planned;
use crate::script::Scripts;
use crate::session::floors::Floor;
use crate::session::uncommitted::Deferred;
use crate::sql_state;

/// A table is expected to need this many times its stored size in memory.
const COMPRESSION_RATIO: u64 = 8;

/// A request that has no statement, and controls the implicit transaction that it names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum ImplicitControl {
    /// Begins the transaction, and stays open. If the request is closed, the transaction is rolled back.
    Begin,
    Commit,
    Rollback,
}

impl ImplicitControl {
    const VARIABLE: &str = "control of the implicit transaction";

    fn name(self) -> &'static str {
        match self {
            Self::Begin => "begin",
            Self::Commit => "commit",
            Self::Rollback => "rollback",
        }
    }

    pub(crate) fn add_to(self, request: &mut ExecuteRequest) {
        request.variables.insert(Self::VARIABLE.to_owned(), self.name().to_owned());
    }

    pub(in crate::script) fn of(request: &ExecuteRequest) -> Option<Self> {
        let name = request.variables.get(Self::VARIABLE)?;
        [Self::Begin, Self::Commit, Self::Rollback].into_iter().find(|known| known.name() == name)
    }
}

impl Scripts {
    /// Answers a request that controls an implicit transaction.
    pub(in crate::script) async fn control_implicit(
        &self,
        control: ImplicitControl,
        request: &ExecuteRequest,
        events: &Events,
    ) -> Result<Timestamp, Stop> {
        let id = request.variables.get(IMPLICIT_VARIABLE).ok_or_else(lost)?;
        let outcome = match control {
            ImplicitControl::Begin => {
                let timeline = self.timeline().await?;
                self.sessions.transactions.begin_implicit(
                    id.clone(),
                    timeline,
                    self.sessions.clients.of(request),
                    self.node.clock.now_ms(),
                );
                if send(events, Event::Message("BEGIN".to_owned())).await.is_ok() {
                    events.closed().await;
                }
                Err(Stop::Disconnected)
            }
            ImplicitControl::Commit => {
                let transaction = self.sessions.transactions.implicit(id)?;
                let _turn = transaction.turn.lock().await;
                self.commit_implicit(&transaction, &self.sessions.floors.of(request)).await
            }
            ImplicitControl::Rollback => Ok(()),
        };
        if let Ok(transaction) = self.sessions.transactions.implicit(id) {
            self.sessions.transactions.close(id);
            // An open cursor may keep it in memory, but must not keep its locks.
            let _turn = transaction.turn.lock().await;
            transaction.end();
            self.undo_definitions(&transaction, &request.session).await;
        }
        outcome.map(|()| Timestamp::default())
    }

    /// Commits the changes of an implicit transaction and releases its locks, but leaves it open. The
    /// caller has its turn.
    pub(in crate::script) async fn commit_implicit(
        &self,
        transaction: &Arc<Transaction>,
        floor: &Floor,
    ) -> Result<(), Stop> {
        let committed =
            commit(self, Ending(Arc::clone(transaction)), &Audience::default()).boxed().await?;
        if committed.has_changes {
            floor.raise(transaction.timeline.now());
        }
        // It has no other deferred steps than these and waits, which it skips.
        for step in committed.deferred {
            if let Deferred::Purge(purge) = step {
                self.purges.discard(&purge.directory).boxed().await;
            }
        }
        transaction.rewind(false);
        Ok(())
    }

    /// Returns whether a statement must be planned again to run by itself, given the result of planning it
    /// as part of an implicit transaction.
    pub(in crate::script) async fn must_leave(
        &self,
        transaction: &Transaction,
        planned: &Result<Planned, Stop>,
    ) -> bool {
        let planned = match planned {
            Ok(planned) => planned,
            Err(Stop::Failed(failed)) => {
                return !failed.sql_errors.is_empty()
                    && failed.sql_state != sql_state::QUERY_CANCELED;
            }
            Err(Stop::Cancelled(_) | Stop::Disconnected) => return false,
        };
        let statement = Statement { planned, changed: transaction.changed_tables() };
        for step in &planned.steps {
            if let Step::Transaction(TransactionStep::Truncate(table)) = step
                && !self.can_delete_all(transaction, table, planned).await
            {
                return true;
            }
        }
        !planned.steps.iter().all(|step| statement.fits(step))
    }

    /// Returns whether a DELETE of all rows can take the place of a TRUNCATE.
    async fn can_delete_all(
        &self,
        transaction: &Transaction,
        table: &Arc<Definition>,
        planned: &Planned,
    ) -> bool {
        let (timeline, tables) = (&transaction.timeline, std::slice::from_ref(table));
        let Ok(moment) = timeline.read(tables, Timestamp::default(), Duration::ZERO).await else {
            return false;
        };
        let bytes: u64 = moment.snapshots.values().map(stored_bytes).sum();
        let is_disk_full = match &self.node.records {
            Some(sdfs) => sdfs.has_full_disk().await,
            None => false,
        };
        bytes <= planned.transaction_limits().bytes_max as u64 / COMPRESSION_RATIO
            && !is_disk_full
            && !timeline.is_being_overwritten(table.url())
            && self.check_not_followed(table).boxed().await.is_ok()
    }
}

/// A planned statement, with the tables that its implicit transaction has changed.
struct Statement<'a> {
    planned: &'a Planned,
    changed: Vec<Arc<Definition>>,
}

impl Statement<'_> {
    /// Returns whether a step does in the transaction what it would do after a commit.
    fn fits(&self, step: &Step) -> bool {
        let sees = |scan: &SourceSpec| self.sees_changes(scan, false);
        match step {
            Step::Batch { query, .. } => tables_of(query).iter().all(sees),
            // It could not be repeated if it turned out to be too large.
            Step::Write(write) if write.kind == WriteKind::Overwrite && write.has_job() => false,
            Step::Write(write) => {
                let mut write = WritePlan::clone(write);
                write.queries_mut().into_iter().all(|query| tables_of(query).iter().all(sees))
            }
            Step::Job(job) => self.job_fits(job),
            _ => true,
        }
    }

    fn job_fits(&self, job: &JobPlan) -> bool {
        let stages = &job.graph.stages;
        let mut scans =
            stages.iter().filter_map(|stage| stage.source.as_ref()).flat_map(|source| {
                source.query.as_deref().map_or_else(|| vec![source.clone()], tables_of)
            });
        let mut sinks = stages.iter().filter_map(|stage| Definition::of_sink(stage.sink.as_ref()?));
        job.bounded
            && scans.all(|scan| self.sees_changes(&scan, true))
            && sinks.all(|sink| self.changed.iter().all(|table| table.url() != sink.url()))
    }

    /// Returns whether a scan returns the same rows as after a commit. Materialized views and the files of
    /// a table have only committed rows.
    fn sees_changes(&self, scan: &SourceSpec, is_in_job: bool) -> bool {
        let is_unchanged =
            || !self.changed.iter().any(|table| overlap(&table.options, &scan.options));
        let Ok(Some(managed)) = ManagedScan::of(&scan.options) else { return is_unchanged() };
        let table = self.planned.catalog().exact_table(&managed.relation.name);
        !table.is_some_and(|table| table.is_materialized_view())
            && ((managed.reads == Reads::Rows && !is_in_job) || is_unchanged())
    }
}
