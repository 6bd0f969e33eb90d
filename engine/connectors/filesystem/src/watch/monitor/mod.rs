//! Polls a table for new files.

mod commits;
mod known_files;
#[cfg(test)]
mod tests;

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use async_trait::async_trait;
use object_store::ObjectMeta;
use rainstorm_core::connector::{Split, SplitState, Watch};
use rainstorm_core::format::notes::{InputNotes, Note};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::sync::lock;
use rainstorm_core::time::{ClockRef, Instant, TimestampMs};
use rainstorm_core::{Error, Result};
use rainstorm_table::commit::log::{CommitLog, Since};
use rainstorm_table::commit::names::is_rewritten;
use rainstorm_table::selection::Selection;
use rainstorm_table::table_root::{Listing, TableRoot, version_hash};

use self::commits::check_removal;
pub(crate) use self::commits::{
    Unread, has_missed_removal, missed_deletions, next_commits, tracks_commits,
};
use self::known_files::Cursor;
pub(crate) use self::known_files::KnownFiles;
use crate::source::position::Position;
use crate::source::skipped;

/// Suffixes that upload tools and browsers give to a file until it is complete, in lower case.
const TEMPORARY_SUFFIXES: [&str; 11] = [
    "._copying_",
    ".crdownload",
    ".download",
    ".filepart",
    ".inprogress",
    ".part",
    ".partial",
    ".temp",
    ".tmp",
    ".upload",
    ".uploading",
];
/// How long a file with such a suffix must stay unchanged before it is read under that name.
const TEMPORARY_MS: i64 = 10 * 60 * 1000;

/// The prefix of the ids of placeholder splits. No file path begins with it.
const UNKNOWN: &str = "/new files/";

/// A hash partition of a table's files. Each worker watches for the files of its own shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Shard {
    number: u64,
    of: u64,
}

impl Shard {
    /// The number of shards if the rows need not be read in time order.
    const MANY: u64 = 16;

    /// Returns whether a file belongs to this shard.
    pub(crate) fn holds(self, hash: u64) -> bool {
        hash % self.of == self.number
    }

    /// Returns the placeholder split that holds the shard's state.
    pub(crate) fn split(self, known: String) -> Split {
        Split { id: format!("{UNKNOWN}{} of {}", self.number, self.of), position: known }
    }

    fn of_split(split: &Split) -> Option<Self> {
        let (number, of) = split.id.strip_prefix(UNKNOWN)?.split_once(" of ")?;
        Some(Self { number: number.parse().ok()?, of: of.parse().ok().filter(|of| *of > 0)? })
    }
}

/// Returns the initial placeholder splits; just one if `is_one` is set. A table with a watermark
/// needs a single shard: workers would discover files at different times and make each other's rows
/// late.
pub(crate) fn unknown(is_one: bool) -> Vec<Split> {
    let of = if is_one { 1 } else { Shard::MANY };
    (0..of).map(|number| Shard { number, of }.split(String::new())).collect()
}

/// Returns whether any of these splits is a placeholder.
pub(crate) fn has_shards(splits: &[SplitState]) -> bool {
    splits.iter().any(|state| Shard::of_split(&state.split).is_some())
}

/// Removes the placeholder splits, and returns each one's shard and state.
pub(crate) fn take_shards(splits: &mut Vec<SplitState>) -> Vec<(Shard, String)> {
    let shards = splits.extract_if(.., |state| Shard::of_split(&state.split).is_some());
    shards
        .filter_map(|state| Some((Shard::of_split(&state.split)?, state.split.position)))
        .collect()
}

pub(crate) fn malformed_shard(position: &str) -> Error {
    Error::Restore {
        what: format!("source position {position}"),
        reason: "it is not a valid list of known files".to_owned(),
    }
}

/// How far wall-clock time may deviate from elapsed time before the clock counts as adjusted.
const DRIFT_MAX_MS: u64 = 1000;

/// Schedules one poll per interval.
pub(crate) struct Poller {
    clock: ClockRef,
    interval: Duration,
    last: Mutex<Option<(Instant, TimestampMs)>>,
}

impl Poller {
    pub(crate) fn new(clock: ClockRef, interval: Duration) -> Self {
        Self { clock, interval, last: Mutex::default() }
    }

    /// Returns a poller with the same interval, whose first poll is due at once.
    pub(crate) fn restarted(&self) -> Self {
        Self::new(Arc::clone(&self.clock), self.interval)
    }

    pub(crate) fn now(&self) -> Instant {
        self.clock.instant()
    }

    /// Waits for the next poll and returns the wall-clock time. Returns `None` if the clock was
    /// adjusted since the last poll, because file ages are then unreliable.
    pub(crate) async fn next(&self) -> Option<TimestampMs> {
        let last = *lock(&self.last);
        if let Some((last, _)) = last {
            self.clock.sleep_until(last + self.interval).await;
        }
        let (now, now_ms) = (self.clock.instant(), self.clock.now_ms());
        *lock(&self.last) = Some((now, now_ms));
        let was_set = last.is_some_and(|(last, last_ms)| {
            let passed_ms = now.since(last).as_millis() as i64;
            (now_ms - last_ms).abs_diff(passed_ms) > DRIFT_MAX_MS
        });
        (!was_set).then_some(now_ms)
    }
}

/// Polls for new files.
///
/// A file is read once it has been unchanged for an interval, so that it is not read while it is
/// being copied. After that it may be renamed, but it must not change. A table with a commit log
/// is followed by its commits instead.
pub(crate) struct DirectoryMonitor {
    root: TableRoot,
    poller: Poller,
    /// The last removal of rows that the job knows of, if it must not read past another.
    last_removal: Option<u64>,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    known: KnownFiles,
    /// The files of the last poll: the hash of each file's version, by the hash of its name.
    seen: HashMap<u64, u64>,
    log: CommitLog,
    /// The table that the path selects from, with its log.
    selection: Option<(Selection, CommitLog)>,
    has_looked: bool,
    /// Whether the last poll has left out a file that may still be written.
    has_incomplete: bool,
    /// How far the last poll has read the commit log, until its splits are added.
    reached: Option<Cursor>,
    notes: InputNotes,
}

impl State {
    /// Records how far a poll has read the commit log, and warns if that log has replaced another.
    fn reach(&mut self, end: Cursor) {
        if self.known.has_read_other_log(&end) {
            let text = "it has been rewritten or created again, so the job reads it from the \
                        beginning and may repeat rows";
            self.notes.add("another log".to_owned(), Note::Warning(text.to_owned()));
        }
        self.reached = Some(end);
    }
}

impl std::fmt::Debug for DirectoryMonitor {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("DirectoryMonitor").field("place", &self.root).finish_non_exhaustive()
    }
}

impl DirectoryMonitor {
    /// Restores the state from the placeholder splits, and removes them from `splits`.
    pub(crate) fn new(
        root: TableRoot,
        poller: Poller,
        splits: &mut Vec<SplitState>,
    ) -> Result<Self> {
        let known = KnownFiles::restore(take_shards(splits))?;
        let state = State {
            known,
            seen: HashMap::new(),
            log: CommitLog::default(),
            selection: None,
            has_looked: false,
            has_incomplete: false,
            reached: None,
            notes: InputNotes::default(),
        };
        Ok(Self { root, poller, last_removal: None, state: Mutex::new(state) })
    }

    /// Makes it fail if the table's last removal of rows is not `known`.
    pub(crate) fn until_removal(self, known: Option<u64>) -> Self {
        Self { last_removal: known, ..self }
    }

    /// Returns the splits that a new job begins with; see [`unknown`].
    pub(crate) fn unknown(is_one: bool) -> Vec<Split> {
        let position = KnownFiles::none();
        unknown(is_one)
            .into_iter()
            .map(|split| Split { position: position.clone(), ..split })
            .collect()
    }

    /// Selects the unknown files of a listing that may be read now, each with its rank.
    fn sort_out(
        &self,
        files: Vec<ObjectMeta>,
        now: Option<TimestampMs>,
    ) -> Result<Vec<(i64, ObjectMeta)>> {
        let state = &mut *lock(&self.state);
        let name_of = |file: &ObjectMeta| hash_bytes(file.location.as_ref().as_bytes());
        let seen: HashMap<_, _> = files.iter().map(|it| (name_of(it), version_hash(it))).collect();
        let vanished = state.known.vanished(&seen);
        let mut found = Vec::new();
        state.has_incomplete = false;
        let has_begun = state.has_looked || !state.known.is_empty();
        for file in files {
            let (name, version) = (name_of(&file), version_hash(&file));
            let before = state.seen.get(&name);
            match state.known.is_unchanged(name, version) {
                Some(true) => continue,
                Some(false) if before.is_some() || !state.has_looked => {
                    return Err(self.changed(&file));
                }
                // A new file has reused the name of a removed one.
                Some(false) | None => state.known.remove(name),
            }
            // Without an etag, two files with equal size and time would be indistinguishable.
            if file.e_tag.is_some() && vanished.contains(version) {
                state.known.insert(name, version);
                continue;
            }
            let is_own = state.known.is_own(name, version);
            if is_own && has_begun && before.is_none() && is_rewritten(file.location.as_ref()) {
                return Err(compacted(&self.root, &file));
            }
            // A compacted file is complete when it appears.
            let is_complete = is_rewritten(file.location.as_ref())
                || self.is_complete(&file, before == Some(&version), now);
            state.has_incomplete |= is_own && !is_complete;
            if is_own && is_complete && file.size > 0 {
                found.push((file.last_modified.timestamp_micros(), file));
            }
        }
        // An empty directory may be an unavailable mount.
        if !seen.is_empty() && state.has_looked {
            // A file stays known for one more poll: a listing may miss both names of a renamed
            // file.
            state.known.retain(|name| seen.contains_key(&name) || state.seen.contains_key(&name));
        }
        state.seen = seen;
        state.has_looked = true;
        Ok(found)
    }

    /// Reads the new commits, if the table has a log, or else lists the table's files.
    async fn list(&self, log: &mut CommitLog) -> Result<Vec<ObjectMeta>> {
        if !log.is_empty() {
            log.refresh(&self.root, Since::LastOverwrite).await?;
        }
        if !log.is_empty() {
            return Ok(Vec::new());
        }
        let Listing { files, skipped } = self.root.listing(log).await?;
        Ok(files.into_iter().chain(skipped).collect())
    }

    /// Returns the splits of the rows that were committed since the last poll.
    async fn committed(&self, log: &mut CommitLog) -> Result<Vec<Split>> {
        let known = lock(&self.state).known.clone();
        let (splits, reached) = Unread::new(&self.root, &known).find(log).await?;
        check_removal(&self.root, log, self.last_removal)?;
        let state = &mut *lock(&self.state);
        state.reach(reached);
        state.seen.clear();
        Ok(splits)
    }

    /// If the path selects from a table with a log, returns the splits of the rows that were
    /// committed since the last poll, and removes the files of the table's jobs from `listed`.
    async fn selected(&self, listed: &mut Vec<ObjectMeta>) -> Result<Option<Vec<Split>>> {
        let mut found = lock(&self.state).selection.take();
        match &mut found {
            Some((selection, log)) => log.refresh(&selection.table, Since::Beginning).await?,
            None => found = Selection::find(&self.root, listed).await?,
        }
        let Some((selection, mut log)) = found.filter(|(_, log)| !log.is_empty()) else {
            return Ok(None);
        };
        let known = lock(&self.state).known.clone();
        let unread = Unread::of_selection(&selection, listed).except(&known);
        let (splits, reached) = unread.find(&mut log).await?;
        selection.remove_logged(&log, listed);
        let state = &mut *lock(&self.state);
        state.reach(reached);
        state.selection = Some((selection, log));
        Ok(Some(splits))
    }

    /// Returns whether a file has been unchanged for long enough to be read.
    fn is_complete(&self, file: &ObjectMeta, is_unchanged: bool, now: Option<TimestampMs>) -> bool {
        let left_alone_ms = now.map(|now| now - file.last_modified.timestamp_millis());
        let is_older = |ms: i64| left_alone_ms.is_some_and(|time| time >= ms);
        let suffix = temporary_suffix(file.location.as_ref());
        // A path that includes the suffix selects such files explicitly.
        let is_upload = suffix.is_some() && suffix != temporary_suffix(self.root.url());
        (is_unchanged || is_older(self.poller.interval.as_millis() as i64))
            && (!is_upload || is_older(TEMPORARY_MS))
    }

    fn changed(&self, file: &ObjectMeta) -> Error {
        let name = self.root.display(&file.location);
        Error::Invalid(format!(
            "file '{name}' has changed after it was discovered: with 'source.monitor-interval', \
             files must not change; use 'source.follow' for files that grow"
        ))
    }
}

/// Returns the error for a compacted file that appears to a job which does not track commits.
pub(crate) fn compacted(root: &TableRoot, file: &ObjectMeta) -> Error {
    Error::Invalid(format!(
        "file '{}' was made by a compaction and may repeat rows that the job has read: monitor \
         each table by itself with 'source.monitor-interval', or write the table with \
         'auto-compaction' = 'false'",
        root.display(&file.location)
    ))
}

fn temporary_suffix(path: &str) -> Option<&'static str> {
    let suffix = &path[path.rfind('.')?..];
    TEMPORARY_SUFFIXES.into_iter().find(|it| it.eq_ignore_ascii_case(suffix))
}

/// Sorts files by modification time, then by name.
pub(crate) fn sort_by_time(files: &mut [ObjectMeta]) {
    files.sort_unstable_by(|one, other| {
        let times = one.last_modified.cmp(&other.last_modified);
        times.then_with(|| one.location.cmp(&other.location))
    });
}

/// Returns the lower half of [`version_hash`].
pub(crate) fn version_of(file: &ObjectMeta) -> u32 {
    version_hash(file) as u32
}

#[async_trait]
impl Watch for DirectoryMonitor {
    async fn look(&self) -> Result<Vec<Split>> {
        let now = self.poller.next().await;
        let mut log = std::mem::take(&mut lock(&self.state).log);
        let mut files = self.list(&mut log).await?;
        if !log.is_empty() {
            let found = self.committed(&mut log).await;
            lock(&self.state).log = log;
            return found;
        }
        let selected = self.selected(&mut files).await?;
        if selected.is_none() && lock(&self.state).known.has_cursor() {
            // The table is being deleted, and its log has gone before these files.
            let is_part = |file: &ObjectMeta| {
                file.location.filename().is_some_and(|it| it.starts_with("part-"))
            };
            files.retain(|file| !is_part(file) && !is_rewritten(file.location.as_ref()));
        }
        let mut found = self.sort_out(files, now)?;
        found.sort_unstable_by(|one, other| {
            (one.0, &one.1.location).cmp(&(other.0, &other.1.location))
        });
        let split = |(rank, file): (i64, ObjectMeta)| {
            let position = Position { rank, ..skipped::begin(&file) }.print();
            Split { id: file.location.into(), position }
        };
        Ok(found.into_iter().map(split).chain(selected.into_iter().flatten()).collect())
    }

    fn add(&self, found: &[Split]) {
        let state = &mut *lock(&self.state);
        if let Some(reached) = state.reached.take() {
            state.known.advance(&reached);
        }
        if !state.log.is_empty() {
            return state.known.retain(|_| false);
        }
        for split in found {
            let name = hash_bytes(split.id.as_bytes());
            if let Some(version) = state.seen.get(&name) {
                state.known.insert(name, *version);
            }
        }
    }

    fn follows(&self) -> bool {
        false
    }

    fn has_incomplete_files(&self) -> bool {
        lock(&self.state).has_incomplete
    }

    fn take_notes(&self) -> InputNotes {
        std::mem::take(&mut lock(&self.state).notes)
    }

    fn cut(&self, _id: &str, _position: &str, _has_more: bool) {}

    fn splits(&self) -> Vec<Split> {
        lock(&self.state).known.splits()
    }
}
