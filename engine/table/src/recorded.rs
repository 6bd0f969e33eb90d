//! Finds what a commit log records about the files of a path, from its last commit alone.

use rainstorm_core::Result;
use rainstorm_macros::boxed;

use super::commit::log_files::read;
use super::commit::names::is_written_by_job;
use super::commit::packs::{CommitRange, FOLDER};
use super::commit::state::LogState;
use super::table_root::TableRoot;

/// Returns the directory and the state of the log that covers a path. The path may be that directory,
/// one of its partitions, a pattern in it, or one of the files that jobs have written.
#[boxed]
pub async fn last_state(path: &TableRoot) -> Result<Option<(TableRoot, LogState)>> {
    let is_part = !path.is_pattern() && path.path.filename().is_some_and(is_written_by_job);
    let Some(start) = (if is_part { path.ancestors().pop() } else { Some(path.clone()) }) else {
        return Ok(None);
    };
    if !is_part && path.single_file().await?.is_some() {
        return Ok(None);
    }
    let own = (!start.is_pattern()).then(|| start.clone());
    for table in own.into_iter().chain(start.enclosing()) {
        if let Some(state) = own_state(&table).await? {
            return Ok(Some((table, state)));
        }
    }
    Ok(None)
}

async fn own_state(table: &TableRoot) -> Result<Option<LogState>> {
    let files = table.list(&table.path.clone().join(FOLDER)).await?;
    let ranges = files.keys().filter_map(|name| CommitRange::of_name(name));
    // A pack outlives the commits that it replaces.
    let Some(last) = ranges.max_by_key(|range| (range.last, range.len())) else { return Ok(None) };
    let commit = read(table, last).await?.and_then(|mut commits| commits.pop());
    Ok(commit.map(|(_, commit)| commit.log))
}
