//! Reads a part of a table through the table's commit log.
//!
//! A pattern or the directory of a partition may select files of a table that jobs write and
//! compact. A listing would show some rows twice during a compaction, and a monitor would read them
//! again. The log therefore decides about the files that the table's jobs have written. All other
//! files are listed, as in any directory.

use std::collections::{HashMap, HashSet};

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::Result;
use rainstorm_macros::boxed;

use super::commit::log::{CommitLog, Entry, Since};
use super::commit::names::{is_rewritten, is_written_by_job, job_of};
use super::commit::provenance::in_folder;
use super::commit::record::folder_of;
use super::table_root::TableRoot;
use crate::write::writer::join;

/// The files that a path selects from a table with a commit log.
#[derive(Debug, Clone)]
pub struct Selection {
    /// The directory with the log.
    pub table: TableRoot,
    path: TableRoot,
}

impl Selection {
    /// Finds the table that a path without a log of its own selects from, and reads its log.
    /// `listed` are the files that the path matches.
    #[boxed]
    pub async fn find(
        path: &TableRoot,
        listed: &[ObjectMeta],
    ) -> Result<Option<(Self, CommitLog)>> {
        if listed.iter().any(|file| file.location == path.path) {
            return Ok(None);
        }
        let needs_log = || listed.iter().any(|file| is_written_by_job(file.location.as_ref()));
        for table in path.enclosing() {
            match CommitLog::list(&table, Since::Beginning).await {
                Ok(log) if log.is_empty() => {}
                Ok(log) => return Ok(Some((Self { table, path: path.clone() }, log))),
                Err(error) if needs_log() => return Err(error),
                // The reader may have no right to list anything but its own path.
                Err(error) => tracing::debug!(table = table.url(), %error, "cannot look for a log"),
            }
        }
        Ok(None)
    }

    /// Returns whether a file of the table is selected.
    pub fn holds(&self, file: &Path) -> bool {
        file.prefix_matches(&self.path.path) && self.path.holds(self.path.relative(file))
    }

    /// Returns whether a file may have replaced selected ones, as under the pattern `part-*`.
    /// `extensions` are those of the table's files.
    pub fn may_hold_inputs(&self, entry: &Entry<'_>, extensions: &str) -> Result<bool> {
        let Some(rewritten) = entry.rewritten else { return Ok(false) };
        let Some(authors) = &rewritten.folded else {
            let file = join(&self.table.path, entry.name)?;
            let folder = folder_of(self.path.relative(&file));
            return Ok(file.prefix_matches(&self.path.path) && self.path.reaches(folder));
        };
        // A base file has no provenance, but its authors tell how its inputs were named.
        for author in authors {
            let input = format!("part-{}-{}-1-0-0-0{extensions}", author.job, author.generation);
            if self.holds(&join(&self.table.path, &in_folder(entry.folder(), &input))?) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Removes from a listing the files about which the log decides. The log must be newer.
    pub fn remove_logged(&self, log: &CommitLog, listed: &mut Vec<ObjectMeta>) {
        let jobs: HashSet<&str> = log.end().jobs().collect();
        let entries = log.entries().into_iter();
        let adopted: HashMap<&str, bool> = entries.map(|it| (it.name, it.is_adopted)).collect();
        listed.retain(|file| {
            let name = self.table.relative(&file.location);
            // Any other folder belongs to another table.
            let is_partition = name.split('/').rev().skip(1).all(|folder| folder.contains('='));
            let is_own = is_rewritten(name) || job_of(name).is_some_and(|job| jobs.contains(job));
            adopted.get(name).copied().unwrap_or(!is_partition || !is_own)
        });
    }
}

/// Reads the log that covers a path: its own, or that of the table that it selects from. Returns
/// the log with its directory.
#[boxed]
pub async fn covering_log(path: &TableRoot) -> Result<Option<(TableRoot, CommitLog)>> {
    if !path.is_pattern() {
        if path.single_file().await?.is_some() {
            return Ok(None);
        }
        let log = CommitLog::list(path, Since::LastOverwrite).await?;
        if !log.is_empty() {
            return Ok(Some((path.clone(), log)));
        }
    }
    Ok(Selection::find(path, &[]).await?.map(|(selection, log)| (selection.table, log)))
}

/// Returns the table that has a partition at `path`, if that table is compacted by default and the
/// directory has no log of its own.
#[boxed]
pub async fn table_above(path: &TableRoot) -> Result<Option<TableRoot>> {
    if path.enclosing().is_empty() {
        return Ok(None);
    }
    let is_above = |(table, log): &(TableRoot, CommitLog)| {
        table.path != path.path && log.end().state().id.is_some()
    };
    Ok(covering_log(path).await?.filter(is_above).map(|(table, _)| table))
}
