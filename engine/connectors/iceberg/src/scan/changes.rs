//! Computes the rows by which one snapshot differs from another.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::BooleanBufferBuilder;
use arrow::buffer::BooleanBuffer;
use rainstorm_core::Result;

use crate::catalog::Table;
use crate::digest::{Digest, digests, encode_rows, hash};
use crate::scan::deletes::Deletes;
use crate::scan::plan::{FileTask, ManifestCache};
use crate::scan::reader::{Portion, Selection};
use crate::spec::manifest::ContentFile;
use crate::spec::metadata::Snapshot;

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

pub(super) fn or_all(rows: Option<BooleanBuffer>, file: &ContentFile) -> BooleanBuffer {
    rows.unwrap_or_else(|| BooleanBuffer::new_set(file.rows as usize))
}

/// Leaves out the rows that changes only copy, and puts the retractions first. `is_compaction` is a
/// hint that all rows are copies.
pub(super) async fn net(
    table: &Table,
    selection: &Selection,
    mut changes: Vec<Change>,
    is_compaction: bool,
) -> Result<Vec<Change>> {
    changes.retain(|change| change.count() > 0);
    changes.sort_by_key(|change| change.weight);
    let [retracted, inserted] = [-1, 1].map(|weight| {
        changes.iter().filter(|change| change.weight == weight).map(Change::count).sum::<u64>()
    });
    let is_small = retracted + inserted <= NETTED_ROWS_MAX;
    if retracted == inserted
        && (is_compaction || !is_small)
        && cancel_out(table, selection, &changes).await?
    {
        return Ok(Vec::new());
    }
    if is_small && retracted > 0 && inserted > 0 {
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
    cancel_out(table, &selection, &difference(&Deletes::new(table), &before, tasks).await?).await
}

/// Returns whether changes insert exactly the rows that they retract. It needs no memory for the rows.
async fn cancel_out(table: &Table, selection: &Selection, changes: &[Change]) -> Result<bool> {
    let mut sums = [0; 2];
    for Change { file, rows, weight } in changes {
        let sum = &mut sums[usize::from(*weight > 0)];
        let mut file = selection.open(table, file, rows.clone(), Portion::WHOLE).await?;
        while let Some(rows) = file.next().await? {
            *sum = if rows.num_columns() == 0 {
                *sum + rows.num_rows() as Digest
            } else {
                let rows = encode_rows(rows.columns())?;
                rows.iter().map(|row| hash(row.data())).fold(*sum, Digest::wrapping_add)
            };
        }
    }
    Ok(sums[0] == sums[1])
}

/// Returns the rows by which some data files, with their deletes, differ from others.
pub(super) async fn difference(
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
