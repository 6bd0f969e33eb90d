//! Finds the file of a split, which may have been renamed, compacted or removed since it was listed.

use std::collections::HashSet;

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::connector::{Split, SplitState};
use rainstorm_core::{Error, Result};
use rainstorm_formats::Format;
use rainstorm_table::commit::locations;
use rainstorm_table::commit::log::CommitLog;
use rainstorm_table::selection::covering_log;
use rainstorm_table::table_root::TableRoot;

use super::position::Position;
use super::{FilesystemSource, sequence};
use crate::watch::monitor;

impl FilesystemSource {
    /// Finds the file of a split, and the root to read it through. If the file has been compacted
    /// and deleted, `position` moves to the same rows in their new file. Returns `None` if no rows
    /// are left to read there.
    pub(super) async fn locate(
        &self,
        split: &Split,
        position: &mut Position,
    ) -> Result<Option<(TableRoot, ObjectMeta)>> {
        let root = self.root()?;
        let mut path = parse_path(position.moved.as_ref().unwrap_or(&split.id))?;
        if let Some(log) = &position.log {
            // A listing may miss a file that is being renamed.
            let file = match root.find(&path, &log.identity).await? {
                None => root.find(&path, &log.identity).await?,
                found => found,
            };
            let file = file.ok_or_else(|| gone(&root, &path, position))?;
            position.check(&file, &root.display(&path))?;
            return Ok(Some((root, file)));
        }
        loop {
            if let Some((root, file)) = locations::open(&root, &path).await? {
                // Without an etag the file is under a hidden name, and only its size is certain.
                if file.e_tag.is_some() || !position.has_size(file.size) {
                    position.check(&file, &root.display(&path))?;
                }
                return Ok(Some((root, file)));
            }
            let is_rows = self.options.format == Format::Parquet;
            let Some(moved) = self.relocator.find(&root, &path, position, is_rows).await? else {
                break;
            };
            *position = moved;
            if position.ended {
                return Ok(None);
            }
            path = parse_path(position.moved.as_ref().unwrap_or(&split.id))?;
        }
        if self.options.monitor.is_some() {
            // A monitored file may be renamed after it was found.
            let files = root.files_so_far(&mut CommitLog::default()).await?;
            if let Some(file) = files.into_iter().find(|file| position.is_in(file)) {
                return Ok(Some((root, file)));
            }
        }
        Err(gone(&root, &path, position))
    }

    /// Checks that the rows which a job has yet to read from these splits are still in the table.
    ///
    /// # Errors
    /// `Restore` if a removal has taken some of them, and `Storage`.
    pub(super) async fn check_unread(&self, splits: &[Split]) -> Result<()> {
        if self.input.is_some() {
            return Ok(());
        }
        let Some((root, log)) = covering_log(&self.root()?).await? else { return Ok(()) };
        if !log.end().state().is_maintained {
            return Ok(());
        }
        let mut splits = sequence::files_of(splits)?;
        let refuse = |reason: String| Error::Restore {
            what: format!("the position in the table at '{}'", root.url()),
            reason,
        };
        if monitor::has_missed_removal(monitor::take_shards(&mut splits), &log) {
            let reason = "rows that the job has not read were removed by retention, DROP PARTITION, \
                          TRUNCATE or REPAIR; start the job again with --fresh";
            return Err(refuse(reason.to_owned()));
        }
        let table: HashSet<&str> = log.visible().into_iter().collect();
        for SplitState { split, .. } in &splits {
            let mut position = Position::parse(&split.position)?;
            let path = parse_path(position.moved.as_ref().unwrap_or(&split.id))?;
            if position.ended || table.contains(root.relative(&path)) {
                continue;
            }
            match self.locate(split, &mut position).await {
                Err(Error::Invalid(reason)) => match self.base_files(split).await {
                    Ok(bases) if !bases.is_empty() => {}
                    Ok(_) => return Err(refuse(reason)),
                    Err(Error::Invalid(reason)) => return Err(refuse(reason)),
                    Err(error) => return Err(error),
                },
                other => drop(other?),
            }
        }
        Ok(())
    }
}

pub(super) fn parse_path(path: &str) -> Result<Path> {
    Path::parse(path).map_err(|error| Error::storage(format!("open '{path}'"), error.into()))
}

fn gone(root: &TableRoot, path: &Path, position: &Position) -> Error {
    let hint = if position.is_committed {
        ": its rows were removed from the table, or it was deleted by hand, a loss that \
         ALTER TABLE … REPAIR accepts"
    } else {
        ""
    };
    Error::Invalid(format!(
        "file '{}' of table at '{}' is gone{hint}",
        root.display(path),
        root.url()
    ))
}
