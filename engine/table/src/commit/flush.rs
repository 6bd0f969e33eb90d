//! Commits a flush, which writes changes of the timeline to the files of a managed relation.

use std::collections::HashSet;

use rainstorm_core::Result;
use rainstorm_core::time::TimestampMs;

use super::log::CommitLog;
use super::record::{Author, Change, Commit, Place};
use super::snapshot::Snapshot;
use super::state::{LastUpdate, WriterSettings};
use crate::retained_checkpoints::WriterCheckpoints;
use crate::write::writer::Staged;

/// The files of a flush.
#[derive(Debug, Default)]
pub struct Flush {
    /// The new files, each with the place of the file that it replaces, if any.
    pub files: Vec<(Staged, Option<Place>)>,
    /// The files that have a deleted row.
    pub removes: Vec<String>,
    /// The timestamp of its last change.
    pub until: u64,
    /// Whether it has the changes of an UPDATE or a DELETE.
    pub is_update: bool,
}

impl Snapshot {
    /// Publishes a flush, as long as it conflicts with no other commit and `holds` for the log.
    /// Otherwise it retires the new files, and returns false.
    pub async fn publish_flush(
        &mut self,
        flush: &Flush,
        settings: &WriterSettings,
        holds: impl Fn(&CommitLog) -> bool,
        now_ms: TimestampMs,
    ) -> Result<bool> {
        let staged: Vec<Staged> = flush.files.iter().map(|(file, _)| file.clone()).collect();
        let files = staged.iter().map(|staged| staged.file.clone()).collect();
        let mut commit = Commit::new(Some(Author::of_flush()), Change::Append, files, now_ms);
        for (added, (_, place)) in commit.files.iter_mut().zip(&flush.files) {
            added.place = *place;
        }
        commit.log.flushed_until = Some(flush.until);
        commit.log.writer = Some(settings.clone());
        if !flush.removes.is_empty() {
            let names: HashSet<&str> = flush.removes.iter().map(String::as_str).collect();
            let removed = self.entries().into_iter().filter(|entry| names.contains(entry.name));
            commit.log.removed_until = removed.map(|entry| entry.last_commit).max();
            commit.log.is_maintained = true;
            commit.change = Change::Replace;
            commit.removes.clone_from(&flush.removes);
        }
        if flush.is_update {
            let writers = WriterCheckpoints::read(self.root()).await?;
            let mut commits = self.log.end().last_commits();
            commits.retain(|author| writers.knows(author));
            commit.log.last_update = Some(LastUpdate { at: flush.until, commits });
        }
        self.publish_if(commit, &staged, holds, now_ms).await
    }
}
