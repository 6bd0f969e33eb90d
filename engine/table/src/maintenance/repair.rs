//! ALTER TABLE … REPAIR: makes the commit log agree with the files in the directory.

use std::collections::HashSet;

use rainstorm_core::Result;

use super::Maintainer;
use super::statements::{ATTEMPTS_MAX, count};
use crate::commit::names::is_written_by_job;
use crate::commit::ownership::deletable;
use crate::commit::provenance::base_name;
use crate::commit::record::{Reason, TableFile};
use crate::commit::snapshot::{Edit, Snapshot};
use crate::table_root::is_hidden;

/// Repairs a table, and describes the changes.
pub(super) async fn run(table: &Maintainer, snapshot: &mut Snapshot) -> Result<String> {
    if snapshot.is_empty() {
        return Ok("nothing to do, because a table without a commit log has all files in its \
                   directory"
            .to_owned());
    }
    let lost = count(accept_losses(table, snapshot).await?, "missing file");
    let (adopted, ignored) = adopt(table, snapshot).await?;
    let done = format!("removed {lost}, adopted {}", count(adopted, "file"));
    let Some(example) = ignored.first() else { return Ok(done) };
    Ok(format!(
        "{done}; ignored {}, such as '{example}': only .{} files that no job has written are adopted",
        count(ignored.len(), "other file"),
        table.options.format.name()
    ))
}

/// Removes the missing files from the table, and returns their number.
async fn accept_losses(table: &Maintainer, snapshot: &mut Snapshot) -> Result<usize> {
    for _ in 0..ATTEMPTS_MAX {
        let missing = snapshot.missing().await?;
        let lost = missing.len();
        let edit = Edit::remove(missing, Reason::Repair);
        if lost == 0 || snapshot.publish(edit, table.now_ms()).await? {
            return Ok(lost);
        }
    }
    Err(table.kept_changing())
}

/// Adopts the files of other programs. Returns their number, and the names of the other visible
/// files that are not in the table.
async fn adopt(table: &Maintainer, snapshot: &mut Snapshot) -> Result<(usize, Vec<String>)> {
    let names = |snapshot: &Snapshot| -> HashSet<String> {
        snapshot.entries().iter().map(|entry| entry.name.to_owned()).collect()
    };
    let success_file = table.options.commit.as_ref().map(|commit| commit.success_file.as_str());
    for _ in 0..ATTEMPTS_MAX {
        // A removed file keeps its name for a moment. If it was removed before this point, the
        // sweep renames it. Otherwise it is among the known files.
        let mut known = names(snapshot);
        table.sweep(snapshot).await?;
        known.extend(names(snapshot));
        let root = snapshot.root();
        let mut found = root.list(&root.path).await?;
        found.retain(|name, _| {
            !is_hidden(name) && !known.contains(name) && Some(base_name(name)) != success_file
        });
        let others = found.keys().map(String::as_str).filter(|name| !is_written_by_job(name));
        let others = others.collect();
        let own = deletable(root, table.options.format, others).await?;
        let own: HashSet<String> = own.into_iter().map(str::to_owned).collect();
        let (new, ignored): (Vec<_>, Vec<_>) =
            found.into_iter().partition(|it| own.contains(&it.0));
        let new = new.into_iter().map(|(name, it)| TableFile { name, rows: None, bytes: it.size });
        let edit = Edit::adopt(new.collect());
        if own.is_empty() || snapshot.publish(edit, table.now_ms()).await? {
            // Running jobs have committed some of these meanwhile.
            snapshot.refresh().await?;
            let known = names(snapshot);
            let ignored = ignored.into_iter().map(|(name, _)| name);
            return Ok((own.len(), ignored.filter(|name| !known.contains(name)).collect()));
        }
    }
    Err(table.kept_changing())
}
