//! Finds the rows that were committed to a table since a job last looked.
//!
//! A job tracks commits and not files. Whether the rows of a commit are still in their own file or
//! in a compacted one, they are unread exactly if the commit is at or after the job's cursor.

use std::borrow::Cow;
use std::collections::{BTreeSet, HashMap};

use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::connector::{Split, SplitState};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::{Error, Result};
use rainstorm_table::commit::locations;
use rainstorm_table::commit::log::{CommitLog, Entry, Since};
use rainstorm_table::commit::provenance::{Provenance, Run, in_folder, stretches};
use rainstorm_table::commit::record::Origin;
use rainstorm_table::commit::snapshot::missing_file;
use rainstorm_table::commit::splice::extensions;
use rainstorm_table::selection::Selection;
use rainstorm_table::table_root::TableRoot;
use rainstorm_table::write::writer::join;

use super::known_files::{Committed, Cursor, KnownFiles};
use super::{Shard, version_of};
use crate::source::position::Position;
use crate::source::rank;

/// Searches a log for the rows that one worker has not read.
pub(crate) struct Unread<'a> {
    root: &'a TableRoot,
    known: Cow<'a, KnownFiles>,
    /// The part of the table that is read, unless it is read whole.
    selection: Option<&'a Selection>,
    /// The files that are known to exist.
    listed: HashMap<&'a Path, &'a ObjectMeta>,
}

/// Splits, each with the place of its first row.
type Found = Vec<(Origin, Split)>;

impl<'a> Unread<'a> {
    pub(crate) fn new(root: &'a TableRoot, known: &'a KnownFiles) -> Self {
        Self { root, known: Cow::Borrowed(known), selection: None, listed: HashMap::new() }
    }

    /// Searches for all rows of a selection, except those of adopted files. `listed` are the files
    /// that its path matches.
    pub(crate) fn of_selection(selection: &'a Selection, listed: &'a [ObjectMeta]) -> Self {
        Self {
            root: &selection.table,
            known: Cow::Owned(KnownFiles::unsharded()),
            selection: Some(selection),
            listed: listed.iter().map(|file| (&file.location, file)).collect(),
        }
    }

    /// Omits the rows that a worker has read, and those of other workers.
    pub(super) fn except(self, known: &'a KnownFiles) -> Self {
        Self { known: Cow::Borrowed(known), ..self }
    }

    /// Returns the splits in row order, and the cursor that follows them.
    pub(crate) async fn find(&self, log: &mut CommitLog) -> Result<(Vec<Split>, Cursor)> {
        let mut missed = BTreeSet::new();
        loop {
            let end = end_of(log);
            let (mut found, missing) = self.try_find(log, &end).await?;
            let lost = missing.iter().find(|name| missed.contains(*name));
            // A pattern or a directory has the files that exist, also if some were deleted by hand.
            if let Some(name) = lost.filter(|_| self.selection.is_none()) {
                return Err(missing_file(self.root, name));
            }
            if missing.is_subset(&missed) {
                found.sort_by_key(|(origin, _)| origin.order());
                return Ok((found.into_iter().map(|(_, split)| split).collect(), end));
            }
            // The files may have left the table since the log was read.
            missed = missing;
            log.refresh(self.root, Since::LastOverwrite).await?;
        }
    }

    /// Returns the splits, and the names of the files that are gone.
    async fn try_find(&self, log: &CommitLog, end: &Cursor) -> Result<(Found, BTreeSet<String>)> {
        let dropped_until = log.end().state().dropped_until;
        if self.known.next_commits(end).any(|next| next > 0 && Some(next) <= dropped_until) {
            return Err(missed_deletions(self.root));
        }
        let (mut found, mut missing) = (Vec::new(), BTreeSet::new());
        let Some(next) = self.known.next_commits(end).min().filter(|next| *next < end.next) else {
            return Ok((found, missing));
        };
        let entries = log.entries();
        let mut own =
            entries.iter().rev().filter(|it| !it.is_adopted).map(|it| extensions(it.name));
        let extensions = own.find(|it| !it.starts_with(".deleted")).unwrap_or_default();
        for entry in entries.iter().filter(|entry| entry.last_commit >= next) {
            if !self.add_entry(entry, extensions, end, &mut found).await? {
                missing.insert(entry.name.to_owned());
            }
        }
        Ok((found, missing))
    }

    /// Adds the unread rows of a file. Returns false if it is gone. `extensions` are those of the
    /// table's files.
    async fn add_entry(
        &self,
        entry: &Entry<'_>,
        extensions: &str,
        end: &Cursor,
        found: &mut Found,
    ) -> Result<bool> {
        let path = join(&self.root.path, entry.name)?;
        let mut is_whole = true;
        if let Some(selection) = self.selection {
            is_whole = selection.holds(&path);
            if entry.is_adopted || !(is_whole || selection.may_hold_inputs(entry, extensions)?) {
                return Ok(true);
            }
            if self.meta(&path).await?.is_none() {
                return Ok(false);
            }
        }
        if entry.rewritten.is_none() {
            return self.add_file(entry, &path, end, found).await;
        }
        // Reading an upsert again changes nothing, so a base file is always read whole.
        if entry.is_compacted_by_key()
            || (is_whole && self.known.lacks_all_from(entry.first_commit(), end))
        {
            found.push(self.split(&path, entry.origin, Position::default()));
            return Ok(true);
        }
        self.add_runs(entry, &path, end, found).await
    }

    /// Returns the metadata of a file, or `None` if it is gone.
    async fn meta(&self, path: &Path) -> Result<Option<ObjectMeta>> {
        match self.listed.get(path) {
            Some(file) => Ok(Some((*file).clone())),
            None => Ok(locations::open(self.root, path).await?.map(|(_, file)| file)),
        }
    }

    /// Adds a file that has not been compacted, if it is unread. Returns false if it is gone.
    async fn add_file(
        &self,
        entry: &Entry<'_>,
        path: &Path,
        end: &Cursor,
        found: &mut Found,
    ) -> Result<bool> {
        let Entry { bytes, origin, .. } = *entry;
        let is_listed = entry.is_adopted || self.selection.is_some();
        let file =
            Committed { name: hash(path), version: 0, commit: origin.commit, bytes, is_listed };
        if !is_listed && !self.known.needs_versions() {
            if self.known.lacks(file, end) {
                found.push(self.split(path, origin, Position::default()));
            }
            return Ok(true);
        }
        // Under a hidden name the file may have another version, and so another shard.
        let meta = match self.listed.get(path) {
            Some(meta) => Some((*meta).clone()),
            None => self.root.head(path).await?,
        };
        let Some(meta) = meta else { return Ok(false) };
        if meta.size > 0 && self.known.lacks(Committed { version: version_of(&meta), ..file }, end)
        {
            found.push(self.split(path, origin, Position::begin(&meta)));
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
        let partial = self.selection.filter(|selection| !selection.holds(path));
        let is_unread = |run: &Run| {
            let original = join(&self.root.path, &in_folder(entry.folder(), &run.span.file))?;
            let Run { version, bytes, origin, .. } = *run;
            let (name, is_listed) = (hash(&original), self.selection.is_some());
            let file = Committed { name, version, commit: origin.commit, bytes, is_listed };
            Ok(partial.is_none_or(|it| it.holds(&original)) && self.known.lacks(file, end))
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
            found.extend((start < until).then(|| self.split(path, first.origin, position)));
        }
        Ok(true)
    }

    fn split(&self, path: &Path, origin: Origin, position: Position) -> (Origin, Split) {
        let rank = rank::of_origin(origin, self.selection.is_some());
        let position = Position { rank, is_committed: true, ..position }.print();
        (origin, Split { id: path.to_string(), position })
    }
}

/// Returns the error for a follower that can no longer learn of some deletions.
pub(crate) fn missed_deletions(root: &TableRoot) -> Error {
    Error::Invalid(format!(
        "cannot follow the table at '{}': deletions that the job has not read were merged into \
         its base files; start the job again with --fresh",
        root.url()
    ))
}

/// Fails if rows have been taken out of a table since the `known` removal.
pub(super) fn check_removal(root: &TableRoot, log: &CommitLog, known: Option<u64>) -> Result<()> {
    if known.is_none_or(|known| known == log.end().state().last_removal.unwrap_or(0)) {
        return Ok(());
    }
    let url = root.url();
    Err(Error::Invalid(format!("cannot follow the table at '{url}': rows were removed from it")))
}

fn hash(path: &Path) -> u64 {
    hash_bytes(path.as_ref().as_bytes())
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

/// Returns the first commit that each shard has not discovered, or `None` if it has seen no log.
pub(crate) fn next_commits(splits: &[SplitState]) -> impl Iterator<Item = Option<u64>> {
    let shards = splits.iter().filter(|state| Shard::of_split(&state.split).is_some());
    shards.map(|state| cursor_of(&state.split.position).map(|cursor| cursor.next))
}
