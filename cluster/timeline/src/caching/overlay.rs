//! Shows a transaction its own changes on top of the cached rows of a table with a key.

use std::sync::Arc;

use arrow::array::{ArrayRef, BooleanArray, RecordBatch};
use futures::TryStreamExt as _;
use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::buffer_bytes;
use rainstorm_relation::{Change, Part, Snapshot};

use super::keys::{last_of_each_key, weights_of};
use crate::keyed::KeySet;
use crate::keyed::values::select;
use crate::timeline::Timeline;

/// The most bytes of such files, and what each of their rows adds to that, because they are compressed.
const FILES_BYTES_MAX: usize = 32 << 20;
const FILE_ROW_BYTES: u64 = 256;

/// Returns a snapshot that also has uncommitted changes. These must be in the order in which they
/// were made, with the retraction of each replaced row before its successor.
pub fn with_uncommitted(mut snapshot: Snapshot, parts: Vec<Part>) -> Snapshot {
    let (first_at, at) = (Timestamp::MAX, Timestamp::MAX);
    snapshot.changes.push(Arc::new(Change { first_at, at, parts, ..Change::default() }));
    snapshot
}

/// Returns the changes of a snapshot that the cache lacks, because they are not committed.
pub(super) fn uncommitted(snapshot: &Snapshot) -> &[Part] {
    let last = snapshot.changes.last().filter(|change| change.at == Timestamp::MAX);
    last.map_or(&[], |change| &change.parts)
}

/// Returns whether the files among uncommitted changes are so small that an overlay may hold their rows.
pub(super) fn fits(parts: &[Part]) -> bool {
    let size = |part: &Part| match part {
        Part::File(file) => file.bytes + file.rows * FILE_ROW_BYTES,
        Part::Rows(_) => 0,
    };
    parts.iter().map(size).sum::<u64>() <= buffer_bytes(FILES_BYTES_MAX) as u64
}

/// The result of uncommitted changes.
pub(super) struct Overlay {
    key: Vec<usize>,
    changed: KeySet,
    /// The rows that the changed keys have now.
    pub(super) rows: RecordBatch,
}

impl std::fmt::Debug for Overlay {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Overlay")
    }
}

impl Overlay {
    /// Returns for each of these keys whether it has been changed.
    pub(super) fn has_changed(&self, keys: &[ArrayRef]) -> Result<Vec<bool>> {
        Ok(self.changed.positions_of(keys)?.iter().map(Option::is_some).collect())
    }

    /// Returns for each committed row whether its key is unchanged.
    pub(super) fn keeps(&self, rows: &RecordBatch) -> Result<BooleanArray> {
        let positions = self.changed.positions(rows, &self.key)?;
        Ok(positions.iter().map(|position| Some(position.is_none())).collect())
    }
}

impl Timeline {
    /// Returns the overlay of a snapshot with uncommitted changes, limited to `keys` if there are any.
    pub(super) async fn overlay(
        &self,
        snapshot: &Snapshot,
        relation: &Definition,
        keys: Option<&[ArrayRef]>,
    ) -> Result<Option<Overlay>> {
        let (parts, key) = (uncommitted(snapshot), relation.key.clone());
        if parts.is_empty() {
            return Ok(None);
        }
        let wanted = keys.map(|keys| KeySet::new(keys.to_vec())).transpose()?;
        let mut changes = Vec::new();
        for part in parts {
            let mut batches = part.read(&relation.schema, &self.context);
            while let Some(mut batch) = batches.try_next().await? {
                if let Some(wanted) = &wanted {
                    let found = wanted.positions(batch.rows(), &key)?;
                    batch = batch.filter(&found.iter().map(|it| Some(it.is_some())).collect())?;
                }
                changes.push(batch);
            }
        }
        let last = last_of_each_key(&relation.schema, &key, &changes)?;
        let changed = KeySet::new(select(last.rows(), &key))?;
        let is_present = weights_of(&last).map(|weight| Some(weight > 0)).collect();
        Ok(Some(Overlay { key, changed, rows: last.filter(&is_present)?.into_parts().0 }))
    }
}
