//! Enforces unique indexes. A value with a NULL equals no other.

use std::sync::Arc;

use arrow::array::{Array, BooleanArray, RecordBatch};
use arrow::buffer::NullBuffer;
use arrow::compute::filter_record_batch;
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, ProcessBudget};
use rainstorm_planner::write::UniqueIndex;
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::Definition;

use super::errors::{failed, values_text};
use super::keys::{KeySet, encode, first_false};
use super::writer::Writer;
use crate::events::{Stop, with_state};
use crate::sql_state;

/// One pass over a table holds at most the memory limit divided by this.
const PASS_DIVISOR: usize = 16;
/// The assumed memory of a value in a set.
const VALUE_BYTES: u64 = 96;

/// Returns for each row whether it has no NULL.
pub(super) fn are_complete(values: &RecordBatch) -> BooleanArray {
    let nulls = values.columns().iter().map(Array::logical_nulls);
    match nulls.fold(None, |all, next| NullBuffer::union(all.as_ref(), next.as_ref())) {
        Some(nulls) => BooleanArray::new(nulls.into_inner(), None),
        None => vec![true; values.num_rows()].into(),
    }
}

/// Returns some columns of the rows that have no NULL in these.
pub(super) fn values_of(rows: &RecordBatch, columns: &[usize]) -> Result<RecordBatch> {
    let values = rows.project(columns).map_err(failed)?;
    filter_record_batch(&values, &are_complete(&values)).map_err(failed)
}

impl Writer {
    /// Fails if these whole-row changes would give two rows the same value in a unique index.
    pub(super) async fn check_unique(&self, parts: &[Part]) -> Result<(), Stop> {
        let (table, queries) = (&self.plan.table, &self.queries);
        for index in self.plan.changed_unique() {
            let (mut freed, mut seen) =
                (KeySet::new(&queries.memory)?, KeySet::new(&queries.memory)?);
            for part in parts.iter().filter(|part| part.has_retractions()) {
                let mut batches = part.read(&table.schema, &queries.context);
                while let Some(batch) = batches.try_next().await? {
                    let Some(weights) = batch.weights() else { continue };
                    let old =
                        batch.filter(&BooleanArray::from_unary(weights, |weight| weight < 0))?;
                    freed.insert(&values_of(old.rows(), &index.columns)?)?;
                }
            }
            let stored = self.latest()?;
            for part in parts {
                let mut batches = part.read(&table.schema, &queries.context);
                while let Some(mut batch) = batches.try_next().await? {
                    if let Some(weights) = batch.weights() {
                        batch = batch
                            .filter(&BooleanArray::from_unary(weights, |weight| weight > 0))?;
                    }
                    let values = values_of(batch.rows(), &index.columns)?;
                    check_all(table, index, &values, &seen.insert(&values)?)?;
                    for rows in
                        self.timeline.rows_with_values(&stored, &index.columns, &[values]).await?
                    {
                        let values = values_of(&rows, &index.columns)?;
                        check_all(table, index, &values, &freed.contains(&values)?)?;
                    }
                }
            }
        }
        Ok(())
    }
}

fn check_all(
    table: &Definition,
    index: &UniqueIndex,
    values: &RecordBatch,
    is_allowed: &BooleanArray,
) -> Result<(), Stop> {
    let Some(row) = first_false(is_allowed) else { return Ok(()) };
    let (value, name) = (values_text(values, row), &index.name);
    let message = format!(
        "duplicate key {value} violates unique constraint '{name}' of table '{}'",
        table.name
    );
    Err(with_state(sql_state::UNIQUE_VIOLATION, message))
}

/// Fails if the rows of a table violate a new unique index.
pub(in crate::script) async fn check_stored(
    table: &Definition,
    stored: &Snapshot,
    index: &UniqueIndex,
    context: &ConnectorContext,
) -> Result<(), Stop> {
    let columns = Arc::new(table.schema.project(&index.columns).map_err(failed)?);
    let pass_bytes = (ProcessBudget::global().limit_bytes() / PASS_DIVISOR) as u64;
    let passes = (stored.estimated_rows() * VALUE_BYTES).div_ceil(pass_bytes.max(1)).max(1);
    let refused = |state, reason: String| {
        let (name, table) = (&index.name, &table.name);
        Err(with_state(
            state,
            format!("cannot create the unique index '{name}': table '{table}' has {reason}"),
        ))
    };
    for pass in 0..passes {
        let mut seen = KeySet::new(&Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)))?;
        let mut batches = stored.read(&columns, context);
        while let Some(values) = batches.try_next().await? {
            let is_complete = are_complete(&values);
            if let Some(row) = first_false(&is_complete).filter(|_| index.is_primary) {
                return refused(
                    sql_state::NOT_NULL_VIOLATION,
                    format!("a NULL in {}", values_text(&values, row)),
                );
            }
            let keys = encode(&values)?;
            let is_own = keys.iter().zip(is_complete.values());
            let is_own = is_own.map(|(key, is_complete)| {
                Some(is_complete && hash_bytes(key.data()) % passes == pass)
            });
            let values = filter_record_batch(&values, &is_own.collect()).map_err(failed)?;
            if let Some(row) = first_false(&seen.insert(&values)?) {
                return refused(
                    sql_state::UNIQUE_VIOLATION,
                    format!("several rows with {}", values_text(&values, row)),
                );
            }
        }
    }
    Ok(())
}
