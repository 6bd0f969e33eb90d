//! Detects that another writer has changed the rows of a table with upserts.

use rainstorm_core::time::DAY_MS;
use rainstorm_core::{Error, Result};

use super::progress::Progress;
use super::upsert::live_count;
use crate::catalog::Table;
use crate::scan::changes::have_rows_of;
use crate::scan::deletes::Deletes;
use crate::scan::plan::FileTask;
use crate::spec::metadata::{MAIN, Metadata, Operation, Reference, ReferenceKind, Snapshot};
use crate::spec::update::Update;

/// The tag that keeps other engines from expiring the sink's last snapshot.
const TAG: &str = "rainstorm-upserts";
/// Their expiry removes the tag at this age, because the sink may have been dropped.
const TAG_AGE_MS: i64 = 30 * DAY_MS;

/// Returns the update that moves the tag to a new commit, or that removes it.
pub(crate) fn tag_update(table: &Metadata, commit: &Progress, is_wanted: bool) -> Option<Update> {
    if commit.is_finished || !is_wanted {
        return table.refs.contains_key(TAG).then_some(Update::RemoveSnapshotRef { ref_name: TAG });
    }
    let reference = Reference {
        snapshot_id: commit.snapshot,
        kind: ReferenceKind::Tag,
        max_ref_age_ms: Some(TAG_AGE_MS),
        ..Reference::default()
    };
    Some(Update::SetSnapshotRef { ref_name: TAG, reference })
}

/// Checks that other writers have only compacted the table since the sink's last commit. Returns a
/// warning if that cannot be proved.
pub(crate) async fn check_rows(
    table: &Table,
    tasks: &[FileTask],
    last: &Progress,
) -> Result<Option<String>> {
    let changed = |how: String| {
        Err(Error::Invalid(format!(
            "another writer has changed its rows ({how}), so upserts cannot keep it equal to their \
             input; roll it back to snapshot {} or run VERIFY SINK … REPAIR, and resume; or start again with 'sink.replace-rows' = 'true'",
            last.snapshot
        )))
    };
    for snapshot in table.metadata.history(MAIN) {
        if snapshot.id == last.snapshot {
            return Ok(None);
        } else if snapshot.sequence_number < last.sequence_number {
            return changed(format!("it was rolled back to snapshot {}", snapshot.id));
        } else if changes_rows(snapshot) {
            return changed(format!("in snapshot {}", snapshot.id));
        } else if snapshot.parent == Some(last.snapshot) {
            return Ok(None);
        }
    }
    if let Some(own) = table.metadata.snapshot(last.snapshot) {
        let is_unchanged = have_rows_of(table, tasks, own).await?;
        return if is_unchanged {
            Ok(None)
        } else {
            changed("in a snapshot that has expired".to_owned())
        };
    }
    let deletes = Deletes::new(table);
    let mut count = 0;
    for task in tasks {
        count += match live_count(task) {
            Some(count) => count,
            None => deletes.live_rows(task).await?.map_or(0, |live| live.count_set_bits() as u64),
        };
    }
    match last.rows {
        Some(expected) if expected != count => changed(format!("it has {count} instead of {expected}")),
        _ => Ok(Some(
            "snapshots of another writer expired before the sink could check them; it assumes that \
             they were compactions"
                .to_owned(),
        )),
    }
}

fn changes_rows(snapshot: &Snapshot) -> bool {
    let is_change = |key: &String| {
        ["added-", "deleted-", "removed-"].iter().any(|it| key.starts_with(it))
            && snapshot.count(key) != Some(0)
    };
    let is_empty =
        snapshot.count("total-records").is_some() && !snapshot.summary.keys().any(is_change);
    snapshot.operation() != Operation::Replace && !is_empty
}
