//! Lists the splits of a bounded table.

use object_store::ObjectMeta;
use rainstorm_core::connector::Split;
use rainstorm_core::{Error, Result};
use rainstorm_table::commit::log::CommitLog;
use rainstorm_table::commit::names::is_rewritten;
use rainstorm_table::selection::Selection;
use rainstorm_table::table_root::{Listing, TableRoot};

use super::position::Position;
use super::skipped;
use crate::watch::monitor::Unread;

/// Returns the splits by name. Their ranks follow the commits, or the names if there is no log.
pub(super) async fn splits(
    root: &TableRoot,
    has_upserts: bool,
    allows_empty: bool,
) -> Result<Vec<Split>> {
    let mut log = CommitLog::default();
    let Listing { mut files, skipped } = root.listing(&mut log).await?;
    let mut splits = Vec::new();
    if log.is_empty() {
        splits = take_selected(root, &mut files).await?;
        if files.is_empty() && splits.is_empty() && skipped.is_empty() && !allows_empty {
            return Err(root.nothing());
        }
        if has_upserts && files.len() + splits.len() > 1 {
            check_order_by_name(root, &files)?;
        }
        files.sort_unstable_by(|one, other| one.location.cmp(&other.location));
    }
    let begin = if log.is_empty() { Position::begin } else { Position::begin_committed };
    let split = |(file, rank): (ObjectMeta, i64)| {
        let position = Position { rank, ..begin(&file) }.print();
        Split { id: file.location.into(), position }
    };
    splits.extend(files.into_iter().zip(0..).map(split));
    for file in skipped {
        let position = skipped::begin(&file).print();
        splits.push(Split { id: file.location.into(), position });
    }
    splits.sort_by(|one, other| one.id.cmp(&other.id));
    Ok(splits)
}

/// If a path selects from a table with a log, returns the splits of the committed rows and removes
/// the files of the table's jobs from `listed`.
async fn take_selected(root: &TableRoot, listed: &mut Vec<ObjectMeta>) -> Result<Vec<Split>> {
    let Some((selection, mut log)) = Selection::find(root, listed).await? else {
        return Ok(Vec::new());
    };
    let (splits, _) = Unread::of_selection(&selection, listed).find(&mut log).await?;
    selection.remove_logged(&log, listed);
    Ok(splits)
}

/// Refuses upserts in compacted files, whose names say nothing about their order.
fn check_order_by_name(root: &TableRoot, files: &[ObjectMeta]) -> Result<()> {
    let Some(file) = files.iter().find(|file| is_rewritten(file.location.as_ref())) else {
        return Ok(());
    };
    Err(Error::Invalid(format!(
        "cannot order the upserts of '{}': file '{}' was made by a compaction, and only the commit \
         log of its table has its place; use the directory of that table as the path",
        root.url(),
        root.display(&file.location)
    )))
}
