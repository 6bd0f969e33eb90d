//! Follows files as they grow, as `tail -F` does.

mod copies;
mod guard;
mod holes;
mod locate;
mod missed;
mod names;
mod saved;
#[cfg(test)]
mod tests;

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::ops::Range;
use std::sync::{Mutex, MutexGuard};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use memchr::memchr;
use object_store::ObjectMeta;
use object_store::path::Path;
use rainstorm_core::connector::{Split, SplitState, Watch};
use rainstorm_core::hash::hash_bytes;
use rainstorm_core::sync::lock;
use rainstorm_core::time::{Instant, TimestampMs};
use rainstorm_core::{Error, Result};
use rainstorm_formats::Compression;
use rainstorm_table::commit::log::CommitLog;
use rainstorm_table::commit::names::is_rewritten;
use rainstorm_table::options::Options;
use rainstorm_table::stand_in;
use rainstorm_table::table_root::{Listing, TableRoot};

pub(crate) use self::guard::GuardedPieces;
use self::names::{generation, sequence_of};
use super::monitor::{
    Poller, Shard, compacted, malformed_shard, sort_by_time, take_shards, version_of,
};
use crate::source::position::{LogId, Position};
use crate::source::tail::Tail;

/// How much appended data is searched for a line break.
const LOOK_BYTES: u64 = 64 << 10;
/// How long a rotated log must be unchanged before its unterminated last line is read. The writer
/// may not have reopened its log yet.
const CLOSED_AFTER: Duration = Duration::from_secs(5);

/// Discovers appended data and new files.
///
/// Files are tracked by identity, not by name. A renamed log is read to its end under its new name,
/// and its successor is read from the beginning. A truncated log is read from the beginning again,
/// and its unread lines are taken from its copy, if there is one. Any other change to data that was
/// already read is an error.
///
/// A log and its rotated files form a *sequence*. The splits of a sequence are returned oldest
/// first.
pub(crate) struct LogFollower {
    root: TableRoot,
    poller: Poller,
    options: Options,
    /// The shards of file identities that this worker follows.
    shards: Vec<Shard>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By identity.
    logs: BTreeMap<String, Log>,
    commits: CommitLog,
}

/// A followed file. It may be empty.
#[derive(Debug, Clone)]
struct Log {
    path: String,
    /// The path of the file that the program writes to. It stays when the log is rotated.
    sequence: String,
    /// The position up to which the file has been cut into pieces.
    position: Position,
    /// Whether the position has the start of the text, which checkpoints do not keep.
    knows_start: bool,
    /// Whether some discovered lines have not been cut into pieces yet.
    is_being_cut: bool,
    /// The file's version at the last poll.
    version: Option<u32>,
    /// Since when the file has had that version under a name that is not followed.
    rotated: Option<Instant>,
}

/// The result of probing a file.
enum Probe {
    /// There is no new complete line.
    NoLine,
    Lines,
    /// The content that was already read has changed.
    Changed,
    /// The file was removed or changed after it was listed. The next poll decides.
    Gone,
}

impl Log {
    fn at(path: String, position: Position) -> Self {
        Self {
            sequence: sequence_of(&path).to_owned(),
            path,
            position,
            knows_start: false,
            is_being_cut: false,
            version: None,
            rotated: None,
        }
    }

    fn is_at(&self, file: &ObjectMeta) -> bool {
        self.path == file.location.as_ref()
    }
}

impl fmt::Debug for LogFollower {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogFollower").field("place", &self.root).finish_non_exhaustive()
    }
}

impl LogFollower {
    /// Restores the state from the placeholder splits, and removes them from `splits`.
    pub(crate) fn new(
        root: TableRoot,
        poller: Poller,
        options: Options,
        splits: &mut Vec<SplitState>,
    ) -> Result<Self> {
        let (mut shards, mut logs) = (Vec::new(), BTreeMap::new());
        for (shard, position) in take_shards(splits) {
            shards.push(shard);
            if position.is_empty() {
                continue;
            }
            let known = saved::restore(&position)?.into_iter();
            logs.extend(
                known.filter_map(|log| Some((log.position.log.as_ref()?.identity.clone(), log))),
            );
        }
        let state = Mutex::new(State { logs, ..State::default() });
        Ok(Self { root, poller, options, shards, state })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        lock(&self.state)
    }

    fn is_own(&self, identity: &str) -> bool {
        let hash = hash_bytes(identity.as_bytes());
        self.shards.iter().any(|shard| shard.holds(hash))
    }

    /// Returns the state of a file that has not been read.
    fn unread(&self, file: &ObjectMeta) -> Log {
        let log =
            Some(LogId { identity: self.root.identity_of(file), tail: None, start: 0, end: None });
        let rank = file.last_modified.timestamp_micros();
        Log::at(file.location.to_string(), Position { log, rank, ..Position::default() })
    }

    /// Returns the position of the lines that were appended to a file, and follows the file from
    /// now on.
    async fn appended(
        &self,
        file: &ObjectMeta,
        now: Option<TimestampMs>,
    ) -> Result<Option<Position>> {
        let (known, version) = (self.log_of(file), Some(version_of(file)));
        let is_new = known.is_none();
        let log = match known {
            Some(log) if log.is_being_cut || log.is_at(file) && log.version == version => None,
            Some(log) => self.resume(file, log).await?,
            None => Some(self.unread(file)),
        };
        let Some(mut log) = log else { return Ok(None) };
        if log.position.byte == 0 {
            self.check_new(file)?;
        }
        if log.position.byte == 0 || !log.knows_start {
            let Some(start) = self.text_start(file).await? else { return Ok(None) };
            log.position.log.iter_mut().for_each(|log| log.start = start);
            log.knows_start = true;
        }
        // Read before the lines are probed, so that a later truncation changes it.
        let end = if self.root.is_remote() { None } else { self.end_of(file).await? };
        if end.is_none() && !self.root.is_remote() {
            return Ok(None);
        }
        let has_lines = match self.probe(file, &log.position).await? {
            Probe::Gone | Probe::Changed => return Ok(None),
            Probe::NoLine => false,
            Probe::Lines => true,
        };
        if let Some(now) = now.filter(|_| is_new && !has_lines) {
            // Rotated files that exist by now are older than the log, whenever it was created.
            log.position.rank = log.position.rank.max(now.saturating_mul(1000));
        }
        let id = log.position.log.clone().map(|id| LogId { end, ..id });
        let found = Position { until: Some(file.size), log: id, ..log.position.clone() };
        log.version = version.filter(|_| !has_lines);
        (log.path, log.rotated) = (file.location.to_string(), None);
        self.lock().logs.insert(self.root.identity_of(file), log);
        Ok(has_lines.then_some(found))
    }

    /// Returns the last bytes of a file, or `None` if it has gone or changed since it was listed.
    async fn end_of(&self, file: &ObjectMeta) -> Result<Option<Tail>> {
        if file.size == 0 {
            return Ok(Some(Tail::of(&[Bytes::new()])));
        }
        let range = file.size.saturating_sub(Tail::BYTES_MAX as u64)..file.size;
        let end = self.read(&mut file.clone(), range).await?;
        // A file that has shrunk returns only part of the range.
        let end = end.filter(|end| end.len() as u64 == file.size.min(Tail::BYTES_MAX as u64));
        Ok(end.map(|end| Tail::of(&[end])))
    }

    /// Returns where to resume a known file that has changed, or `None` if it has changed again.
    async fn resume(&self, file: &ObjectMeta, log: Log) -> Result<Option<Log>> {
        match self.probe(file, &log.position).await? {
            Probe::Gone => return Ok(None),
            Probe::NoLine | Probe::Lines => return Ok(Some(log)),
            // A new file has reused the identity of a removed one.
            Probe::Changed if !log.is_at(file) => return Ok(Some(self.unread(file))),
            Probe::Changed => {}
        }
        let Some(start) = self.text_start(file).await? else { return Ok(None) };
        if file.size >= log.position.byte && start <= log.position.start() {
            return Err(self.replaced(&file.location));
        }
        if start != log.position.byte {
            let file = self.root.display(&file.location);
            tracing::warn!(file, "a file was truncated: any unread lines are lost");
        }
        Ok(Some(self.unread(file)))
    }

    /// Reads a part of a file. Returns `None` if it has gone or changed since it was listed.
    async fn read(&self, file: &mut ObjectMeta, range: Range<u64>) -> Result<Option<Bytes>> {
        let (listed, identity) = (file.clone(), self.root.identity_of(file));
        match self.root.read(file, &identity, range).await {
            // It may have been truncated just now.
            Err(_) if self.root.head(&listed.location).await?.as_ref() != Some(&listed) => Ok(None),
            text => text,
        }
    }

    /// Checks whether a file still has the content that was read, and whether it has a new line.
    async fn probe(&self, file: &ObjectMeta, position: &Position) -> Result<Probe> {
        if file.size < position.byte {
            return Ok(Probe::Changed);
        }
        let (tail, byte) = (position.tail(), position.byte.max(position.start()));
        let tail_bytes = tail.map_or(0, |tail| tail.bytes as u64);
        let range = byte.saturating_sub(tail_bytes)..file.size.min(byte + LOOK_BYTES);
        if range.is_empty() {
            return Ok(Probe::NoLine);
        }
        let mut now = file.clone();
        let Some(text) = self.read(&mut now, range).await? else { return Ok(Probe::Gone) };
        // A position directly after a header has no tail fingerprint.
        let is_hole = position.byte > 0 && text.first() == Some(&0);
        if tail.map_or(is_hole, |tail| !tail.begins(&text)) {
            return Ok(if now.e_tag == file.e_tag { Probe::Changed } else { Probe::Gone });
        }
        let new = text.get(tail_bytes as usize..).unwrap_or_default();
        let has_line = memchr(b'\n', new).is_some() || new.len() as u64 == LOOK_BYTES;
        Ok(if has_line { Probe::Lines } else { Probe::NoLine })
    }

    /// Continues a log in another file.
    fn move_log(&self, identity: &str, mut log: Log, file: &ObjectMeta) {
        let new = self.root.identity_of(file);
        if let Some(log) = &mut log.position.log {
            log.identity.clone_from(&new);
        }
        let logs = &mut self.lock().logs;
        logs.remove(identity);
        let moved = Log::at(file.location.to_string(), log.position);
        logs.insert(new, Log { sequence: log.sequence, ..moved });
    }

    fn check_new(&self, file: &ObjectMeta) -> Result<()> {
        if self.options.compression_of(file.location.as_ref()) == Compression::None {
            return Ok(());
        }
        let name = self.root.display(&file.location);
        Err(Error::Invalid(format!(
            "file '{name}' is compressed: 'source.follow' reads only uncompressed files, so use \
             a pattern that excludes it"
        )))
    }

    fn replaced(&self, path: &Path) -> Error {
        let name = self.root.display(path);
        Error::Invalid(format!(
            "file '{name}' was replaced: the content that was already read is neither in it nor \
             in another file of its directory"
        ))
    }

    /// Returns the position of a rotated log's unterminated last line, once the log has been
    /// unchanged for long enough.
    fn last_line(&self, file: &ObjectMeta) -> Option<Position> {
        let (now, mut state) = (self.poller.now(), self.lock());
        let log = state.logs.get_mut(&self.root.identity_of(file))?;
        let is_closed = now.since(*log.rotated.get_or_insert(now)) >= CLOSED_AFTER;
        let has_more = log.position.byte.max(log.position.start()) < file.size;
        (is_closed && !log.is_being_cut && has_more).then(|| Position {
            until: Some(file.size),
            is_closed,
            ..log.position.clone()
        })
    }

    fn sequence_of_file(&self, file: &ObjectMeta) -> String {
        let known = self.log_of(file).map(|log| log.sequence);
        known.unwrap_or_else(|| sequence_of(file.location.as_ref()).to_owned())
    }

    /// Returns the identities of the logs whose lines are being cut into pieces.
    fn being_cut(&self) -> BTreeSet<String> {
        let state = self.lock();
        let logs = state.logs.iter().filter(|(_, log)| log.is_being_cut);
        logs.map(|(identity, _)| identity.clone()).collect()
    }

    /// Returns the highest rank in each sequence of the lines that were found.
    fn ranks(&self) -> BTreeMap<String, i64> {
        let mut ranks = BTreeMap::new();
        for log in self.lock().logs.values() {
            let rank = ranks.entry(log.sequence.clone()).or_default();
            *rank = log.position.rank.max(*rank);
        }
        ranks
    }
}

#[async_trait]
impl Watch for LogFollower {
    async fn look(&self) -> Result<Vec<Split>> {
        let now = self.poller.next().await;
        let mut commits = std::mem::take(&mut self.lock().commits);
        let listed = self.root.listing(&mut commits).await;
        self.lock().commits = commits;
        let Listing { files: mut listed, skipped } = listed?;
        if let Some((url, reason)) =
            skipped.iter().find_map(|file| stand_in::explain(&self.root, &file.location))
        {
            return Err(Error::Invalid(format!("cannot follow {url}, because {reason}")));
        }
        listed.retain(|file| self.is_own(&self.root.identity_of(file)));
        // Only files that were there at the start are known not to repeat rows.
        let is_new = |file: &&ObjectMeta| {
            let logs = &self.lock().logs;
            is_rewritten(file.location.as_ref())
                && !logs.is_empty()
                && !logs.contains_key(&self.root.identity_of(file))
        };
        if let Some(file) = listed.iter().find(is_new) {
            return Err(compacted(&self.root, file));
        }
        sort_by_time(&mut listed);
        // A cut may end during this poll, after the search for the log's copy has skipped it.
        let being_cut = self.being_cut();
        let mut files: Vec<_> = self.locate(&listed, now).await?.into_values().collect();
        // The end of a rotated file comes before the beginning of the next, though their times may
        // be equal.
        files.sort_by_cached_key(|(file, _)| {
            let path = file.location.to_string();
            let is_current = self.sequence_of_file(file) == path;
            (is_current, file.last_modified, Reverse(generation(&path)), path)
        });
        let (mut found, mut ranks, mut waiting) =
            (Vec::new(), self.ranks(), BTreeSet::<String>::new());
        for (file, is_listed) in files {
            if being_cut.contains(&self.root.identity_of(&file)) {
                // The last lines of a rotated log are found by a later poll, and newer files wait
                // for them.
                let rotated = self.log_of(&file).filter(|log| !log.is_at(&file));
                waiting.extend(rotated.map(|log| log.sequence));
                continue;
            }
            let appended = self.appended(&file, now).await?;
            let position = appended.or_else(|| (!is_listed).then(|| self.last_line(&file))?);
            let sequence = self.sequence_of_file(&file);
            if let Some(mut position) = position.filter(|_| !waiting.contains(&sequence)) {
                let rank = ranks.entry(sequence).or_default();
                *rank = file.last_modified.timestamp_micros().max(*rank + 1);
                position.rank = *rank;
                found.push(Split { id: file.location.into(), position: position.print() });
            }
        }
        Ok(found)
    }

    fn add(&self, found: &[Split]) {
        let state = &mut *self.lock();
        for position in found.iter().filter_map(|split| Position::parse(&split.position).ok()) {
            let log = position.log.as_ref().and_then(|log| state.logs.get_mut(&log.identity));
            if let Some(log) = log {
                (log.position, log.is_being_cut) = (position, true);
            }
        }
    }

    fn sequence(&self, split: &Split) -> String {
        let log = Position::parse(&split.position).ok().and_then(|position| position.log);
        let known = log.and_then(|log| Some(self.lock().logs.get(&log.identity)?.sequence.clone()));
        known.unwrap_or_else(|| sequence_of(&split.id).to_owned())
    }

    fn follows(&self) -> bool {
        true
    }

    fn cut(&self, _id: &str, position: &str, has_more: bool) {
        let Ok(position) = Position::parse(position) else { return };
        let Some(LogId { identity, .. }) = &position.log else { return };
        if let Some(log) = self.lock().logs.get_mut(identity) {
            log.position = Position { until: None, is_closed: false, ..position };
            log.position.log.iter_mut().for_each(|log| log.end = None);
            log.is_being_cut = has_more;
        }
    }

    fn splits(&self) -> Vec<Split> {
        let state = self.lock();
        let split = |shard: &Shard| {
            let is_its = |identity: &str| shard.holds(hash_bytes(identity.as_bytes()));
            let logs = state.logs.iter().filter(|(identity, _)| is_its(identity));
            shard.split(saved::save(logs))
        };
        self.shards.iter().map(split).collect()
    }
}
