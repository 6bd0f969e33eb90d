//! Runs a statement whose WITH clause changes rows.
//!
//! It locks all its tables, and reads them at one timestamp. Its parts then add their changes to a
//! transaction one after the other, so keys are checked against those of the earlier parts. If a row is
//! locked, the statement undoes all parts, waits for the row and starts again.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::{filter_record_batch, not};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_core::graph::BatchQuery;
use rainstorm_planner::write::{WithPart, WritePlan};
use rainstorm_relation::Part;

use super::errors::failed;
use super::keys::KeySet;
use super::queries::{HeldRows, Queries};
use super::writer::{Guards, Outcome, Writer, lock_alone, offload};
use crate::events::{Events, Stop};
use crate::script::ScriptRun;
use crate::script::transaction::statement::Attempt;
use crate::session::locks::Lock;

/// How one run of all parts has ended.
enum Ended {
    Done(Outcome),
    /// This write has met a row that a transaction has locked.
    Blocked(Box<Writer>, Lock),
}

impl ScriptRun {
    /// Runs the statement in the transaction of its session, or else commits it.
    pub(super) async fn write_parts(
        &self,
        plan: WritePlan,
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(Writer, Outcome), Stop> {
        let timeline = self.scripts.timeline().await?;
        let open = self.session.transaction();
        let transaction = open.clone().unwrap_or_else(|| self.begin_own(Arc::clone(&timeline)));
        let (plan, joined) = (Arc::new(plan), Some(Arc::clone(&transaction)));
        let planned = self.scripts.writes.writer(
            plan,
            timeline,
            joined,
            self.session.client.clone(),
            self.session.limits,
        );
        let prepare = async {
            for write in planned.plan.writes() {
                planned.of_part(write).lock_table().await?;
                self.writes.check_not_altered(&write.table)?;
            }
            self.pin_transaction().boxed().await?;
            let attempt = Attempt::begin(&transaction);
            loop {
                match self.run_parts(&planned, events).boxed().await? {
                    (writer, Ended::Done(outcome)) => {
                        attempt.keep();
                        return Ok((writer, outcome));
                    }
                    (_, Ended::Blocked(part, row)) => {
                        attempt.undo();
                        part.wait_for(row).await?;
                        // Statements that each kept the row that they waited for would block each other forever.
                        attempt.undo();
                    }
                }
            }
        };
        let prepared = self.waiting(timeout, events, prepare.boxed()).await?;
        if open.is_none() {
            self.commit_own(transaction).await?;
        }
        Ok(prepared)
    }

    async fn run_parts(&self, planned: &Writer, events: &Events) -> Result<(Writer, Ended), Stop> {
        let mut plan = WritePlan::clone(&planned.plan);
        let _tables =
            Box::pin(lock_alone(&planned.timeline, planned.transaction.as_ref(), &mut plan))
                .await?;
        planned.widen_limits(&mut plan);
        // Its queries must see every change of the locked tables.
        self.session.reader().floor.raise(planned.timeline.now());
        let context = self.prepare_queries(&mut plan.queries_mut(), false, events).boxed().await?;
        let writer = planned.with_queries(plan, context);
        let parts =
            Parts { statement: writer.clone(), held: Vec::new(), retracted: HashMap::new() };
        Ok((writer, offload(parts.run()).await?))
    }
}

/// One run of the parts of a statement.
struct Parts {
    /// Its queries have the rows of the parts that have run.
    statement: Writer,
    /// Keeps those rows counted against the statement's memory.
    held: Vec<HeldRows>,
    /// The rows that those parts have updated or deleted, by the URL of their table.
    retracted: HashMap<String, KeySet>,
}

impl Parts {
    async fn run(mut self) -> Result<Ended, Stop> {
        let plan = Arc::clone(&self.statement.plan);
        for part in &plan.earlier {
            let rows = match part {
                WithPart::Query(query) => self.query(query).await?,
                WithPart::Write(write) => match self.write(write).boxed().await? {
                    Ended::Done(outcome) => outcome.returned,
                    blocked @ Ended::Blocked(..) => return Ok(blocked),
                },
            };
            self.publish(rows, part.rows());
        }
        match (self.write(&plan).boxed().await?, &plan.query) {
            (Ended::Done(outcome), Some(query)) => {
                self.publish(outcome.returned, plan.returning.as_ref());
                let returned = self.query(query).await?;
                let count = returned.rows.iter().map(|rows| rows.num_rows() as u64).sum();
                Ok(Ended::Done(Outcome { count, replaced: outcome.replaced, returned }))
            }
            (ended, _) => Ok(ended),
        }
    }

    /// Lets later parts scan the rows of the part that has just run. `query` has returned them.
    fn publish(&mut self, held: HeldRows, query: Option<&Arc<BatchQuery>>) {
        if let Some(query) = query {
            let mut rows = held.rows.clone();
            if rows.is_empty() {
                rows.push(RecordBatch::new_empty(Arc::clone(query.plan.schema().inner())));
            }
            let mut queries = Queries::clone(&self.statement.queries);
            queries.parts.push((WithPart::url(self.held.len()), rows));
            self.statement.queries = Arc::new(queries);
        }
        self.held.push(held);
    }

    async fn query(&self, query: &BatchQuery) -> Result<HeldRows> {
        let queries = &self.statement.queries;
        let mut result = Box::pin(queries.run(query, &[])).await?;
        let mut held = HeldRows::default();
        while let Some(rows) = result.try_next().await? {
            held.push(rows, &queries.memory)?;
        }
        Ok(held)
    }

    async fn write(&mut self, plan: &WritePlan) -> Result<Ended, Stop> {
        let writer = self.statement.of_part(plan);
        let earlier = self.retracted.get(plan.table.url()).filter(|_| plan.kind.reads_table());
        let rows = match plan.change.as_ref().zip(earlier) {
            // As in PostgreSQL, a statement changes each row only once.
            Some((change, earlier)) => {
                let found = writer.find(change).await?;
                let unchanged = found.map(|rows| without(earlier, &plan.table, &rows?));
                writer.collect_changed(change, unchanged.boxed()).await?
            }
            None => writer.clone().collect_from_query().await?,
        };
        let merged = match writer.claim_and_merge(&rows).await? {
            Ok(merged) => merged,
            Err(row) => return Ok(Ended::Blocked(Box::new(writer), row)),
        };
        let mut prepared =
            writer.clone().prepare(merged.unwrap_or(rows), Guards::default()).await?;
        let statement = &self.statement.plan;
        if statement.writes().filter(|other| other.table.url() == plan.table.url()).count() > 1 {
            self.note_retractions(&plan.table, &prepared.write.parts).await?;
        }
        let outcome = std::mem::take(&mut prepared.outcome);
        writer.commit(prepared).await?;
        Ok(Ended::Done(outcome))
    }

    async fn note_retractions(&mut self, table: &Definition, parts: &[Part]) -> Result<()> {
        let queries = &self.statement.queries;
        let empty = KeySet::new(&queries.memory)?;
        let retracted = self.retracted.entry(table.url().to_owned()).or_insert(empty);
        for part in parts.iter().filter(|part| part.has_retractions()) {
            let mut batches = part.read(&table.schema, &queries.context);
            while let Some(batch) = batches.try_next().await? {
                let Some(weights) = batch.weights() else { continue };
                let is_retraction = BooleanArray::from_unary(weights, |weight| weight < 0);
                let rows = filter_record_batch(batch.rows(), &is_retraction).map_err(failed)?;
                retracted.insert(&identity_of(table, &rows)?)?;
            }
        }
        Ok(())
    }
}

impl Writer {
    /// Returns the writer of one part of its statement.
    fn of_part(&self, part: &WritePlan) -> Self {
        let mut writer = self.clone();
        writer.plan = Arc::new(part.clone());
        writer
    }
}

/// Returns the columns that identify rows which begin with the columns of a table. Equal rows of a table
/// without a key always change together.
fn identity_of(table: &Definition, rows: &RecordBatch) -> Result<RecordBatch> {
    let all: Vec<_> = (0..table.schema.fields().len()).collect();
    rows.project(if table.key.is_empty() { &all } else { &table.key }).map_err(failed)
}

fn without(retracted: &KeySet, table: &Definition, rows: &RecordBatch) -> Result<RecordBatch> {
    let is_retracted = retracted.contains(&identity_of(table, rows)?)?;
    not(&is_retracted).and_then(|is_kept| filter_record_batch(rows, &is_kept)).map_err(failed)
}
