//! The list of a relation's files at one commit.

use std::collections::{BTreeMap, HashMap};

use object_store::ObjectMeta;
use rainstorm_core::Result;
use rainstorm_core::connector::Split;
use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_filesystem::source::position::Position;
use rainstorm_table::commit::log::{CommitLog, Entry};
use rainstorm_table::commit::record::{Author, folder_of};
use rainstorm_table::compaction::keyed::has_only_deletions;
use rainstorm_table::table_root::{TableRoot, is_hidden};
use rainstorm_table::write::writer::join;
use serde::{Deserialize, Serialize};

/// The files of a relation after one commit of its log. The default has none.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct Files {
    /// They have the changes up to this timestamp.
    pub at: Timestamp,
    /// The number of the last *foreign commit* plus one, or 0 if there is none. A foreign commit
    /// changes the rows, and was not made by [`StoredTable::store`](super::StoredTable::store).
    pub foreign: u64,
    /// The number of the next commit.
    #[serde(default)]
    next_commit: u64,
    /// The last commit that took rows out of the files.
    #[serde(default)]
    last_removal: Option<u64>,
    /// In the order of their rows.
    #[serde(default)]
    pub(crate) list: Vec<StoredFile>,
}

/// A file of a relation.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredFile {
    pub(crate) name: String,
    /// Not known for the files of other programs.
    pub(crate) rows: Option<u64>,
    pub(crate) bytes: u64,
    /// The first and the last commit that it has rows of.
    commits: (u64, u64),
    writer: Writer,
}

/// What wrote a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Writer {
    /// A job, or a concatenation. A key may occur several times.
    Job,
    /// Another program, which may spell the folder of a partition in its own way.
    Other,
    /// The flush with this commit. Its files have each key once.
    Flush(u64),
    /// The compaction by key whose last input had this commit and index. Its files have each key
    /// once.
    Base(u64, u64),
    /// A compaction by key, for the followers that need its deletions.
    Deletions,
}

/// How a scan by key treats a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// No earlier file has one of its keys, and it has each of them once.
    Base,
    /// Its lines may replace earlier ones.
    Delta,
    /// It has only deletions, and there is no earlier row.
    Needless,
}

impl StoredFile {
    fn of(entry: &Entry<'_>) -> Self {
        let Entry { origin, rows, bytes, .. } = *entry;
        let writer = match () {
            () if entry.is_adopted => Writer::Other,
            () if has_only_deletions(entry) => Writer::Deletions,
            () if entry.is_compacted_by_key() => Writer::Base(origin.commit, origin.index),
            () if entry.author.is_some_and(Author::is_flush) => Writer::Flush(origin.commit),
            () => Writer::Job,
        };
        let commits = (entry.first_commit(), entry.last_commit);
        Self { name: entry.name.to_owned(), rows, bytes, commits, writer }
    }

    /// Returns a text that no file with other rows has in its relation.
    pub(crate) fn identity(&self) -> String {
        format!("{} {} {} {}", self.name, self.bytes, self.commits.0, self.commits.1)
    }

    /// Returns its number of rows, or an estimate that is 0 only for an empty file.
    pub(crate) fn rows_or_bytes(&self) -> u64 {
        self.rows.unwrap_or(self.bytes)
    }

    /// Returns the split that reads it. `rank` is its place among the files.
    pub(crate) fn split(&self, root: &TableRoot, rank: usize) -> Result<Split> {
        let position = Position { rank: rank as i64, is_committed: true, ..Position::default() };
        Ok(Split { id: join(&root.path, &self.name)?.into(), position: position.print() })
    }
}

impl Files {
    /// Returns no files, which have the changes up to a timestamp.
    pub fn empty_at(at: Timestamp) -> Self {
        Self { at, ..Self::default() }
    }

    /// Returns whether a compaction has kept only the last version of each key in some of them.
    pub fn is_compacted_by_key(&self) -> bool {
        self.list.iter().any(|file| matches!(file.writer, Writer::Base(..)))
    }

    /// Returns their names in the directory of their relation.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.list.iter().map(|file| file.name.as_str())
    }

    /// Returns the sum of their sizes.
    pub fn bytes(&self) -> u64 {
        self.list.iter().map(|file| file.bytes).sum()
    }

    /// Returns whether a commit since `before` has taken rows out of the files. It has then left
    /// files that maintenance must delete after their grace period.
    pub fn has_removal_since(&self, before: &Self) -> bool {
        self.last_removal != before.last_removal
    }

    pub(super) fn of_log(log: &CommitLog) -> Self {
        let state = log.end().state();
        Self {
            at: Timestamp(state.flushed_until.unwrap_or(0)),
            foreign: state.last_foreign.map_or(0, |number| number + 1),
            next_commit: log.end().next(),
            last_removal: state.last_removal,
            list: log.entries().iter().map(StoredFile::of).collect(),
        }
    }

    /// Returns the files of a directory without a log.
    pub(super) fn of_listing(listing: BTreeMap<String, ObjectMeta>) -> Self {
        let file = |(name, meta): (String, ObjectMeta)| StoredFile {
            name,
            rows: None,
            bytes: meta.size,
            commits: (0, 0),
            writer: Writer::Other,
        };
        let visible = listing.into_iter().filter(|(name, _)| !is_hidden(name));
        Self { list: visible.map(file).collect(), ..Self::default() }
    }

    /// Returns some of the files.
    pub(crate) fn with(&self, list: Vec<StoredFile>) -> Self {
        Self { list, ..*self }
    }

    /// Returns the files that pass a test.
    pub(super) fn selected(&self, test: impl Fn(&StoredFile) -> bool) -> Self {
        self.with(self.list.iter().filter(|file| test(file)).cloned().collect())
    }

    /// Returns the files with the rows that were appended since `before`. Returns `None` if rows were
    /// removed, or if a compaction has merged new rows with old ones.
    pub(super) fn appended_since(&self, before: &Self) -> Option<Self> {
        let next = before.next_commit;
        let is_append = !self.has_removal_since(before)
            && self.next_commit >= next
            && (next > 0 || before.list.is_empty())
            && self.list.iter().all(|file| file.commits.0 >= next || file.commits.1 < next);
        is_append.then(|| self.selected(|file| file.commits.0 >= next))
    }

    /// Returns whether equal rows, or the lines of one key, are always in the same folder. Partition
    /// columns belong to the key.
    pub(super) fn has_separate_folders(&self) -> bool {
        self.list.iter().all(|file| file.writer != Writer::Other)
    }

    /// Divides the files into groups that have no key in common.
    pub(crate) fn groups(&self) -> Vec<Self> {
        let are_separate = self.has_separate_folders();
        let mut groups: BTreeMap<&str, Vec<StoredFile>> = BTreeMap::new();
        for file in &self.list {
            let folder = if are_separate { folder_of(&file.name) } else { "" };
            groups.entry(folder).or_default().push(file.clone());
        }
        groups.into_values().map(|list| self.with(list)).collect()
    }

    /// Returns the files that decide the rows. The others have only deletions for followers.
    pub(crate) fn needed(&self) -> impl Iterator<Item = &StoredFile> {
        let has_deletions = self.list.iter().any(|file| file.writer == Writer::Deletions);
        let mut roles = if has_deletions { self.roles() } else { Vec::new() }.into_iter();
        self.list.iter().filter(move |_| roles.next() != Some(Role::Needless))
    }

    /// Returns the role of each file of a relation with a key.
    pub(crate) fn roles(&self) -> Vec<Role> {
        let are_separate = self.has_separate_folders();
        // For each group that has a file, the writer of its base while that may continue.
        let mut bases: HashMap<&str, Option<Writer>> = HashMap::new();
        let mut roles = Vec::with_capacity(self.list.len());
        for file in &self.list {
            let folder = if are_separate { folder_of(&file.name) } else { "" };
            if file.writer == Writer::Deletions && !bases.contains_key(folder) {
                roles.push(Role::Needless);
                continue;
            }
            let is_unique = matches!(file.writer, Writer::Flush(_) | Writer::Base(..));
            let base = bases.entry(folder).or_insert(is_unique.then_some(file.writer));
            *base = base.filter(|writer| *writer == file.writer);
            roles.push(if base.is_some() { Role::Base } else { Role::Delta });
        }
        roles
    }
}
