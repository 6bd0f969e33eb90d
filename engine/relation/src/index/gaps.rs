//! Remembers the ranges of indexes that have only outdated entries, so that later readers skip those.
//!
//! A *gap* is a range in which some runs together have no row. Runs are immutable, so it stays a gap of every
//! snapshot whose first runs are those. A reader of such a snapshot searches only the later runs there. A flush
//! or a merge replaces runs, and the next reader must then pass the entries again. A relation is compacted once
//! its readers have passed enough of them.

use std::collections::BTreeSet;
use std::num::NonZero;
use std::sync::{Arc, Mutex, Weak};

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::timeline::Timestamp;
use tokio::sync::Notify;

use super::block::Block;
use super::cache::CacheKey;
use super::key::KeyRange;
use super::layout::Name;
use super::run::Run;
use crate::Snapshot;
use crate::stored::StoredFile;

/// The most indexes whose gaps are remembered, and the most gaps of each.
const INDEXES_MAX: NonZero<usize> = NonZero::new(1024).expect("not zero");
const GAPS_MAX: usize = 64;
/// A compaction is due once the passed entries are the rows in the files divided by this, and at least that many.
const ROWS_PER_WASTED_ENTRY: u64 = 4;
const WASTED_ENTRIES_MIN: u64 = 10_000;

type RunList = [(CacheKey, Run)];

/// A range in which the first `runs` runs have no row.
#[derive(Debug, Clone)]
pub(super) struct Gap {
    pub(super) range: KeyRange,
    pub(super) runs: usize,
}

/// Identifies a run without keeping its entries.
#[derive(Debug)]
enum RunId {
    File(CacheKey),
    /// The key of a change is its address, which a later change may get. That cannot happen to this one.
    Change(Weak<Block>),
}

impl RunId {
    fn of((key, run): &(CacheKey, Run)) -> Self {
        match (key, run) {
            (CacheKey::Change(..), Run::InMemory(block)) => Self::Change(Arc::downgrade(block)),
            _ => Self::File(*key),
        }
    }

    fn is(&self, (key, run): &(CacheKey, Run)) -> bool {
        match (self, run) {
            (Self::File(own), _) => own == key,
            (Self::Change(own), Run::InMemory(block)) => own.as_ptr() == Arc::as_ptr(block),
            (Self::Change(_), Run::Stored(_)) => false,
        }
    }
}

/// The gaps of one index, newest last.
#[derive(Debug, Default)]
struct IndexGaps {
    runs: Vec<RunId>,
    gaps: Vec<Gap>,
    /// The outdated entries that readers have passed since the last compaction was asked for.
    wasted_entries: u64,
}

impl IndexGaps {
    /// Returns how many of the first runs of a snapshot are the remembered ones.
    fn common_runs(&self, list: &RunList) -> usize {
        self.runs.iter().zip(list).take_while(|(known, run)| known.is(run)).count()
    }

    fn add(&mut self, range: KeyRange, list: &RunList) {
        let common = self.common_runs(list);
        if common < list.len() {
            self.gaps.retain(|gap| gap.runs <= common);
            self.runs.truncate(common);
            self.runs.extend(list[common..].iter().map(RunId::of));
        }
        let new = Gap { range, runs: list.len() };
        if self.gaps.iter().any(|gap| gap.runs == new.runs && gap.range.includes(&new.range)) {
            return;
        }
        self.gaps.retain(|gap| gap.runs > new.runs || !new.range.includes(&gap.range));
        self.gaps.drain(..self.gaps.len().saturating_sub(GAPS_MAX - 1));
        self.gaps.push(new);
    }
}

/// The relation whose index a reader reads.
#[derive(Debug)]
pub(super) struct Subject {
    url: String,
    wasted_entries_max: u64,
}

impl Subject {
    /// Returns `None` for a snapshot with uncommitted changes, whose runs no other reader has.
    pub(super) fn of(snapshot: &Snapshot) -> Option<Self> {
        let is_shared = snapshot.changes.last().is_none_or(|change| change.at != Timestamp::MAX);
        let rows: u64 = snapshot.files.list.iter().map(StoredFile::rows_or_bytes).sum();
        let wasted_entries_max = (rows / ROWS_PER_WASTED_ENTRY).max(WASTED_ENTRIES_MIN);
        is_shared.then(|| Self { url: snapshot.relation.url().to_owned(), wasted_entries_max })
    }
}

/// The gaps that the readers of one node have found, by the names of their layouts.
#[derive(Debug)]
pub(super) struct Gaps {
    indexes: Mutex<LruCache<Name, IndexGaps>>,
    /// The URLs of the relations that need a compaction.
    wasteful: Mutex<BTreeSet<String>>,
    pub(super) has_wasteful: Notify,
}

impl Gaps {
    pub(super) fn new() -> Self {
        let indexes = Mutex::new(LruCache::sparse(INDEXES_MAX));
        Self { indexes, wasteful: Mutex::default(), has_wasteful: Notify::new() }
    }

    /// Returns the gaps of an index that hold for a snapshot with these runs.
    pub(super) fn of(&self, layout: Name, list: &RunList) -> Vec<Gap> {
        let mut indexes = lock(&self.indexes);
        let Some(index) = indexes.get(&layout) else { return Vec::new() };
        let common = index.common_runs(list);
        index.gaps.iter().filter(|gap| gap.runs <= common).cloned().collect()
    }

    /// Notes that a range has no row in these runs, which a reader has learnt by passing some `entries`.
    pub(super) fn add(
        &self,
        subject: &Subject,
        layout: Name,
        list: &RunList,
        range: KeyRange,
        entries: u64,
    ) {
        let mut indexes = lock(&self.indexes);
        let index = indexes.get_or_insert_mut(layout, IndexGaps::default);
        index.add(range, list);
        index.wasted_entries += entries;
        if index.wasted_entries >= subject.wasted_entries_max {
            index.wasted_entries = 0;
            lock(&self.wasteful).insert(subject.url.clone());
            self.has_wasteful.notify_one();
        }
    }

    pub(super) fn take_wasteful(&self) -> BTreeSet<String> {
        std::mem::take(&mut lock(&self.wasteful))
    }
}
