//! Finds the rows that were committed to a table since a job last looked.
//!
//! A job tracks commits and not files. Whether the rows of a commit are still in their own file or
//! in a compacted one, they are unread exactly if the commit is at or after the job's cursor.

use object_store::path::Path;

use super::known_files::{Committed, Cursor, KnownFiles};
use super::{Shard, version_of};
use crate::connector::filesystem::commit::log::{CommitLog, Entry, Since};
use crate::connector::filesystem::commit::provenance::{Provenance, Run, in_folder, stretches};
use crate::connector::filesystem::commit::record::Origin;
use crate::connector::filesystem::commit::snapshot::missing_file;
use crate::connector::filesystem::commit::splice::extensions;
use crate::connector::filesystem::sink::writer::join;
use crate::connector::filesystem::source::position::Position;
use crate::connector::filesystem::table_root::TableRoot;
use crate::connector::{Split, SplitState};
use crate::hash::hash_bytes;
use crate::{Error, Result};

/// The bits of a rank that hold a file's index in its commit.
const INDEX_BITS: u32 = 24;

/// Searches a log for the rows that one worker has not read.
pub(super) struct Unread<'a> {
    root: &'a TableRoot,
    known: &'a KnownFiles,
}

/// Splits, each with the place of its first row.
type Found = Vec<(Origin, Split)>;

impl<'a> Unread<'a> {
    pub(super) fn new(root: &'a TableRoot, known: &'a KnownFiles) -> Self {
        Self { root, known }
    }

    /// Returns the splits in row order, and the cursor that follows them.
    pub(super) async fn find(&self, log: &mut CommitLog) -> Result<(Vec<Split>, Cursor)> {
        let mut missing = None;
        loop {
            let end = end_of(log);
            match self.try_find(log, &end).await? {
                Ok(mut found) => {
                    found.sort_by_key(|(origin, _)| origin.order());
                    return Ok((found.into_iter().map(|(_, split)| split).collect(), end));
                }
                Err(name) if missing.as_ref() == Some(&name) => {
                    return Err(missing_file(self.root, &name));
                }
                // The file may have left the table since the log was read.
                Err(name) => missing = Some(name),
            }
            log.refresh(self.root, Since::LastOverwrite).await?;
        }
    }

    /// Returns the splits, or the name of a file that is gone.
    async fn try_find(&self, log: &CommitLog, end: &Cursor) -> Result<Result<Found, String>> {
        let dropped_until = log.end().state().dropped_until;
        if self.known.next_commits(end).any(|next| next > 0 && Some(next) <= dropped_until) {
            return Err(Error::Invalid(format!(
                "cannot follow the table at '{}': deletions that the job has not read were merged \
                 into its base files; start the job again without its checkpoint",
                self.root.url()
            )));
        }
        let mut found = Vec::new();
        let Some(next) = self.known.next_commits(end).min().filter(|next| *next < end.next) else {
            return Ok(Ok(found));
        };
        for entry in log.entries().iter().filter(|entry| entry.last_commit >= next) {
            let path = join(&self.root.path, entry.name)?;
            let is_there = if entry.rewritten.is_none() {
                self.add_file(entry, &path, end, &mut found).await?
            } else if entry.is_folded() || self.known.lacks_all_from(entry.first_commit(), end) {
                // Reading an upsert again changes nothing, so a base file is always read whole.
                found.push(split(&path, entry.origin, Position::default()));
                true
            } else {
                self.add_runs(entry, &path, end, &mut found).await?
            };
            if !is_there {
                return Ok(Err(entry.name.to_owned()));
            }
        }
        Ok(Ok(found))
    }

    /// Adds a file that has not been compacted, if it is unread. Returns false if it is gone.
    async fn add_file(
        &self,
        entry: &Entry<'_>,
        path: &Path,
        end: &Cursor,
        found: &mut Found,
    ) -> Result<bool> {
        let Entry { bytes, is_adopted, origin, .. } = *entry;
        let file =
            Committed { name: hash(path), version: 0, commit: origin.commit, bytes, is_adopted };
        if !is_adopted && !self.known.needs_versions() {
            if self.known.lacks(file, end) {
                found.push(split(path, origin, Position::default()));
            }
            return Ok(true);
        }
        // Under a hidden name the file may have another version, and so another shard.
        let Some(meta) = self.root.head(path).await? else { return Ok(false) };
        if meta.size > 0 && self.known.lacks(Committed { version: version_of(&meta), ..file }, end)
        {
            found.push(split(path, origin, Position::begin(&meta)));
        }
        Ok(true)
    }

    /// Adds the unread ranges of a compacted file. Returns false if it is gone.
    async fn add_runs(
        &self,
        entry: &Entry<'_>,
        path: &Path,
        end: &Cursor,
        found: &mut Found,
    ) -> Result<bool> {
        let Some(provenance) = Provenance::read(self.root, entry.name).await? else {
            return Ok(false);
        };
        let is_unread = |run: &Run| {
            let name = hash(&join(&self.root.path, &in_folder(entry.folder(), &run.span.file))?);
            let Run { version, bytes, origin, .. } = *run;
            let file = Committed { name, version, commit: origin.commit, bytes, is_adopted: false };
            Ok(self.known.lacks(file, end))
        };
        let unread = provenance.runs.iter().map(is_unread).collect::<Result<Vec<_>>>()?;
        for (_, runs) in stretches(unread.into_iter()).into_iter().filter(|(unread, _)| *unread) {
            let (first, last) = (&provenance.runs[runs.start], &provenance.runs[runs.end - 1]);
            let (start, until) = (first.span.at, last.span.range().end);
            let mut position = Position { until: Some(until), ..Position::default() };
            if extensions(entry.name) == ".parquet" {
                position.row = start;
            } else {
                let lines = first.span.lines + u64::from(provenance.header > 0);
                (position.byte, position.lines) = (start, lines);
            }
            found.extend((start < until).then(|| split(path, first.origin, position)));
        }
        Ok(true)
    }
}

fn hash(path: &Path) -> u64 {
    hash_bytes(path.as_ref().as_bytes())
}

fn split(path: &Path, origin: Origin, position: Position) -> (Origin, Split) {
    let (place, is_own_place, _, index) = origin.order();
    let commit = place << 1 | u64::from(is_own_place);
    let rank = (commit << INDEX_BITS | index.min((1 << INDEX_BITS) - 1)) as i64;
    let position = Position { rank, is_committed: true, ..position }.print();
    (origin, Split { id: path.to_string(), position })
}

fn end_of(log: &CommitLog) -> Cursor {
    Cursor { log: log.end().state().id.clone(), next: log.end().next() }
}

fn cursor_of(position: &str) -> Option<Cursor> {
    Cursor::of_position(&serde_json::from_str(position).ok()?)
}

/// Returns whether these are the splits of a job that follows a commit log.
pub(crate) fn tracks_commits(splits: &[SplitState]) -> bool {
    let mut shards = splits.iter().filter(|state| Shard::of_split(&state.split).is_some());
    shards.any(|state| cursor_of(&state.split.position).is_some())
}

/// Returns whether rows were removed from a table before the job with these shards read them.
pub(crate) fn has_missed_removal(shards: Vec<(Shard, String)>, log: &CommitLog) -> bool {
    let (end, state) = (end_of(log), log.end().state());
    let cursors = shards.into_iter().filter_map(|(_, position)| cursor_of(&position));
    let lost_until = state.removed_until.max(state.dropped_until);
    cursors.map(|cursor| cursor.next_in(&end)).any(|next| next > 0 && Some(next) <= lost_until)
}
