//! ALTER TABLE … REPAIR: makes the commit log agree with the files in the directory.

use std::collections::HashSet;

use super::Maintainer;
use super::statements::{ATTEMPTS_MAX, count};
use crate::Result;
use crate::connector::filesystem::commit::ownership::deletable;
use crate::connector::filesystem::commit::record::{Reason, TableFile};
use crate::connector::filesystem::commit::snapshot::{Edit, Snapshot};
use crate::connector::filesystem::table_root::is_hidden;

/// How many numbers end the name of a writer's file: the generation, attempt, stage and subtask,
/// and the file's own.
const NUMBERS_OF_PART: usize = 5;
/// The length of the random id in the name of a rewritten file.
const ID_DIGITS: usize = 32;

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
            !is_hidden(name) && !known.contains(name) && Some(file_name(name)) != success_file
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

fn file_name(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

/// Returns whether a file is named as sinks and compaction name theirs. If such a file is not in
/// the table, it is about to be committed, or has been rolled back or replaced.
fn is_written_by_job(name: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    match file_name(name).split_once('-') {
        Some(("part", rest)) => {
            // The job's name may have dots, and the format's name may have dashes.
            let mut stems = rest.match_indices('.').map(|(end, _)| &rest[..end]);
            stems.any(|stem| {
                stem.matches('-').count() >= NUMBERS_OF_PART
                    && stem.rsplit('-').take(NUMBERS_OF_PART).all(is_number)
            })
        }
        Some(("compacted" | "base" | "deleted", rest)) => rest
            .split(['-', '.'])
            .any(|id| id.len() == ID_DIGITS && id.bytes().all(|it| it.is_ascii_hexdigit())),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_files_of_jobs_are_told_from_those_of_other_programs() {
        for name in [
            "part-copy-1f0c2ab9-1-1-0-0-0.parquet",
            "dt=1/part-v1.2-12-3-0-7-0000000015.debezium-json.gz",
            "compacted-0123456789abcdef0123456789abcdef.csv",
            "dt=1/base-0123456789abcdef0123456789abcdef-0.json",
        ] {
            assert!(is_written_by_job(name), "{name}");
        }
        for name in [
            "part-0.parquet",
            "part-00000-5f3c9a1e-1234-4321-9876-0a1b2c3d4e5f-c000.snappy.parquet",
            "part-2026-01-31-12-00.csv",
            "base-rates.csv",
            "compacted-part-1.csv",
        ] {
            assert!(!is_written_by_job(name), "{name}");
        }
    }
}
