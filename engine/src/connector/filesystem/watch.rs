//! Looks out for new files of a table.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use object_store::ObjectMeta;

use super::commit_log::CommitLog;
use super::place::Place;
use super::position::Position;
use crate::connector::{Split, SplitState, Watch};
use crate::hash::hash_bytes;
use crate::time::{ClockRef, Instant, TimestampMs};
use crate::{Error, Result};

/// What the splits begin with that stand for files which are not known: no path of a file does.
const UNKNOWN: &str = "/new files/";

/// A share in a table's files, by hashes of what they are known by. Each worker looks out for its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Share {
    number: u64,
    of: u64,
}

impl Share {
    /// Into how many shares files are dealt whose rows nobody expects in the order of their times.
    const MANY: u64 = 16;

    /// Tells whether a file is of it.
    pub(super) fn holds(self, hash: u64) -> bool {
        hash % self.of == self.number
    }

    /// Returns the split that stands for what is not known of it.
    pub(super) fn split(self, known: String) -> Split {
        Split { id: format!("{UNKNOWN}{} of {}", self.number, self.of), position: known }
    }

    fn of_split(split: &Split) -> Option<Self> {
        let (number, of) = split.id.strip_prefix(UNKNOWN)?.split_once(" of ")?;
        Some(Self { number: number.parse().ok()?, of: of.parse().ok().filter(|of| *of > 0)? })
    }
}

/// Returns the splits that stand for a table of which no file is known. With a watermark it has to be one:
/// several workers would not find files at the same moment, and make each other's rows late.
pub(super) fn unknown(is_one: bool) -> Vec<Split> {
    let of = if is_one { 1 } else { Share::MANY };
    (0..of).map(|number| Share { number, of }.split(String::new())).collect()
}

/// Tells whether some of these splits stand for what is not known.
pub(super) fn has_shares(splits: &[SplitState]) -> bool {
    splits.iter().any(|state| Share::of_split(&state.split).is_some())
}

/// Takes those splits out that stand for what is not known, and returns what is, by share.
pub(super) fn take_shares(splits: &mut Vec<SplitState>) -> Vec<(Share, String)> {
    let shares = splits.extract_if(.., |state| Share::of_split(&state.split).is_some());
    shares
        .filter_map(|state| Some((Share::of_split(&state.split)?, state.split.position)))
        .collect()
}

pub(super) fn wrong_share(position: &str) -> Error {
    Error::Restore {
        what: format!("source position {position}"),
        reason: "it does not say which files are known".to_owned(),
    }
}

/// How much the time of day may differ from the time that has passed before somebody has set the clock.
const DRIFT_MAX_MS: u64 = 1000;

/// Looks at a table once in an interval.
pub(super) struct Pace {
    clock: ClockRef,
    interval: Duration,
    last: Mutex<Option<(Instant, TimestampMs)>>,
}

impl Pace {
    pub(super) fn new(clock: ClockRef, interval: Duration) -> Self {
        Self { clock, interval, last: Mutex::default() }
    }

    pub(super) fn now(&self) -> Instant {
        self.clock.instant()
    }

    /// Waits for the next look and returns the time of day, unless the clock was set since the last one: then it does
    /// not tell how long ago anything was.
    pub(super) async fn next(&self) -> Option<TimestampMs> {
        let last = *self.last.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((last, _)) = last {
            self.clock.sleep_until(last + self.interval).await;
        }
        let (now, now_ms) = (self.clock.instant(), self.clock.now_ms());
        *self.last.lock().unwrap_or_else(PoisonError::into_inner) = Some((now, now_ms));
        let was_set = last.is_some_and(|(last, last_ms)| {
            let passed_ms = now.since(last).as_millis() as i64;
            (now_ms - last_ms).abs_diff(passed_ms) > DRIFT_MAX_MS
        });
        (!was_set).then_some(now_ms)
    }
}

/// Looks for files that are not known, one interval after the other.
///
/// A file is taken once it has been left alone for an interval, so that none is read while it is
/// being copied. After that it must not change.
pub(super) struct FolderWatch {
    place: Place,
    pace: Pace,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    shares: Vec<Known>,
    /// What was there at the last look: a hash of each file's version by that of its name.
    seen: HashMap<u64, u32>,
    log: CommitLog,
    has_looked: bool,
}

/// The files that are known of a share.
#[derive(Debug)]
struct Known {
    share: Share,
    /// A hash of each file's version, by that of its name. Two names of 100,000 have the same once in
    /// four billion tables.
    files: BTreeMap<u64, u32>,
}

impl Known {
    fn split(&self) -> Split {
        let bytes = |(name, version): (&u64, &u32)| {
            name.to_le_bytes().into_iter().chain(version.to_le_bytes())
        };
        let files: Vec<u8> = self.files.iter().flat_map(bytes).collect();
        self.share.split(BASE64_STANDARD.encode(files))
    }

    /// Reads what is known of a share.
    fn new(share: Share, position: &str) -> Result<Self> {
        let files = BASE64_STANDARD.decode(position).ok().and_then(|files| {
            let (files, rest) = files.as_chunks::<12>();
            let file = |bytes: &[u8; 12]| {
                let (name, version) = bytes.split_first_chunk::<8>()?;
                let version = version.first_chunk::<4>()?;
                Some((u64::from_le_bytes(*name), u32::from_le_bytes(*version)))
            };
            let files = files.iter().map(file).collect::<Option<_>>();
            files.filter(|_| rest.is_empty())
        });
        Ok(Self { share, files: files.ok_or_else(|| wrong_share(position))? })
    }
}

impl std::fmt::Debug for FolderWatch {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("FolderWatch").field("place", &self.place).finish_non_exhaustive()
    }
}

impl FolderWatch {
    /// Looks for the files of those `splits` that stand for unknown ones, and takes them out.
    pub(super) fn new(place: Place, pace: Pace, splits: &mut Vec<SplitState>) -> Result<Self> {
        let shares = take_shares(splits).into_iter();
        let shares = shares.map(|(share, known)| Known::new(share, &known));
        let shares = shares.collect::<Result<_>>()?;
        let state = Mutex::new(State { shares, ..State::default() });
        Ok(Self { place, pace, state })
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        // Nothing panics while the lock is held.
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Picks the files out of a listing that may be read now and are not known, each with its rank.
    fn sort_out(
        &self,
        files: Vec<ObjectMeta>,
        now: Option<TimestampMs>,
    ) -> Result<Vec<(i64, ObjectMeta)>> {
        let state = &mut *self.lock();
        let mut seen = HashMap::with_capacity(files.len());
        let mut found = Vec::new();
        // Files that are committed are complete.
        let are_committed = !state.log.is_empty();
        for (place, file) in (0..).zip(files) {
            let name = hash_bytes(file.location.as_ref().as_bytes());
            let known = state.shares.iter_mut().find(|known| known.share.holds(name));
            let Some(known) = known else { continue };
            let version = version_of(&file);
            let before = state.seen.get(&name);
            // Under the name of one that had gone there may be another one.
            let has_stayed = before.is_some() || !state.has_looked;
            if !has_stayed && known.files.get(&name) != Some(&version) {
                known.files.remove(&name);
            }
            let known = known.files.get(&name);
            if known.is_some_and(|known| *known != version) {
                return Err(self.changed(&file));
            }
            seen.insert(name, version);
            let left_alone_ms = now.map(|now| now - file.last_modified.timestamp_millis());
            let is_complete = are_committed
                || before == Some(&version)
                || left_alone_ms.is_some_and(|time| time >= self.pace.interval.as_millis() as i64);
            if known.is_none() && is_complete && file.size > 0 {
                found.push((
                    if are_committed { place } else { file.last_modified.timestamp_micros() },
                    file,
                ));
            }
        }
        // A directory without any may be a mount that is away.
        if !seen.is_empty() {
            state.forget(&seen);
        }
        state.seen = seen;
        state.has_looked = true;
        Ok(found)
    }

    fn changed(&self, file: &ObjectMeta) -> Error {
        let name = self.place.display(&file.location);
        Error::Invalid(format!(
            "file '{name}' has changed after it was taken: with 'source.monitor-interval' files are \
             added whole, and stay as they are"
        ))
    }
}

impl State {
    /// Forgets the files that are neither there now nor were at the last look.
    fn forget(&mut self, now: &HashMap<u64, u32>) {
        let (seen, is_new) = (&self.seen, !self.has_looked);
        for known in &mut self.shares {
            known
                .files
                .retain(|name, _| is_new || now.contains_key(name) || seen.contains_key(name));
        }
    }
}

/// Sorts files by the times when they were written, then by name.
pub(super) fn sort_by_time(files: &mut [ObjectMeta]) {
    files.sort_unstable_by(|one, other| {
        let times = one.last_modified.cmp(&other.last_modified);
        times.then_with(|| one.location.cmp(&other.location))
    });
}

/// Returns a hash of what changes with a file's content.
pub(super) fn version_of(file: &ObjectMeta) -> u32 {
    let hash = match &file.e_tag {
        Some(etag) => hash_bytes(etag.as_bytes()),
        None => hash_bytes(format!("{} {}", file.size, file.last_modified).as_bytes()),
    };
    hash as u32
}

#[async_trait]
impl Watch for FolderWatch {
    async fn look(&self) -> Result<Vec<Split>> {
        let now = self.pace.next().await;
        let mut log = std::mem::take(&mut self.lock().log);
        let files = self.place.files_so_far(&mut log).await;
        self.lock().log = log;
        let mut found = self.sort_out(files?, now)?;
        found.sort_unstable_by(|one, other| {
            (one.0, &one.1.location).cmp(&(other.0, &other.1.location))
        });
        let split = |(rank, file): (i64, ObjectMeta)| {
            let position = Position { rank, ..Position::begin(&file) }.print();
            Split { id: file.location.into(), position }
        };
        Ok(found.into_iter().map(split).collect())
    }

    fn add(&self, found: &[Split]) {
        let state = &mut *self.lock();
        for split in found {
            let name = hash_bytes(split.id.as_bytes());
            let known = state.shares.iter_mut().find(|known| known.share.holds(name));
            if let (Some(known), Some(version)) = (known, state.seen.get(&name)) {
                known.files.insert(name, *version);
            }
        }
    }

    fn follows(&self) -> bool {
        false
    }

    fn cut(&self, _id: &str, _position: &str, _has_more: bool) {}

    fn splits(&self) -> Vec<Split> {
        self.lock().shares.iter().map(Known::split).collect()
    }
}
