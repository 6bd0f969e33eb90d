//! Collects the rows that a statement removes from its table and adds to it, in bounded memory.

use std::sync::Arc;

use arrow::array::{Array as _, ArrayRef, AsArray as _, Int8Array, RecordBatch};
use arrow::datatypes::{FieldRef, Schema};
use rainstorm_core::batch::Batch;
use rainstorm_core::batch::columns::cast_to_field;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::{Error, Result};
use rainstorm_planner::write::{ChangeQuery, WritePlan};
use rainstorm_relation::{Part, PartWriter};
use rainstorm_timeline::WrittenRows;

use super::errors::{failed, failed_check, null_value};
use super::queries::{HeldRows, Queries};
use crate::events::Stop;

/// The changes of a statement so far.
pub(super) struct Changes<'a> {
    plan: &'a WritePlan,
    queries: &'a Queries,
    removed: PartWriter,
    added: PartWriter,
    written: WrittenRows,
    bytes: usize,
    count: u64,
    affected: HeldRows,
}

/// The changes of a statement, before its keys are checked.
#[derive(Debug)]
pub(super) struct Collected {
    /// Retractions of rows of the table.
    pub(super) removed: Vec<Part>,
    pub(super) added: Vec<Part>,
    /// The rows that it removes, and those that it may replace because the key is not enforced.
    pub(super) written: WrittenRows,
    /// The size of the removed and added rows in memory.
    pub(super) bytes: usize,
    /// The number of affected rows.
    pub(super) count: u64,
    /// The affected rows with their carried values, if the statement has RETURNING.
    pub(super) affected: HeldRows,
}

impl<'a> Changes<'a> {
    pub(super) fn new(plan: &'a WritePlan, queries: &'a Queries) -> Self {
        let writer = || PartWriter::new(&plan.table, &queries.context);
        let (removed, added) = (writer(), writer());
        let written = WrittenRows::none(&plan.table);
        Self {
            plan,
            queries,
            removed,
            added,
            written,
            bytes: 0,
            count: 0,
            affected: HeldRows::default(),
        }
    }

    /// Retracts rows of the table.
    pub(super) async fn remove(&mut self, rows: RecordBatch) -> Result<()> {
        self.written.add(&self.plan.table, &rows);
        self.bytes += row_bytes(&rows);
        let weights = Int8Array::from_value(-1, rows.num_rows());
        self.removed.push(Batch::changes(rows, weights)?).await
    }

    pub(super) async fn add(&mut self, rows: RecordBatch) -> Result<()> {
        if !self.plan.table.key.is_empty() && !self.plan.is_enforced {
            self.written.add(&self.plan.table, &rows);
        }
        self.bytes += row_bytes(&rows);
        self.added.push(Batch::insert(rows)).await
    }

    /// Counts rows as affected, and keeps them for RETURNING. `carried` has their values from other
    /// tables, if any.
    pub(super) fn affect(
        &mut self,
        rows: &RecordBatch,
        carried: Option<&RecordBatch>,
    ) -> Result<()> {
        self.count += rows.num_rows() as u64;
        if self.plan.returning.is_none() || rows.num_rows() == 0 {
            return Ok(());
        }
        let both = || std::iter::once(rows).chain(carried);
        let fields: Vec<FieldRef> =
            both().flat_map(|it| it.schema_ref().fields().to_vec()).collect();
        let columns = both().flat_map(|it| it.columns().to_vec()).collect();
        let rows = RecordBatch::try_new(Arc::new(Schema::new(fields)), columns).map_err(failed)?;
        self.affected.push(rows, &self.queries.memory)
    }

    pub(super) async fn finish(mut self) -> Result<Collected> {
        let (removed, added) = (self.removed.finish().await?, self.added.finish().await?);
        let Self { written, bytes, count, affected, .. } = self;
        Ok(Collected { removed, added, written, bytes, count, affected })
    }
}

/// Gives the first columns the schema of the table.
fn table_rows(plan: &WritePlan, columns: &[ArrayRef]) -> Result<RecordBatch> {
    let schema = &plan.table.schema;
    let columns = columns.iter().zip(schema.fields());
    let columns = columns.map(|(column, field)| cast_to_field(Arc::clone(column), field));
    RecordBatch::try_new(Arc::clone(schema), columns.collect::<Result<_>>()?).map_err(failed)
}

/// Returns new rows of the table, unless one violates NOT NULL or a CHECK.
pub(super) fn new_rows(plan: &WritePlan, columns: &[ArrayRef]) -> Result<RecordBatch, Stop> {
    for column in &plan.required {
        let nulls = columns[*column].logical_nulls().filter(|nulls| nulls.null_count() > 0);
        if let Some(row) = nulls.and_then(|nulls| nulls.iter().position(|is_valid| !is_valid)) {
            let named = columns.iter().map(|column| ("", Arc::clone(column)));
            let rows = RecordBatch::try_from_iter(named).map_err(failed)?;
            return Err(null_value(&plan.table, *column, &rows, row));
        }
    }
    let rows = table_rows(plan, columns)?;
    for (name, condition) in &plan.checks {
        let met = condition.evaluate(&rows).and_then(|met| met.into_array(rows.num_rows()));
        let met = met.map_err(Error::of_query)?;
        if let Some(row) = met.as_boolean().iter().position(|is_met| is_met == Some(false)) {
            return Err(failed_check(&plan.table, name, &rows, row));
        }
    }
    Ok(rows)
}

/// A batch of a [`ChangeQuery`].
pub(super) struct ChangedRows {
    pub(super) old: RecordBatch,
    /// `None` for a DELETE.
    pub(super) new: Option<RecordBatch>,
    pub(super) carried: RecordBatch,
}

impl ChangedRows {
    pub(super) fn of(
        plan: &WritePlan,
        change: &ChangeQuery,
        rows: &RecordBatch,
    ) -> Result<Self, Stop> {
        let width = plan.table.schema.fields().len();
        let mut columns = rows.columns()[..width].to_vec();
        let old = table_rows(plan, &columns)?;
        for (column, values) in change.assigned.iter().zip(&rows.columns()[width..]) {
            columns[*column] = Arc::clone(values);
        }
        let new = (!change.assigned.is_empty()).then(|| new_rows(plan, &columns)).transpose()?;
        let carried: Vec<_> = (width + change.assigned.len()..).take(change.carried).collect();
        Ok(Self { old, new, carried: rows.project(&carried).map_err(failed)? })
    }
}
