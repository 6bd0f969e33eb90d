//! Follows the commits of a table without a job, and tells how far a job has followed them.

use std::collections::{BTreeMap, VecDeque};

use arrow::array::RecordBatch;
use rainstorm_core::Result;
use rainstorm_core::connector::{
    ConnectorContext, Read, Source as _, Split, SplitReader, SplitState, TableOptions,
};
use rainstorm_macros::boxed;
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::options::Options;
use rainstorm_table::table_root::TableRoot;

use super::source::position::Position;
use super::source::rank::place_of;
use super::source::sequence::unpacked;
use super::watch::monitor::{KnownFiles, Unread, next_commits};
use super::{FilesystemSource, is_read_once};

type Values = BTreeMap<String, String>;

fn root_of(options: &Values, context: &ConnectorContext) -> Result<TableRoot> {
    TableRoot::resolve(&Options::parse(options)?.path, &context.for_table(options).storage)
}

/// Returns whether a table has a commit log, or is a directory that has no files yet.
///
/// # Errors
/// `Invalid` or `Storage` if its files cannot be listed.
#[boxed]
pub async fn is_written_by_jobs(options: &Values, context: &ConnectorContext) -> Result<bool> {
    if is_read_once(options) {
        return Ok(false);
    }
    let (root, mut log) = (root_of(options, context)?, CommitLog::default());
    let files = root.files_so_far(&mut log).await?;
    let name = root.path.filename().unwrap_or_default();
    Ok(!log.is_empty() || (files.is_empty() && !root.is_pattern() && !name.contains('.')))
}

/// The facts of a commit log that decide whether a follower can continue.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub struct History {
    /// The last commit that took rows out of the table, or 0. A follower gets no retractions for
    /// those rows.
    pub last_removal: u64,
    /// The number of the next commit.
    #[doc(hidden)]
    pub end: u64,
    is_empty: bool,
    dropped_until: Option<u64>,
}

impl History {
    /// Reads the log of the table with these options.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if it cannot be read.
    #[boxed]
    pub async fn read(options: &Values, context: &ConnectorContext) -> Result<Self> {
        let log = CommitLog::list(&root_of(options, context)?, Since::LastOverwrite).await?;
        let state = log.end().state();
        Ok(Self {
            last_removal: state.last_removal.unwrap_or(0),
            end: log.end().next(),
            is_empty: log.is_empty(),
            dropped_until: state.dropped_until,
        })
    }

    /// Returns whether compaction dropped deletions before the follower with these splits read
    /// them.
    #[must_use]
    pub fn is_ahead_of(&self, splits: &[SplitState]) -> bool {
        let splits = &unpacked(splits);
        let undiscovered = next_commits(splits).flatten().filter(|next| *next > 0);
        undiscovered.chain(unread_commits(splits)).any(|next| Some(next) <= self.dropped_until)
    }

    /// Returns the number of commits that the follower with these splits has discovered, or `None`
    /// if it has yet to look at the table.
    #[must_use]
    pub fn discovered_by(&self, splits: &[SplitState]) -> Option<u64> {
        let shards: Option<Vec<u64>> = next_commits(&unpacked(splits)).collect();
        if self.is_empty { Some(0) } else { shards?.into_iter().max() }
    }
}

/// Returns whether these are the splits of a source that follows its table.
#[doc(hidden)]
#[must_use]
pub fn is_following(splits: &[SplitState]) -> bool {
    next_commits(&unpacked(splits)).next().is_some()
}

/// Returns whether the follower with these splits has read the rows of the commits before `end`.
#[must_use]
pub fn has_read(splits: &[SplitState], end: u64) -> bool {
    let splits = &unpacked(splits);
    let undiscovered = next_commits(splits).map(Option::unwrap_or_default);
    undiscovered.chain(unread_commits(splits)).all(|next| next >= end)
}

/// Returns the commits of the files that have been discovered and not finished.
fn unread_commits(splits: &[SplitState]) -> impl Iterator<Item = u64> {
    let unfinished = splits.iter().filter(|state| !state.finished);
    let positions = unfinished.filter_map(|state| Position::parse(&state.split.position).ok());
    positions.filter(|it| it.is_committed && !it.ended).map(|it| place_of(it.rank).0)
}

/// Reads the rows that one job commits to a table, in their order. An upsert may be read again.
pub struct Feed {
    source: FilesystemSource,
    root: TableRoot,
    log: CommitLog,
    known: KnownFiles,
    unread: VecDeque<Split>,
    reader: Option<Box<dyn SplitReader>>,
}

impl std::fmt::Debug for Feed {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Feed").field("place", &self.root).finish_non_exhaustive()
    }
}

impl Feed {
    /// Creates a feed that has read nothing.
    ///
    /// # Errors
    /// `Invalid` if the options are.
    pub fn new(table: &TableOptions, context: &ConnectorContext) -> Result<Self> {
        Ok(Self {
            source: FilesystemSource::new(&table.source_spec("filesystem"), context)?,
            root: root_of(&table.options, context)?,
            log: CommitLog::default(),
            known: KnownFiles::unsharded(),
            unread: VecDeque::new(),
            reader: None,
        })
    }

    /// Finds the rows that were committed since the last call, and returns the number of the last
    /// checkpoint that has committed any. Returns `None` if the reader has fallen so far behind that
    /// changes are lost.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if the log cannot be read.
    #[boxed]
    pub async fn advance(&mut self) -> Result<Option<u64>> {
        let next = self.log.end().next();
        self.log.refresh(&self.root, Since::Beginning).await?;
        let state = self.log.end().state();
        if next > 0 && Some(next) <= state.dropped_until.max(state.last_removal) {
            return Ok(None);
        }
        let (splits, reached) = Unread::new(&self.root, &self.known).find(&mut self.log).await?;
        self.known.advance(&reached);
        self.unread.extend(splits);
        Ok(Some(self.log.end().highest_epoch()))
    }

    /// Returns the next of the rows that [`advance`](Self::advance) has found, or `None` after the
    /// last.
    ///
    /// # Errors
    /// `Invalid` or `Storage` if a file cannot be read.
    #[boxed]
    pub async fn read(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(reader) = &mut self.reader
                && let Read::Rows(rows) = reader.read().await?
            {
                return Ok(Some(rows));
            }
            self.reader = None;
            let Some(split) = self.unread.pop_front() else { return Ok(None) };
            self.reader = Some(self.source.open(&split).await?);
        }
    }
}
