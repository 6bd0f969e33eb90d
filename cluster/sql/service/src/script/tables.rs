//! Runs the steps that maintain a table, and undoes a CREATE TABLE AS that has failed.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use rainstorm_base::ids::unique_id;
use rainstorm_core::Error;
use rainstorm_core::connector::maintenance::{Maintenance, Outcome};
use rainstorm_core::graph::SinkSpec;
use rainstorm_master::driver::attempts::LastAttempt;
use rainstorm_planner::steps::{CreatedTable, RUN_ID, Step};
use rainstorm_planner::transaction::LockMode;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_proto::client::execute_event::Event;

use super::ScriptRun;
use crate::events::{Events, Stop, send, show};

/// The column of SHOW PARTITIONS.
pub(super) const PARTITION_COLUMN: &str = "partition name";
/// How many hexadecimal digits the id of a run has.
const RUN_ID_DIGITS: usize = 12;

/// Gives a request its [`RUN_ID`], unless it is a stored submission that has one.
pub(super) fn identify_run(request: &mut ExecuteRequest) {
    let continues = request.restore.is_some() || !request.from.is_empty();
    request.variables.entry(RUN_ID.to_owned()).or_insert_with(|| {
        let mut id = unique_id().simple().to_string();
        id.truncate(if continues { 0 } else { RUN_ID_DIGITS });
        id
    });
}

/// Returns the tables that the CREATE TABLE AS statements of a script define.
pub(super) fn created_by(steps: &[Step]) -> Vec<CreatedTable> {
    let created = |step: &Step| if let Step::Created(it) = step { Some(it.clone()) } else { None };
    steps.iter().filter_map(created).collect()
}

/// Returns the warning about a statement that a restored script skips.
pub(super) fn not_repeated(statement: &str) -> Event {
    Event::Warning(format!("{statement} is not repeated: a later job of the script is restored"))
}

impl ScriptRun {
    /// Returns whether the run that this one continues got past a step that follows `jobs` jobs.
    /// Repeating such a step could destroy what the later jobs have written.
    pub(super) async fn has_passed(&self, jobs: usize) -> Result<bool, Stop> {
        for &later in self.durable_steps.iter().filter(|later| **later > jobs) {
            if self.restored.contains_key(&later) {
                return Ok(true);
            }
            // The job may be running without a checkpoint.
            if let Some(submission) = self.submission.as_ref().filter(|_| self.is_resumed) {
                let (node, store) = (&self.scripts.node, self.checkpoints(later));
                if LastAttempt::read(node, &store, submission).await?.is_some() {
                    return Ok(true);
                }
            }
        }
        let last = self.durable_steps.last().copied().unwrap_or(self.job_ids.len());
        Ok(self.from.is_some() && jobs < last)
    }

    /// Runs a statement on the stored data of a table, after `jobs` jobs of the script. It is listed
    /// as a job if it takes long.
    pub(super) async fn maintain(
        &self,
        jobs: usize,
        table: &SinkSpec,
        operation: Maintenance,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        if !matches!(operation, Maintenance::ShowPartitions(_)) && self.has_passed(jobs).await? {
            let statement = format!("the maintenance of table {}", table.table);
            return send(events, not_repeated(&statement)).await;
        }
        let statements = &self.scripts.statements;
        let _permit = statements.queries.admit(self.session.user.as_ref())?;
        let frees_space =
            matches!(operation, Maintenance::Truncate | Maintenance::DropPartitions { .. });
        let emptied = Vec::from_iter(frees_space.then_some(table));
        let locking = Box::pin(self.lock_sinks(emptied, LockMode::AccessExclusive));
        let _locks = self.waiting(timeout, events, locking).await?;
        // A repair may accept a loss, and clients show messages only at the prompt.
        let report = if operation == Maintenance::Repair { Event::Warning } else { Event::Message };
        let work = Box::pin(async {
            if frees_space {
                self.scripts.remove_rows(table, operation, events).await
            } else {
                Ok(self.scripts.maintain_table(table, operation).await?)
            }
        });
        let rows_out = AtomicU64::new(0);
        let listing = self.listing(&rows_out);
        let work = statements.with_timeout(timeout, work);
        let outcome = statements.supervise(listing, events, work).await?;
        self.session.note_write();
        match outcome {
            Outcome::Done(message) => send(events, report(message)).await,
            Outcome::Partitions(names) => {
                let names: ArrayRef = Arc::new(StringViewArray::from_iter_values(names));
                let rows = RecordBatch::try_from_iter([(PARTITION_COLUMN, names)])
                    .map_err(|error| Error::compute("list partitions", error))?;
                show(events, rows.schema(), vec![rows]).await
            }
        }
    }

    /// Returns `result`. If that is an error, it first removes the tables whose CREATE TABLE AS has
    /// not succeeded from the session and the catalog.
    pub(super) async fn undoing_on_error(&self, result: Result<(), Stop>) -> Result<(), Stop> {
        if result.is_ok() || self.session.name.is_empty() {
            return result;
        }
        for created in self.created[self.confirmed_tables.load(Ordering::Relaxed)..].iter().rev() {
            if let Err(error) = self.undo(created).await {
                let table = &created.table.name;
                tracing::warn!(table, %error, "cannot remove the table of a failed statement");
            }
        }
        result
    }

    pub(super) async fn undo(&self, created: &CreatedTable) -> Result<(), Error> {
        let planner = &self.scripts.planner;
        if created.table.temporary {
            if let Some(state) = planner.sessions.get(&self.session.name) {
                let mut state = Arc::unwrap_or_clone(state);
                created.undo(&mut state.temporary);
                planner.sessions.put(&self.session.name, state);
            }
            return Ok(());
        }
        loop {
            let base = planner.catalog.snapshot().await?;
            let mut catalog = base.catalog.clone();
            if !created.undo(&mut catalog) || planner.catalog.commit(&base, &catalog).await? {
                return Ok(());
            }
        }
    }
}
