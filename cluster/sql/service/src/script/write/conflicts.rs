//! ON CONFLICT: inserts the proposed rows whose keys are free, and skips or updates the others.

use std::collections::HashMap;

use arrow::array::{RecordBatch, UInt32Array};
use arrow::compute::{concat_batches, filter_record_batch, not, take_record_batch};
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_planner::write::Transient;
use rainstorm_relation::{Part, Snapshot};

use super::changes::{ChangedRows, Changes, Collected};
use super::errors::{affected_twice, failed, key_text};
use super::keys::{KeySet, chunks, encode, first_false, keys_of};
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
        let (mut changes, mut seen) = (Changes::new(plan, queries), KeySet::new(&queries.memory)?);
        let mut proposed = chunks(&plan.table, proposed, &queries.context);
        while let Some(rows) = proposed.try_next().await? {
            let keys = keys_of(&plan.table, &rows)?;
            let is_first = seen.insert(&keys)?;
            if let Some(row) = first_false(&is_first).filter(|_| plan.change.is_some()) {
                return Err(affected_twice(&plan.table, &key_text(&plan.table, &keys, row)));
            }
            let rows = filter_record_batch(&rows, &is_first).map_err(failed)?;
            let affected = Box::pin(self.merge(&rows, &mut changes)).await?;
            changes.affect(&affected, None)?;
            changes.add(affected).await?;
        }
        Ok(changes.finish().await?)
    }

    /// Removes the rows that are updated. Returns the inserted and updated rows in the order of
    /// `proposed`, whose keys are distinct.
    async fn merge(
        &self,
        proposed: &RecordBatch,
        changes: &mut Changes<'_>,
    ) -> Result<RecordBatch, Stop> {
        let Writer { plan, queries, timeline, .. } = self.writer;
        let keys = keys_of(&plan.table, proposed)?;
        let existing = timeline.rows_with_keys(self.table, std::slice::from_ref(&keys)).await?;
        Box::pin(self.writer.check_in_snapshot(&existing)).await?;
        let mut taken = KeySet::new(&queries.memory)?;
        for rows in &existing {
            taken.insert(&keys_of(&plan.table, rows)?)?;
        }
        let conflicts = taken.contains(&keys)?;
        let inserted = not(&conflicts).and_then(|free| filter_record_batch(proposed, &free));
        let inserted = inserted.map_err(failed)?;
        let Some(change) = plan.change.as_ref().filter(|_| conflicts.true_count() > 0) else {
            return Ok(inserted);
        };
        let conflicting = [filter_record_batch(proposed, &conflicts).map_err(failed)?];
        let transients =
            [(Transient::Existing, &existing[..]), (Transient::Proposed, &conflicting[..])];
        let mut updates = queries.run(&change.query, &transients).await?;
        let (mut old_keys, mut affected) = (vec![keys_of(&plan.table, &inserted)?], vec![inserted]);
        while let Some(rows) = updates.try_next().await? {
            let ChangedRows { old, new, .. } = ChangedRows::of(plan, change, &rows)?;
            old_keys.push(keys_of(&plan.table, &old)?);
            affected.extend(new);
            changes.remove(old).await?;
        }
        let affected = concat_batches(&plan.table.schema, &affected).map_err(failed)?;
        Ok(take_record_batch(&affected, &order_by(&old_keys, &keys)?).map_err(failed)?)
    }
}

/// Returns the indices that put some keys into the order which they have in `all`.
fn order_by(keys: &[RecordBatch], all: &RecordBatch) -> Result<UInt32Array> {
    let keys = keys.iter().map(encode).collect::<Result<Vec<_>>>()?;
    let indices: HashMap<_, _> = keys.iter().flatten().map(|key| key.data()).zip(0_u32..).collect();
    Ok(encode(all)?.iter().filter_map(|key| indices.get(key.data()).copied()).collect())
}
