//! Enforces unique indexes. A value with a NULL equals no other.

use std::sync::Arc;

use arrow::array::{BooleanArray, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_planner::write::UniqueIndex;
use rainstorm_relation::{Part, Snapshot};
use rainstorm_timeline::Definition;

use super::duplicates::Duplicates;
use super::errors::{failed, values_text};
use super::keys::{KeySet, are_complete, first_false};
use super::writer::Writer;
use crate::events::{Stop, with_state};
use crate::sql_state;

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

/// Fails if the rows of a table or view violate a new unique index.
pub(in crate::script) async fn check_stored(
    table: &Definition,
    stored: &Snapshot,
    index: &UniqueIndex,
    context: &ConnectorContext,
) -> Result<(), Stop> {
    let refused = |state, reason: String| {
        let (name, table) = (&index.name, &table.name);
        Err(with_state(
            state,
            format!("cannot create the unique index '{name}': table '{table}' has {reason}"),
        ))
    };
    if index.is_primary {
        let columns = Arc::new(table.schema.project(&index.columns).map_err(failed)?);
        let mut batches = stored.read(&columns, context);
        while let Some(values) = batches.try_next().await? {
            if let Some(row) = first_false(&are_complete(&values)) {
                let reason = format!("a NULL in {}", values_text(&values, row));
                return refused(sql_state::NOT_NULL_VIOLATION, reason);
            }
        }
    }
    let search =
        Duplicates { relation: table, stored, changes: &[], columns: &index.columns, context };
    match search.in_all_rows().await? {
        Some(value) => refused(sql_state::UNIQUE_VIOLATION, format!("several rows with {value}")),
        None => Ok(()),
    }
}
