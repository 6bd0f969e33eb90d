//! A relation in the leader's memory: its recent changes, its files and its readers.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::Duration;

use rainstorm_core::connector::timeline::Timestamp;
use rainstorm_relation::{Change, Files, Part, Snapshot};
use tokio::sync::{Mutex, RwLock, watch};

use super::record::{Entry, Stored};
use crate::schedule::RelationId;

/// The most bytes that the history of a relation has in memory, and in all.
const HISTORY_MEMORY_BYTES: u64 = 64 << 20;
const HISTORY_BYTES: u64 = 1 << 30;
/// The same for the default history, which any subscriber can cause.
const DEFAULT_HISTORY_MEMORY_BYTES: u64 = 8 << 20;
const DEFAULT_HISTORY_BYTES: u64 = 64 << 20;
/// What a change and a step count beyond their rows. Each summary repeats them.
const CHANGE_BYTES: u64 = 1024;
const STEP_BYTES: u64 = 128;

/// The size of changes that are kept apart.
#[derive(Default)]
pub(super) struct HistorySize {
    in_memory: u64,
    bytes: u64,
}

impl HistorySize {
    /// Adds a change, and returns whether all changes still fit.
    pub(super) fn add(&mut self, change: &Change) -> bool {
        let inline = change.parts.iter().filter(|part| matches!(part, Part::Rows(_)));
        self.in_memory += CHANGE_BYTES + STEP_BYTES * change.steps.len() as u64;
        self.in_memory += inline.map(Part::bytes).sum::<u64>();
        self.bytes += change.parts.iter().map(Part::bytes).sum::<u64>();
        self.in_memory <= HISTORY_MEMORY_BYTES && self.bytes <= HISTORY_BYTES
    }

    /// Adds the changes after `start`, newest first. Returns the timestamp of the first that does not fit.
    pub(super) fn add_until_full(
        &mut self,
        stored: &Stored,
        start: Timestamp,
    ) -> Option<Timestamp> {
        let mut kept = stored.changes.iter().rev().take_while(|change| change.at > start);
        let is_default = stored.has_default_history();
        kept.find(|change| !self.add(change) || is_default && self.exceeds_default())
            .map(|change| change.at)
    }

    fn exceeds_default(&self) -> bool {
        self.in_memory > DEFAULT_HISTORY_MEMORY_BYTES || self.bytes > DEFAULT_HISTORY_BYTES
    }
}

/// What the users of a relation share. `writers` is locked before `files`.
#[derive(Debug)]
pub(crate) struct Handle {
    pub(crate) url: String,
    /// Shared by writers that need no other row to stay as it is, and held alone by the others.
    pub(crate) writers: Arc<RwLock<()>>,
    /// Held while changes are merged or written to the files, and while the files are listed.
    pub(crate) files: Arc<Mutex<()>>,
    /// The timestamp of its last change, or [`Timestamp::MAX`] once it has been removed.
    pub(crate) changed: watch::Sender<Timestamp>,
    /// For a view, why it cannot follow its inputs any more.
    pub(crate) broken: watch::Sender<Option<String>>,
    /// Cloned by each job that overwrites the table.
    pub(crate) overwriters: Arc<()>,
}

/// The position of a subscriber or a cache.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Position {
    /// The timestamp of the last change that it has.
    pub(crate) changed: Timestamp,
    /// Whether it waits for changes, so that views tick at once.
    pub(crate) is_eager: bool,
    /// Whether it takes the changes of each timestamp apart.
    pub(crate) is_exact: bool,
}

/// Consecutive changes in memory that may be merged.
#[derive(Debug, Clone)]
pub(crate) struct Run {
    pub(crate) changes: Vec<Arc<Change>>,
    /// Whether the history or a subscriber needs each of them, so that none may cancel another.
    pub(crate) is_kept_apart: bool,
}

#[derive(Debug)]
#[expect(clippy::struct_excessive_bools, reason = "the flags are independent")]
pub(crate) struct Relation {
    pub(crate) id: RelationId,
    pub(crate) stored: Stored,
    pub(crate) handle: Arc<Handle>,
    /// Whether the log has its definition.
    pub(crate) is_recorded: bool,
    /// The timestamp from which on this leader has had it. Jobs may have written its files before.
    pub(crate) known_since: Timestamp,
    /// Its files from each timestamp on, oldest first. Empty until they have been listed.
    pub(crate) bases: Vec<(Timestamp, Arc<Files>)>,
    /// The lists of files that it has had. A reader *leases* one by keeping its snapshot.
    listed: Vec<Weak<Files>>,
    /// For an `http` table, the offset after its last row from each timestamp on.
    pub(crate) ends: Vec<(Timestamp, u64)>,
    pub(crate) followers: BTreeMap<u64, Position>,
    /// The numbers of the followers that serve a SUBSCRIBE.
    pub(crate) subscribers: BTreeSet<u64>,
    /// Since when its default history has had no subscriber.
    pub(crate) unsubscribed_since: Cell<Option<Duration>>,
    /// The rows that views have been given for their present ticks. All readers of a tick get the same files
    /// and changes, which are not deleted meanwhile.
    pub(crate) pinned: BTreeMap<Timestamp, Snapshot>,
    /// Its last change that a statement has read or waited for.
    pub(crate) shown: Cell<Timestamp>,
    /// The timestamps up to which flushes have tried to write its present files. Any of them may
    /// turn out to have succeeded.
    pub(super) attempts: BTreeSet<Timestamp>,
    /// On a replica, the ranges of timestamps whose changes the leader has merged. A flush may end anywhere else.
    pub(super) merged_by_leader: Option<Vec<(Timestamp, Timestamp)>>,
    /// Whether its files may have a commit that it has not seen.
    pub(crate) is_suspect: bool,
    /// Whether changes have been written to its files since their last compaction.
    pub(crate) needs_compaction: bool,
    /// Whether that round must drop all outdated rows, because they slow its readers down.
    pub(crate) has_wasteful_reads: bool,
    /// When its files get another round of compaction, in the time since the timeline was opened.
    pub(crate) second_round: Option<Duration>,
    /// The number of its flushes that no finished round of compaction has seen.
    pub(crate) uncompacted_flushes: u32,
    /// Whether its history has been shortened because of its size.
    pub(crate) is_history_full: bool,
    /// Whether it has become a successor under this leader, so that its switch may still move to its next tick.
    pub(crate) may_switch_later: bool,
    /// For a view that takes each refresh, whether too many have waited since its job was last told.
    pub(crate) has_merged_refreshes: Cell<bool>,
}

impl Relation {
    pub(super) fn new(
        id: RelationId,
        stored: Stored,
        is_recorded: bool,
        known_since: Timestamp,
    ) -> Self {
        let handle = Arc::new(Handle {
            url: stored.definition.url().to_owned(),
            writers: Arc::default(),
            files: Arc::default(),
            changed: watch::Sender::new(stored.changed),
            broken: watch::Sender::new(None),
            overwriters: Arc::default(),
        });
        let (ends, followers) = (vec![(Timestamp::default(), stored.rows)], BTreeMap::new());
        let is_log = stored.definition.is_log;
        let bases = Vec::from_iter(is_log.then(|| (Timestamp::default(), Arc::default())));
        Self {
            id,
            stored,
            handle,
            is_recorded,
            known_since,
            bases,
            listed: Vec::new(),
            ends,
            followers,
            subscribers: BTreeSet::new(),
            unsubscribed_since: Cell::default(),
            pinned: BTreeMap::new(),
            shown: Cell::default(),
            attempts: BTreeSet::new(),
            merged_by_leader: None,
            is_suspect: false,
            needs_compaction: false,
            has_wasteful_reads: false,
            second_round: None,
            uncompacted_flushes: 0,
            is_history_full: false,
            may_switch_later: false,
            has_merged_refreshes: Cell::default(),
        }
    }

    /// Returns its present files, once they have been listed.
    pub(crate) fn files(&self) -> Option<&Arc<Files>> {
        self.bases.last().map(|(_, files)| files)
    }

    /// Returns the first timestamp for which it has files. The files from before a foreign commit are
    /// not known if an earlier leader has left that commit to this one.
    pub(crate) fn readable_from(&self) -> Timestamp {
        self.bases.first().map_or_default(|(from, _)| *from)
    }

    /// Returns the first timestamp at which it is known to have had its present rows.
    pub(super) fn unchanged_since(&self) -> Timestamp {
        let known = self.stored.known_from().max(self.stored.changed);
        if self.stored.has_owner() { known } else { known.max(self.known_since) }
    }

    /// Returns what a flush up to a timestamp must write, if anything, and notes the attempt.
    pub(crate) fn begin_flush(&mut self, at: Timestamp) -> Option<Snapshot> {
        let snapshot = self.snapshot_with(Arc::clone(self.files()?), at);
        self.attempts.insert(snapshot.changes.last()?.at);
        Some(snapshot)
    }

    /// Notes files that have no foreign commit that it has not absorbed.
    pub(crate) fn rebase(&mut self, files: Arc<Files>) {
        if self.files().is_some_and(|known| known.at != files.at) {
            self.attempts.clear();
        }
        let mut absorbed = self.stored.changes.iter().filter(|change| change.is_stored);
        let from = absorbed.next_back().map_or(files.at, |change| change.at.max(files.at));
        // The files have every change that has been dropped.
        let from =
            self.bases.last().map_or(from, |(last, _)| from.max(*last)).max(self.stored.lost_until);
        self.bases.retain(|(earlier, _)| *earlier < from);
        self.listed
            .retain(|known| known.strong_count() > 0 && known.as_ptr() != Arc::as_ptr(&files));
        self.listed.push(Arc::downgrade(&files));
        self.bases.push((from, files));
        // The timeline may have forgotten the relation since those changes.
        self.stored.changed = self.stored.changed.max(from);
    }

    /// Returns the lists of files that readers hold.
    pub(crate) fn leased(&self) -> impl Iterator<Item = Arc<Files>> {
        let is_leased = |listed: &&Weak<Files>| {
            let own = self.bases.iter().filter(|(_, files)| Arc::as_ptr(files) == listed.as_ptr());
            listed.strong_count() > own.count()
        };
        self.listed.iter().filter(is_leased).filter_map(Weak::upgrade)
    }

    /// Returns whether a reader holds files that may have been replaced.
    pub(crate) fn has_outdated_lease(&self) -> bool {
        self.leased().any(|leased| self.files().is_none_or(|files| !Arc::ptr_eq(files, &leased)))
    }

    /// Returns the changes that its files lack, or may lack if they have not been listed.
    pub(crate) fn unstored(&self) -> impl Iterator<Item = &Arc<Change>> {
        let stored = self.files().map_or_default(|files| files.at);
        self.stored.between(stored, Timestamp::MAX).filter(|change| !change.is_stored)
    }

    /// Returns whether this is a replica, and the leader may yet flush one change without the next.
    pub(super) fn may_be_flushed_apart(&self, one: &Change, next: &Change) -> bool {
        self.merged_by_leader.as_ref().is_some_and(|merged| {
            !merged.iter().any(|(first, last)| *first <= one.first_at && next.at <= *last)
        })
    }

    /// Replaces a run of its changes by one with these parts, unless the run has been dropped.
    pub(crate) fn replace(&mut self, Run { changes: run, is_kept_apart }: &Run, parts: Vec<Part>) {
        let (Some(first), Some(last)) = (run.first(), run.last()) else { return };
        let changes = &mut self.stored.changes;
        let Some(start) = changes.iter().position(|change| Arc::ptr_eq(change, first)) else {
            return;
        };
        let is_update = run.iter().any(|change| change.is_update);
        let steps = run.iter().filter(|_| *is_kept_apart).flat_map(|it| it.each_step()).collect();
        let merged =
            Change { first_at: first.first_at, parts, is_update, steps, ..Change::clone(last) };
        changes.drain(start + 1..start + run.len());
        changes[start] = Arc::new(merged);
    }

    /// Returns the entry that records its definition.
    pub(crate) fn definition_entry(&self) -> (String, Entry) {
        let Stored { definition, foreign, rows, .. } = &self.stored;
        let (definition, foreign, rows) = (Arc::clone(definition), *foreign, *rows);
        (self.handle.url.clone(), Entry::Define { definition, foreign, rows })
    }

    /// Notes that the record at a timestamp has its definition.
    pub(super) fn note_recorded(&mut self, at: Timestamp) {
        if !std::mem::replace(&mut self.is_recorded, true) {
            self.known_since = at;
        }
    }

    /// Shows an entry that has been applied to its readers, and wakes those that wait for it.
    pub(super) fn publish(&mut self, entry: &Entry, at: Timestamp) {
        let (rows, changed) = (self.stored.rows, self.stored.changed);
        if self.ends.last().is_some_and(|(_, end)| *end != rows) {
            let is_write = matches!(entry, Entry::Write { .. });
            self.ends.retain(|(from, _)| is_write && *from < at);
            self.ends.push((if is_write { at } else { Timestamp::default() }, rows));
        }
        // After its end, its cursors continue with its successor.
        let has_ended = matches!(entry, Entry::End);
        let differs = |last: &mut Timestamp| std::mem::replace(last, changed) != changed;
        self.handle.changed.send_if_modified(|last| differs(last) || has_ended);
    }

    /// Forgets the files that cannot be read without the lost changes up to a timestamp.
    pub(super) fn drop_bases_before(&mut self, until: Timestamp) {
        let last = self.bases.last().map_or(until, |(from, _)| until.min(*from));
        self.bases.retain(|(from, _)| *from >= last);
    }

    /// Returns the entries that must precede its first one.
    pub(crate) fn definition_entries(&self) -> Vec<(String, Entry)> {
        Vec::from_iter((!self.is_recorded).then(|| self.definition_entry()))
    }

    /// Returns its rows with the changes up to a timestamp.
    pub(crate) fn snapshot(&self, at: Timestamp) -> Option<Snapshot> {
        let (from, files) = self.bases.iter().rfind(|(from, _)| *from <= at)?;
        let mut snapshot = self.snapshot_with(Arc::clone(files), at);
        if at < self.stored.changed {
            snapshot.changed = self.stored.between(*from, at).last().map_or(*from, |last| last.at);
        }
        Some(snapshot)
    }

    /// Returns the rows of these files, with the changes up to a timestamp that they lack.
    pub(crate) fn snapshot_with(&self, files: Arc<Files>, at: Timestamp) -> Snapshot {
        let changes = self.stored.between(files.at, at).filter(|change| !change.is_stored);
        Snapshot {
            relation: Arc::clone(&self.stored.definition),
            changed: self.stored.changed.min(at),
            changes: changes.cloned().collect(),
            end_row: self.end_row(at),
            files,
        }
    }

    /// Returns the positions of the jobs, subscribers and caches that can still follow it.
    pub(crate) fn followed_at(&self) -> impl Iterator<Item = Timestamp> {
        let positions = self.followers.values().map(|position| position.changed);
        let positions = positions.chain(self.stored.cursors.values().flatten().copied());
        positions.filter(|changed| *changed >= self.stored.lost_until)
    }

    /// Returns whether its history or a subscriber needs each change apart.
    pub(crate) fn is_read_apart(&self) -> bool {
        self.stored.history.is_some() || self.followers.values().any(|position| position.is_exact)
    }

    /// Returns the timestamp after which its history or a subscriber needs each change apart.
    pub(crate) fn kept_apart_after(&self, now: Timestamp) -> Timestamp {
        let exact = self.followers.values().filter(|it| it.is_exact).map(|it| it.changed);
        exact.chain(self.stored.history.map(|it| it.start(now))).min().unwrap_or(Timestamp::MAX)
    }

    /// Shortens its history to what fits, and returns the timestamp after which that has every change.
    fn fit_history(&mut self, now: Timestamp) -> Option<Timestamp> {
        let start = self.stored.history?.start(now);
        let Some(since) = HistorySize::default().add_until_full(&self.stored, start) else {
            return Some(start);
        };
        if !std::mem::replace(&mut self.is_history_full, true) && !self.stored.has_default_history()
        {
            let table = &self.stored.definition.name;
            tracing::warn!(
                table,
                "the history is shorter than its setting, because it is too large"
            );
        }
        self.stored.history.as_mut()?.since = since;
        Some(since)
    }

    /// For an `http` table, returns the offset after its last row at a timestamp.
    pub(crate) fn end_row(&self, at: Timestamp) -> u64 {
        self.ends.iter().rfind(|(from, _)| *from <= at).map_or(0, |(_, end)| *end)
    }

    /// Drops the files and changes that nobody needs, and returns those changes. The relation is read
    /// with all its changes or at the `held` timestamps, and views have read it up to `positions`.
    pub(super) fn trim(
        &mut self,
        held: &BTreeSet<Timestamp>,
        positions: &BTreeSet<Timestamp>,
        now: Timestamp,
    ) -> Vec<Arc<Change>> {
        let history = self.fit_history(now);
        self.pinned.retain(|tick, _| held.contains(tick));
        retain_needed(&mut self.bases, held);
        retain_needed(&mut self.ends, held);
        let Some((from, files)) = self.bases.first() else { return Vec::new() };
        // The views of an `http` table read its files if they have to.
        let held = held.range(self.stored.lost_until..).next();
        let views =
            positions.range(self.stored.lost_until..).next().into_iter().chain(held).copied();
        let views = views.filter(|_| !self.stored.definition.is_log);
        let read = self.followed_at().chain(views).chain(history).min().unwrap_or(Timestamp::MAX);
        let is_needless = |change: &&Arc<Change>| {
            change.at <= read.min(if change.is_stored { *from } else { files.at })
        };
        let count = self.stored.changes.iter().take_while(is_needless).count();
        let dropped: Vec<_> = self.stored.changes.drain(..count).collect();
        let last = dropped.last().map_or_default(|change| change.at);
        self.stored.lost_until = self.stored.lost_until.max(last);
        dropped
    }
}

/// Keeps the last value of a history, and those that are in effect at the `held` timestamps.
fn retain_needed<T>(history: &mut Vec<(Timestamp, T)>, held: &BTreeSet<Timestamp>) {
    let ends: Vec<_> = history.iter().skip(1).map(|(from, _)| *from).collect();
    let mut ends = ends.into_iter();
    history
        .retain(|(from, _)| ends.next().is_none_or(|end| held.range(*from..end).next().is_some()));
}
