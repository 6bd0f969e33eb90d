//! Computes the rows by which one snapshot differs from another.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use rainstorm_core::{Error, Result};

use crate::catalog::Table;
use crate::digest::{Digest, digests, encode_rows, hash};
use crate::scan::deletes::Deletes;
use crate::scan::plan::{FileTask, ManifestCache, live_manifests};
use crate::scan::reader::{Portion, Selection};
use crate::spec::manifest::{ContentFile, Status};
use crate::spec::metadata::{Operation, Snapshot, SnapshotId};

/// A snapshot that changes more rows is not searched for rows that it only copies.
const NETTED_ROWS_MAX: u64 = 4 << 20;

/// Rows of one file that are inserted or retracted.
pub(crate) struct Change {
    pub(crate) file: Arc<ContentFile>,
    /// Which rows, or `None` for all.
    pub(crate) rows: Option<BooleanBuffer>,
    pub(crate) weight: i8,
}

impl Change {
    fn count(&self) -> u64 {
        self.rows.as_ref().map_or(self.file.rows, |rows| rows.count_set_bits() as u64)
    }
}

fn or_all(rows: Option<BooleanBuffer>, file: &ContentFile) -> BooleanBuffer {
    rows.unwrap_or_else(|| BooleanBuffer::new_set(file.rows as usize))
}

/// Returns the changes that lead from one snapshot to another, with all retractions first. `None`
/// stands for no rows.
pub(crate) async fn between(
    table: &Table,
    (from, to): (Option<SnapshotId>, Option<&Snapshot>),
    selection: &Selection,
    cache: &mut ManifestCache,
) -> Result<Vec<Change>> {
    // These two need nothing of their parent, which may have expired.
    match to.filter(|to| from.is_some() && to.parent == from).map(|to| (to, to.operation())) {
        Some((_, Operation::Replace)) => return Ok(Vec::new()),
        Some((to, Operation::Append)) => return appended(table, to).await,
        _ => {}
    }
    let from = from.map(|id| table.metadata.snapshot(id).ok_or_else(|| expired(id))).transpose()?;
    let before = cache.tasks(table, from).await?;
    let after = cache.tasks(table, to).await?;
    let mut changes = difference(&Deletes::new(table), &before, &after).await?;
    changes.sort_by_key(|change| change.weight);
    let has_both = [-1, 1].iter().all(|weight| changes.iter().any(|it| it.weight == *weight));
    let is_small = changes.iter().map(Change::count).sum::<u64>() <= NETTED_ROWS_MAX;
    if has_both && is_small {
        cancel_copies(table, selection, &mut changes).await?;
    }
    Ok(changes)
}

/// Returns whether data files have the rows of a snapshot. It reads only the files that differ.
pub(crate) async fn have_rows_of(
    table: &Table,
    tasks: &[FileTask],
    snapshot: &Snapshot,
) -> Result<bool> {
    let before = ManifestCache::default().tasks(table, Some(snapshot)).await?;
    let selection = Selection::exact(table.metadata.schema().fields.clone(), Vec::new());
    let mut sums = [0; 2];
    for Change { file, rows, weight } in difference(&Deletes::new(table), &before, tasks).await? {
        let sum = &mut sums[usize::from(weight > 0)];
        let mut file = selection.open(table, &file, rows, Portion::WHOLE).await?;
        while let Some(rows) = file.next().await? {
            *sum = encode_rows(rows.columns())?
                .iter()
                .map(|row| hash(row.data()))
                .fold(*sum, Digest::wrapping_add);
        }
    }
    Ok(sums[0] == sums[1])
}

fn expired(id: SnapshotId) -> Error {
    Error::Invalid(format!(
        "snapshot {id} has expired, so the changes after it are unknown; read the table again with \
         REFRESH MATERIALIZED VIEW or a job without a checkpoint, and let its writers keep snapshots \
         for longer"
    ))
}

async fn appended(table: &Table, snapshot: &Snapshot) -> Result<Vec<Change>> {
    let mut manifests = live_manifests(table, Some(snapshot)).await?;
    manifests.retain(|manifest| manifest.added_by == snapshot.id && !manifest.has_deletes);
    let mut own = ManifestCache::default();
    own.load(table, &manifests).await?;
    let entries = manifests.iter().flat_map(|manifest| own.entries(manifest));
    let added = entries.filter(|it| it.status == Status::Added && it.snapshot_id == snapshot.id);
    Ok(added.map(|it| Change { file: Arc::clone(&it.file), rows: None, weight: 1 }).collect())
}

async fn difference(
    deletes: &Deletes,
    before: &[FileTask],
    after: &[FileTask],
) -> Result<Vec<Change>> {
    // A table can list one file twice, and then has its rows twice.
    let mut unmatched = HashMap::<_, Vec<_>>::new();
    for task in before.iter().rev() {
        unmatched.entry(&task.file.path).or_default().push(task);
    }
    let mut take = |task: &FileTask| unmatched.get_mut(&task.file.path)?.pop();
    let pairs: Vec<_> = after.iter().map(|task| (take(task), task)).collect();
    let removed: Vec<_> = before.iter().filter_map(take).collect();
    let mut changes = Vec::new();
    let mut push = |task: &FileTask, rows, weight| {
        changes.push(Change { file: Arc::clone(&task.file), rows, weight });
    };
    for old in removed {
        push(old, deletes.live_rows(old).await?, -1);
    }
    for (old, new) in pairs {
        match old {
            None => push(new, deletes.live_rows(new).await?, 1),
            Some(old) if old.has_same_deletes(new) => {}
            Some(old) => {
                let was_live = or_all(deletes.live_rows(old).await?, &old.file);
                let is_live = or_all(deletes.live_rows(new).await?, &new.file);
                push(old, Some(&was_live & &!&is_live), -1);
                push(new, Some(&is_live & &!&was_live), 1);
            }
        }
    }
    changes.retain(|change| change.count() > 0);
    Ok(changes)
}

/// Leaves out the rows that are retracted and inserted again, as when an update rewrites a whole file.
async fn cancel_copies(
    table: &Table,
    selection: &Selection,
    changes: &mut Vec<Change>,
) -> Result<()> {
    let mut sums = hashbrown::HashMap::<Digest, i32>::new();
    let mut all = Vec::new();
    for change in &*changes {
        let mut file =
            selection.open(table, &change.file, change.rows.clone(), Portion::WHOLE).await?;
        let mut own = Vec::new();
        while let Some(rows) = file.next().await? {
            let has_columns = rows.num_columns() > 0;
            own.extend(if has_columns {
                digests(rows.columns())?
            } else {
                vec![0; rows.num_rows()]
            });
        }
        for digest in &own {
            *sums.entry(*digest).or_default() += i32::from(change.weight);
        }
        all.push(own);
    }
    for (change, digests) in changes.iter_mut().zip(all) {
        let rows = or_all(change.rows.take(), &change.file);
        let mut kept = BooleanBufferBuilder::new(rows.len());
        kept.append_n(rows.len(), false);
        for (row, digest) in rows.set_indices().zip(digests) {
            let sum = sums.entry(digest).or_default();
            if sum.signum() == i32::from(change.weight) {
                *sum -= sum.signum();
                kept.set_bit(row, true);
            }
        }
        change.rows = Some(kept.finish());
    }
    changes.retain(|change| change.count() > 0);
    Ok(())
}
