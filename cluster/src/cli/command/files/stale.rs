//! Finds the part files that an earlier download has left, although their result no longer has them.
//! Other programs would count their rows too.

use std::collections::BTreeSet;
use std::path::{Path as LocalPath, PathBuf};
use std::sync::Arc;

use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::storage::{LocalStore, Storage};
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::commit::names::{is_rewritten, job_of};
use rainstorm_table::commit::packs::{CommitRange, FOLDER};
use rainstorm_table::table_root::TableRoot;

use super::put::files_under;
use super::transfer::Transfer;
use crate::cli::error::{CliError, Result};
use crate::cli::stderr::write_stderr;

/// The local directory of a result, with the files that a download does not replace.
pub(super) struct LocalCopy {
    directory: PathBuf,
    /// The part files that the result's own jobs have written.
    stale: Vec<PathBuf>,
    /// The part files of other jobs.
    foreign: Vec<PathBuf>,
    /// The files of the commit log.
    commits: Vec<PathBuf>,
}

/// Examines the local copy of each result among the files of a download, before that starts.
pub(super) async fn find(
    store: &Arc<dyn ObjectStore>,
    transfers: &[Transfer<Path, PathBuf>],
) -> Result<Vec<LocalCopy>> {
    let targets: BTreeSet<&PathBuf> = transfers.iter().map(|transfer| &transfer.target).collect();
    let results: BTreeSet<_> = transfers.iter().filter_map(result_of_commit).collect();
    let mut copies = Vec::new();
    for (remote, directory) in results.into_iter().filter(|(_, directory)| directory.is_dir()) {
        let mut jobs = jobs_of(Arc::clone(store), remote).await;
        if let Ok(local) = LocalStore::open(directory) {
            jobs.extend(jobs_of(Arc::new(local), Path::default()).await);
        }
        let mut copy = LocalCopy {
            directory: directory.to_owned(),
            stale: Vec::new(),
            foreign: Vec::new(),
            commits: Vec::new(),
        };
        for below in files_under(directory)? {
            let name = below.to_string_lossy();
            let is_in_result = name.split('/').rev().skip(1).all(|folder| folder.contains('='));
            let list = match job_of(&name) {
                _ if targets.contains(&directory.join(&below)) => continue,
                _ if CommitRange::of_name(&name).is_some() => &mut copy.commits,
                _ if !is_in_result => continue,
                Some(job) if !jobs.contains(job) => &mut copy.foreign,
                None if !is_rewritten(&name) => continue,
                _ => &mut copy.stale,
            };
            list.push(directory.join(&below));
        }
        copies.push(copy);
    }
    Ok(copies)
}

/// Returns the remote and the local directory of a result, if a file belongs to its commit log.
fn result_of_commit(transfer: &Transfer<Path, PathBuf>) -> Option<(Path, &LocalPath)> {
    let parts: Vec<_> = transfer.source.parts().collect();
    let [directory @ .., folder, _] = &parts[..] else { return None };
    let local = transfer.target.parent().filter(|local| local.ends_with(FOLDER))?.parent()?;
    (folder.as_ref() == FOLDER).then(|| (directory.iter().cloned().collect(), local))
}

/// Returns whether a local directory is an earlier download of a result, which the next one updates.
/// Warns if it has another result, inside which the download then goes.
pub(super) async fn is_copy_of(
    local: &LocalPath,
    store: &Arc<dyn ObjectStore>,
    remote: &Path,
) -> bool {
    if local.as_os_str().is_empty() || !local.join(FOLDER).is_dir() {
        return false;
    }
    let Ok(files) = LocalStore::open(local) else { return false };
    let copy = log_of(Arc::new(files), Path::default()).await;
    let source = log_of(Arc::clone(store), remote.clone()).await;
    let inside = local.join(remote.filename().unwrap_or_default());
    let id = &source.end().state().id;
    let is_copy = id.is_some() && *id == copy.end().state().id && !inside.exists();
    if !is_copy && !source.is_empty() {
        write_stderr(&format!(
            "warning: {} already has a result, and this one goes to {}; other programs will count \
             the rows of both\n",
            local.display(),
            inside.display()
        ));
    }
    is_copy
}

/// Returns the jobs that have committed to a directory.
async fn jobs_of(store: Arc<dyn ObjectStore>, directory: Path) -> BTreeSet<String> {
    log_of(store, directory).await.end().jobs().map(str::to_owned).collect()
}

/// Reads the commit log of a directory. An unreadable log counts as empty.
async fn log_of(store: Arc<dyn ObjectStore>, directory: Path) -> CommitLog {
    let storage = Storage::new([("sdfs".to_owned(), store)]);
    let Ok(mut root) = TableRoot::resolve("sdfs:///", &storage) else {
        return CommitLog::default();
    };
    root.path = directory;
    CommitLog::list(&root, Since::Beginning).await.unwrap_or_default()
}

impl LocalCopy {
    /// Deletes the stale files, or warns of them.
    pub(super) fn settle(self, deletes: bool) -> Result<()> {
        let directory = self.directory.display();
        if let Some(first) = self.foreign.first() {
            write_stderr(&format!(
                "warning: {directory} has {} of other jobs, such as {}, which may be stale; other \
                 programs will read them too\n",
                counted(self.foreign.len()),
                first.display()
            ));
        }
        if deletes {
            for file in self.stale.iter().chain(&self.commits) {
                let failed =
                    |error| CliError::io(format!("cannot delete {}", file.display()), error);
                std::fs::remove_file(file).map_err(failed)?;
            }
        }
        let Some(first) = self.stale.first() else { return Ok(()) };
        let count = counted(self.stale.len());
        write_stderr(&if deletes {
            format!("note: deleted {count} that the result in {directory} no longer has\n")
        } else {
            format!(
                "warning: {directory} has {count} that the result no longer has, such as {}; other \
                 programs will count those stale rows too: delete them with --delete\n",
                first.display()
            )
        });
        Ok(())
    }
}

fn counted(files: usize) -> String {
    format!("{files} part file{}", if files == 1 { "" } else { "s" })
}
