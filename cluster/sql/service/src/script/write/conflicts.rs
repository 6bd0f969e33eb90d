//! ON CONFLICT: inserts the proposed rows whose keys and unique values are free, and skips or updates the others.

use std::collections::HashMap;

use arrow::array::{BooleanArray, RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, filter_record_batch, take_record_batch};
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_planner::write::{ChangeQuery, Transient};
use rainstorm_relation::{Part, Snapshot};

use super::changes::{ChangedRows, Changes, Collected};
use super::errors::{affected_twice, failed, values_text};
use super::keys::{KeySet, are_complete, chunks, encode, first_false};
use super::unique::values_of;
use super::writer::Writer;
use crate::events::Stop;

/// A statement with ON CONFLICT, whose keys are locked.
pub(super) struct Upsert<'a> {
    pub(super) writer: &'a Writer,
    /// The present rows of the table.
    pub(super) table: &'a Snapshot,
}

impl Upsert<'_> {
    /// Returns the changes that the proposed rows make.
    pub(super) async fn apply(&self, proposed: &[Part]) -> Result<Collected, Stop> {
        let Writer { plan, queries, .. } = self.writer;
        let mut changes = Changes::new(plan, queries);
        let mut seen: Vec<_> =
            plan.arbiters.iter().map(|_| KeySet::new(&queries.memory)).collect::<Result<_>>()?;
        let mut proposed = chunks(&plan.table, proposed, &queries.context);
        while let Some(rows) = proposed.try_next().await? {
            let affected = match (&plan.change, &plan.arbiters[..]) {
                (Some(change), [arbiter]) => {
                    let values = values_of(&rows, arbiter)?;
                    if let Some(row) = first_false(&seen[0].insert(&values)?) {
                        return Err(affected_twice(&plan.table, &values_text(&values, row)));
                    }
                    Box::pin(self.merge(&rows, arbiter, change, &mut changes)).await?
                }
                _ => Box::pin(self.without_conflicts(&rows, &mut seen)).await?,
            };
            changes.affect(&affected, None)?;
            changes.add(affected).await?;
        }
        Ok(changes.finish().await?)
    }

    /// Returns the existing rows that have the values of proposed ones in some columns, and for each proposed
    /// row whether there is one.
    async fn conflicts(
        &self,
        proposed: &RecordBatch,
        columns: &[usize],
    ) -> Result<(Vec<RecordBatch>, BooleanArray), Stop> {
        let Writer { queries, timeline, .. } = self.writer;
        let existing = timeline
            .rows_with_values(self.table, columns, &[values_of(proposed, columns)?])
            .await?;
        Box::pin(self.writer.check_in_snapshot(&existing)).await?;
        let mut taken = KeySet::new(&queries.memory)?;
        for rows in &existing {
            taken.insert(&values_of(rows, columns)?)?;
        }
        Ok((existing, taken.contains(&proposed.project(columns).map_err(failed)?)?))
    }

    /// Returns the proposed rows that conflict neither with an existing row, nor with one that the statement has
    /// inserted. `seen` has the values of those for each arbiter.
    async fn without_conflicts(
        &self,
        proposed: &RecordBatch,
        seen: &mut [KeySet],
    ) -> Result<RecordBatch, Stop> {
        let (mut is_inserted, mut arbiters) = (vec![true; proposed.num_rows()], Vec::new());
        for columns in &self.writer.plan.arbiters {
            let (_, conflicts) = self.conflicts(proposed, columns).await?;
            conflicts.values().set_indices().for_each(|row| is_inserted[row] = false);
            let values = proposed.project(columns).map_err(failed)?;
            arbiters.push((encode(&values)?, are_complete(&values)));
        }
        for (row, is_inserted) in is_inserted.iter_mut().enumerate() {
            let values = arbiters.iter().map(|(values, are_complete)| {
                are_complete.value(row).then(|| values.row(row).data())
            });
            *is_inserted &= values
                .clone()
                .zip(&*seen)
                .all(|(value, seen)| value.is_none_or(|value| !seen.has(value)));
            for (value, seen) in values.zip(&mut *seen).filter(|_| *is_inserted) {
                value.map_or(Ok(()), |value| seen.add(value))?;
            }
        }
        Ok(filter_record_batch(proposed, &is_inserted.into()).map_err(failed)?)
    }

    /// Removes the rows that are updated. Returns the inserted and updated rows in the order of `proposed`,
    /// whose values in the columns of the arbiter are distinct.
    async fn merge(
        &self,
        proposed: &RecordBatch,
        arbiter: &[usize],
        change: &ChangeQuery,
        changes: &mut Changes<'_>,
    ) -> Result<RecordBatch, Stop> {
        let Writer { plan, queries, .. } = self.writer;
        let (existing, conflicts) = self.conflicts(proposed, arbiter).await?;
        if conflicts.true_count() == 0 {
            return Ok(proposed.clone());
        }
        let conflicting = [filter_record_batch(proposed, &conflicts).map_err(failed)?];
        let transients =
            [(Transient::Existing, &existing[..]), (Transient::Proposed, &conflicting[..])];
        let mut updates = queries.run(&change.query, &transients).await?;
        let encoded = |rows: &RecordBatch| encode(&rows.project(arbiter).map_err(failed)?);
        let (mut all, mut updated, mut next) =
            (vec![proposed.clone()], HashMap::new(), proposed.num_rows() as u32);
        while let Some(rows) = updates.try_next().await? {
            let ChangedRows { old, new, .. } = ChangedRows::of(plan, change, &rows)?;
            updated.extend(encoded(&old)?.iter().map(|value| value.data().to_vec()).zip(next..));
            next += old.num_rows() as u32;
            all.extend(new);
            changes.remove(old).await?;
        }
        let values = encoded(proposed)?;
        let position = |(row, has_conflict): (usize, bool)| {
            if has_conflict {
                updated.get(values.row(row).data()).copied()
            } else {
                Some(row as u32)
            }
        };
        let order: UInt32Array =
            conflicts.values().iter().enumerate().filter_map(position).collect();
        let all = concat_batches(&plan.table.schema, &all).map_err(failed)?;
        Ok(take_record_batch(&all, &order).map_err(failed)?)
    }
}
