//! Follows files that grow, such as logs.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use base64::prelude::{BASE64_STANDARD, Engine};
use memchr::memchr;
use object_store::ObjectMeta;
use object_store::path::Path;

use super::commit_log::CommitLog;
use super::options::Options;
use super::place::Place;
use super::position::{LogId, Position};
use super::tail::Tail;
use super::watch::{Pace, Share, sort_by_time, take_shares, version_of, wrong_share};
use crate::connector::{Split, SplitState, Watch};
use crate::format::Compression;
use crate::hash::hash_bytes;
use crate::time::Instant;
use crate::{Error, Result};

mod copies;

/// How much of what was appended is looked at for the end of a line.
const LOOK_BYTES: u64 = 64 << 10;
/// How long a log that was rotated away stays as it is before its last line is taken without an end: whoever
/// writes it may not know yet.
const CLOSED_AFTER: Duration = Duration::from_secs(5);

/// Finds what was appended to files, and files that are new.
///
/// A file is known by its identity, so that a log which is renamed is read to its end under its new
/// name, and the one that takes its place from its beginning. One that has become shorter begins
/// anew, and what was not read of it comes from its copy, if it has one. What was read of a file must not change
/// otherwise.
pub(super) struct LogWatch {
    place: Place,
    pace: Pace,
    options: Options,
    /// The shares in all identities that it looks after.
    shares: Vec<Share>,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    /// By identity.
    logs: BTreeMap<String, Log>,
    commits: CommitLog,
}

/// A file of which something has been found.
#[derive(Debug, Clone)]
struct Log {
    path: String,
    /// Up to where it has been cut into pieces.
    position: Position,
    /// Whether that is less than what has been found of it.
    is_being_cut: bool,
    /// What it was when it was last looked at.
    version: Option<u32>,
    /// Since when it is that, under a name that is not followed.
    rotated: Option<Instant>,
}

/// What looking into a file shows.
enum Seen {
    /// No line has been completed.
    NoLine,
    Lines,
    /// It is not what was read.
    Changed,
    /// It has gone or changed since it was found: looking again will tell.
    Gone,
}

/// A log in a checkpoint: path, identity, byte, lines, rank, and the bytes and hash of its tail.
type Saved = (String, String, u64, u64, i64, Option<(usize, u64)>);

impl Log {
    fn at(path: String, position: Position) -> Self {
        Self { path, position, is_being_cut: false, version: None, rotated: None }
    }

    /// Writes down how far logs are read, in some 25 bytes each.
    fn save<'a>(logs: impl Iterator<Item = (&'a String, &'a Self)>) -> String {
        let saved = logs.map(|(identity, Self { path, position, .. })| {
            let tail = position.log.as_ref().and_then(|log| log.tail).map(|it| (it.bytes, it.hash));
            (path, identity, position.byte, position.lines, position.rank, tail)
        });
        let text =
            serde_json::to_vec(&saved.collect::<Vec<_>>()).expect("texts and numbers are JSON");
        BASE64_STANDARD.encode(zstd::bulk::compress(&text, 1).expect("any bytes can be compressed"))
    }

    /// Reads that back, or the list of paths and positions that versions before wrote.
    fn restore(text: &str) -> Option<Vec<Self>> {
        if let Ok(logs) = serde_json::from_str::<Vec<(String, String)>>(text) {
            return logs
                .into_iter()
                .map(|(path, position)| Some(Self::at(path, Position::parse(&position).ok()?)))
                .collect();
        }
        let text = zstd::decode_all(BASE64_STANDARD.decode(text).ok()?.as_slice()).ok()?;
        let log = |(path, identity, byte, lines, rank, tail): Saved| {
            let log =
                Some(LogId { identity, tail: tail.map(|(bytes, hash)| Tail { bytes, hash }) });
            Self::at(path, Position { byte, lines, log, rank, ..Position::default() })
        };
        Some(serde_json::from_slice::<Vec<Saved>>(&text).ok()?.into_iter().map(log).collect())
    }
}

impl fmt::Debug for LogWatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogWatch").field("place", &self.place).finish_non_exhaustive()
    }
}

impl LogWatch {
    /// Follows the files of those `splits` that stand for unknown ones, and takes them out.
    pub(super) fn new(
        place: Place,
        pace: Pace,
        options: Options,
        splits: &mut Vec<SplitState>,
    ) -> Result<Self> {
        let (mut shares, mut logs) = (Vec::new(), BTreeMap::new());
        for (share, position) in take_shares(splits) {
            shares.push(share);
            if position.is_empty() {
                continue;
            }
            let known = Log::restore(&position).ok_or_else(|| wrong_share(&position))?.into_iter();
            logs.extend(
                known.filter_map(|log| Some((log.position.log.as_ref()?.identity.clone(), log))),
            );
        }
        let state = Mutex::new(State { logs, ..State::default() });
        Ok(Self { place, pace, options, shares, state })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing panics while the lock is held.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn is_own(&self, identity: &str) -> bool {
        let hash = hash_bytes(identity.as_bytes());
        self.shares.iter().any(|share| share.holds(hash))
    }

    /// Returns what was appended to a file, as a split.
    async fn appended(&self, file: ObjectMeta) -> Result<Option<Split>> {
        let identity = self.place.identity_of(&file);
        let begin = Position {
            log: Some(LogId { identity: identity.clone(), tail: None }),
            ..Position::default()
        };
        let known = self.lock().logs.get(&identity).cloned();
        let version = Some(version_of(&file));
        let mut position = begin.clone();
        if let Some(log) = &known {
            let is_there = log.path == file.location.as_ref();
            if log.is_being_cut || is_there && log.version == version {
                return Ok(None);
            }
            if log.position.byte > file.size {
                let file = self.place.display(&file.location);
                tracing::warn!(
                    file,
                    "a file has become shorter: lines that were not read are gone"
                );
            } else {
                match self.look_into(&file, &log.position).await? {
                    Seen::Gone => return Ok(None),
                    Seen::Changed if is_there => return Err(self.replaced(&file.location)),
                    // A new file that has got the identity of one that was removed.
                    Seen::Changed => {}
                    Seen::NoLine | Seen::Lines => position = log.position.clone(),
                }
            }
        } else {
            self.check_new(&file)?;
        }
        let seen = self.look_into(&file, &position).await?;
        let path = file.location.to_string();
        if !matches!(seen, Seen::Lines) {
            if known.is_some() && !matches!(seen, Seen::Gone) {
                let log = Log { version, ..Log::at(path, position) };
                self.lock().logs.insert(identity, log);
            }
            return Ok(None);
        }
        position.until = Some(file.size);
        position.rank = position.rank.max(file.last_modified.timestamp_micros());
        Ok(Some(Split { id: path, position: position.print() }))
    }

    /// Looks whether a file is still what was read of it, and whether a line has come.
    async fn look_into(&self, file: &ObjectMeta, position: &Position) -> Result<Seen> {
        if file.size < position.byte {
            return Ok(Seen::Changed);
        }
        let tail = position.log.as_ref().and_then(|log| log.tail);
        let tail_bytes = tail.map_or(0, |tail| tail.bytes as u64);
        let end = file.size.min(position.byte + LOOK_BYTES);
        let range = position.byte.saturating_sub(tail_bytes)..end;
        if range.is_empty() {
            return Ok(Seen::NoLine);
        }
        let identity = self.place.identity_of(file);
        let mut now = file.clone();
        let text = match self.place.read(&mut now, &identity, range).await {
            // It may have been emptied just now.
            Err(_) if self.place.head(&file.location).await?.as_ref() != Some(file) => None,
            text => text?,
        };
        let Some(text) = text else { return Ok(Seen::Gone) };
        if tail.is_some_and(|tail| !tail.begins(&text)) {
            return Ok(if now.e_tag == file.e_tag { Seen::Changed } else { Seen::Gone });
        }
        let new = text.get(tail_bytes as usize..).unwrap_or_default();
        let has_line = memchr(b'\n', new).is_some() || new.len() as u64 == LOOK_BYTES;
        Ok(if has_line { Seen::Lines } else { Seen::NoLine })
    }

    /// Goes on with the file that has taken a log's place, where it begins with what was read: some
    /// editors write files anew.
    async fn take_over(&self, identity: &str, log: Log, file: &ObjectMeta) -> Result<()> {
        let new = self.place.identity_of(file);
        let is_known = self.lock().logs.contains_key(&new);
        let seen =
            if is_known { Seen::Changed } else { self.look_into(file, &log.position).await? };
        match seen {
            Seen::Changed => return Err(self.replaced(&file.location)),
            Seen::Gone => return Ok(()),
            Seen::NoLine | Seen::Lines => {}
        }
        self.move_log(identity, log, file);
        Ok(())
    }

    /// Has a log go on in another file.
    fn move_log(&self, identity: &str, mut log: Log, file: &ObjectMeta) {
        let new = self.place.identity_of(file);
        if let Some(log) = &mut log.position.log {
            log.identity.clone_from(&new);
        }
        let logs = &mut self.lock().logs;
        logs.remove(identity);
        logs.insert(new, Log::at(file.location.to_string(), log.position));
    }

    fn check_new(&self, file: &ObjectMeta) -> Result<()> {
        if self.options.compression_of(file.location.as_ref()) == Compression::None {
            return Ok(());
        }
        let name = self.place.display(&file.location);
        Err(Error::Invalid(format!(
            "file '{name}' is compressed: with 'source.follow' only plain text is read, so name a \
             pattern that leaves it out"
        )))
    }

    fn replaced(&self, path: &Path) -> Error {
        let name = self.place.display(path);
        Error::Invalid(format!(
            "file '{name}' was replaced: what was read of it is neither in it nor in another file of \
             its directory"
        ))
    }

    /// Returns the line without an end that is left of a rotated log, once that has been left alone.
    fn last_line(&self, identity: &str, file: &ObjectMeta) -> Option<Split> {
        let (now, mut state) = (self.pace.now(), self.lock());
        let log = state.logs.get_mut(identity)?;
        let is_closed = now.since(*log.rotated.get_or_insert(now)) >= CLOSED_AFTER;
        (is_closed && !log.is_being_cut && log.position.byte < file.size).then(|| {
            let rest = Position { until: Some(file.size), is_closed, ..log.position.clone() };
            Split { id: log.path.clone(), position: rest.print() }
        })
    }

    /// Returns what was appended to the files that are not where they were, and forgets those that
    /// are gone.
    async fn appended_elsewhere(&self, seen: &BTreeSet<String>) -> Result<Vec<Split>> {
        let unseen = |(identity, log): (&String, &Log)| {
            (!seen.contains(identity)).then(|| (identity.clone(), log.clone()))
        };
        let logs: Vec<_> = self.lock().logs.iter().filter_map(unseen).collect();
        let mut found = Vec::new();
        for (identity, log) in logs {
            let path = Path::parse(&log.path).map_err(|_| wrong_share(&log.path))?;
            if let Some(file) = self.place.find(&path, &identity).await? {
                let appended = self.appended(file.clone()).await?;
                found.extend(appended.or_else(|| self.last_line(&identity, &file)));
            } else if let Some(file) = self.place.head(&path).await? {
                self.take_over(&identity, log, &file).await?;
            } else {
                self.lock().logs.remove(&identity);
            }
        }
        Ok(found)
    }
}

#[async_trait]
impl Watch for LogWatch {
    async fn look(&self) -> Result<Vec<Split>> {
        let now = self.pace.next().await;
        let mut commits = std::mem::take(&mut self.lock().commits);
        let files = self.place.files_so_far(&mut commits).await;
        self.lock().commits = commits;
        let mut files = files?;
        files.retain(|file| self.is_own(&self.place.identity_of(file)));
        sort_by_time(&mut files);
        for file in &files {
            self.follow_copy(file).await?;
        }
        files.retain(|file| !self.may_be_copy(file, now));
        let seen = files.iter().map(|file| self.place.identity_of(file)).collect();
        let mut found = self.appended_elsewhere(&seen).await?;
        for file in files {
            found.extend(self.appended(file).await?);
        }
        Ok(found)
    }

    fn add(&self, found: &[Split]) {
        let state = &mut *self.lock();
        for split in found {
            let Ok(position) = Position::parse(&split.position) else { continue };
            let Some(log) = &position.log else { continue };
            let identity = log.identity.clone();
            let log = Log { is_being_cut: true, ..Log::at(split.id.clone(), position) };
            state.logs.insert(identity, log);
        }
    }

    fn follows(&self) -> bool {
        true
    }

    fn cut(&self, _id: &str, position: &str, has_more: bool) {
        let Ok(position) = Position::parse(position) else { return };
        let Some(LogId { identity, .. }) = &position.log else { return };
        if let Some(log) = self.lock().logs.get_mut(identity) {
            log.position = Position { until: None, is_closed: false, ..position };
            log.is_being_cut = has_more;
        }
    }

    fn splits(&self) -> Vec<Split> {
        let state = self.lock();
        let split = |share: &Share| {
            let is_its = |identity: &str| share.holds(hash_bytes(identity.as_bytes()));
            let logs = state.logs.iter().filter(|(identity, _)| is_its(identity));
            share.split(Log::save(logs))
        };
        self.shares.iter().map(split).collect()
    }
}
