//! The files of a monitored table that have been discovered, and their encoding in a checkpoint.
//!
//! Each file takes twelve bytes, in base64: the hash of its name and half the hash of its version.
//!
//! - Version 1 is that string alone. Files are assigned to shards by name.
//! - Version 2 is `{"version":2,"files":"…"}`. Files are assigned to shards by version, so that a
//!   renamed file stays with the worker that knows it.
//!   With `"by_commit"`, the files that sinks have committed are assigned by their commits.
//! - Version 3 adds `"commit"`, the number of the first unread commit of the table's log, and
//!   `"log"`, the id of that log. `"files"` then has only the files that the log does not decide
//!   about. `"by_name"` marks a job that began
//!   with version 1.
//!
//! A job keeps the assignment that it began with, because each worker has only its own shards.

use std::collections::{BTreeMap, HashMap, HashSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use rainstorm_base::format::Format;
use rainstorm_core::connector::Split;
use rainstorm_core::{Error, Result};
use serde_json::{Value, json};

use super::{Shard, malformed_shard};

const FORMAT: Format = Format::new("monitored files", 3);
/// A committed file of this size is assigned to a shard by itself.
const LARGE_BYTES: u64 = 1 << 20;
/// How many consecutive commits of smaller files go to one shard, so that a compacted file is read
/// in long ranges.
const COMMITS_PER_SHARD: u64 = 256;

/// How far a shard has read a commit log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Cursor {
    /// The id of the log, if it has one.
    pub(crate) log: Option<String>,
    /// The number of the first unread commit.
    pub(crate) next: u64,
}

impl Cursor {
    pub(super) fn of_position(position: &Value) -> Option<Self> {
        let log = position.get("log").and_then(Value::as_str).map(str::to_owned);
        Some(Self { log, next: position.get("commit")?.as_u64()? })
    }

    /// Returns the first unread commit of the log that ends at `end`, which may be a new one.
    pub(super) fn next_in(&self, end: &Self) -> u64 {
        let is_other = end.log.is_some() && end.log != self.log;
        if is_other || self.next > end.next { 0 } else { self.next }
    }
}

/// A file as it was committed. It may have been compacted since.
#[derive(Debug, Clone, Copy)]
pub(super) struct Committed {
    /// The hash of its path.
    pub(super) name: u64,
    pub(super) version: u32,
    pub(super) commit: u64,
    pub(super) bytes: u64,
    /// Whether a listing may find it too, so that it must belong to the same shard either way.
    pub(super) is_listed: bool,
}

/// The hash of a file's version, as far as it is known.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum VersionHash {
    Whole(u64),
    /// The lower half, from a checkpoint.
    Half(u32),
}

impl VersionHash {
    fn half(self) -> u32 {
        match self {
            Self::Whole(hash) => hash as u32,
            Self::Half(hash) => hash,
        }
    }
}

/// The discovered files of one worker's shards.
#[derive(Debug, Clone, Default)]
pub(crate) struct KnownFiles {
    shards: Vec<(Shard, Option<Cursor>)>,
    /// Whether the job began with a release that assigns committed files by their commits.
    shards_by_commit: bool,
    /// Whether the job began with version 1.
    shards_by_name: bool,
    /// By the hash of the name. Two of 100,000 names have the same hash once in four billion
    /// tables.
    files: BTreeMap<u64, VersionHash>,
}

/// The versions of known files whose names are no longer listed.
pub(crate) struct Vanished(HashSet<VersionHash>);

impl Vanished {
    /// Returns whether a file with a new name is a renamed known file.
    pub(crate) fn contains(&self, version: u64) -> bool {
        self.0.contains(&VersionHash::Whole(version))
            || self.0.contains(&VersionHash::Half(version as u32))
    }
}

impl KnownFiles {
    /// Returns the initial position of a shard.
    pub(crate) fn none() -> String {
        Self { shards_by_commit: true, ..Self::default() }.position(&[], None)
    }

    /// Returns the state of a reader that has read nothing, and that has all files to itself.
    pub(crate) fn unsharded() -> Self {
        Self { shards: vec![(Shard { number: 0, of: 1 }, None)], ..Self::default() }
    }

    /// Restores the known files from the positions of shards.
    pub(crate) fn restore(shards: Vec<(Shard, String)>) -> Result<Self> {
        let mut known = Self::default();
        for (shard, position) in shards {
            let refused = |newer| Error::restore("the list of monitored files", newer);
            let object = Some(FORMAT.parse(&position).map_err(refused)?).filter(Value::is_object);
            let text = object.as_ref().map_or(Some(&*position), |it| it.get("files")?.as_str());
            let files = text.and_then(parse_files).ok_or_else(|| malformed_shard(&position))?;
            known.shards.push((shard, object.as_ref().and_then(Cursor::of_position)));
            let has = |key: &str| object.as_ref().is_some_and(|it| it.get(key).is_some());
            known.shards_by_name = object.is_none() || has("by_name");
            known.shards_by_commit = has("by_commit");
            known.files.extend(files);
        }
        Ok(known)
    }

    /// Returns the placeholder split of each shard.
    pub(crate) fn splits(&self) -> Vec<Split> {
        let split = |(shard, cursor): &(Shard, Option<Cursor>)| {
            let files = self.files.iter().map(|(name, version)| (*name, version.half()));
            let own = files.filter(|(name, version)| shard.holds(self.shard_key(*name, *version)));
            let bytes = own.flat_map(|(name, version)| {
                name.to_le_bytes().into_iter().chain(version.to_le_bytes())
            });
            shard.split(self.position(&bytes.collect::<Vec<_>>(), cursor.as_ref()))
        };
        self.shards.iter().map(split).collect()
    }

    fn position(&self, files: &[u8], cursor: Option<&Cursor>) -> String {
        let files = BASE64_STANDARD.encode(files);
        if self.shards_by_name && cursor.is_none() {
            return files;
        }
        let mut position = json!({ "version": 2, "files": files });
        if let Some(Cursor { log, next }) = cursor {
            position =
                json!({ "version": FORMAT.version(), "files": files, "commit": next, "log": log });
        }
        for (key, is_set) in
            [("by_name", self.shards_by_name), ("by_commit", self.shards_by_commit)]
        {
            if is_set {
                position[key] = true.into();
            }
        }
        position.to_string()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.files.is_empty()
    }

    /// Returns whether the table has had a commit log.
    pub(crate) fn has_cursor(&self) -> bool {
        self.shards.iter().any(|(_, cursor)| cursor.is_some())
    }

    /// Returns each shard's first unread commit in the log that ends at `end`.
    pub(super) fn next_commits(&self, end: &Cursor) -> impl Iterator<Item = u64> {
        self.shards.iter().map(|(_, cursor)| cursor.as_ref().map_or(0, |it| it.next_in(end)))
    }

    /// Returns whether it has read commits of another log than the one that ends at `end`.
    pub(super) fn has_read_other_log(&self, end: &Cursor) -> bool {
        let mut cursors = self.shards.iter().filter_map(|(_, cursor)| cursor.as_ref());
        cursors.any(|cursor| cursor.next_in(end) < cursor.next)
    }

    /// Returns whether this worker has to read every file of the commits from `commit` on.
    pub(super) fn lacks_all_from(&self, commit: u64, end: &Cursor) -> bool {
        let has_all = self.shards.iter().all(|(shard, _)| shard.of == self.shards.len() as u64);
        has_all && self.is_empty() && self.next_commits(end).all(|next| next <= commit)
    }

    /// Returns whether the shard of a file that a sink committed depends on its version.
    pub(super) fn needs_versions(&self) -> bool {
        !self.shards_by_commit && !self.shards_by_name
    }

    /// Returns whether this worker has yet to read a file of the log that ends at `end`.
    pub(super) fn lacks(&self, file: Committed, end: &Cursor) -> bool {
        let key = match file.bytes {
            _ if file.is_listed || !self.shards_by_commit => {
                self.shard_key(file.name, file.version)
            }
            LARGE_BYTES.. => file.name,
            _ => file.commit / COMMITS_PER_SHARD,
        };
        let mut shards = self.shards.iter().zip(self.next_commits(end));
        shards.any(|((shard, _), next)| shard.holds(key) && next <= file.commit)
            && !self.files.contains_key(&file.name)
    }

    /// Records that all commits before a cursor have been read.
    pub(crate) fn advance(&mut self, reached: &Cursor) {
        for (_, cursor) in &mut self.shards {
            *cursor = Some(reached.clone());
        }
    }

    fn shard_key(&self, name: u64, version: u32) -> u64 {
        if self.shards_by_name { name } else { version.into() }
    }

    /// Returns whether a file belongs to this worker's shards.
    pub(crate) fn is_own(&self, name: u64, version: u64) -> bool {
        self.shards.iter().any(|(shard, _)| shard.holds(self.shard_key(name, version as u32)))
    }

    /// Returns whether the known file with a name has this version; `None` if the name is unknown.
    pub(crate) fn is_unchanged(&mut self, name: u64, version: u64) -> Option<bool> {
        let known = self.files.get_mut(&name)?;
        if *known == VersionHash::Half(version as u32) {
            *known = VersionHash::Whole(version);
        }
        Some(*known == VersionHash::Whole(version))
    }

    /// Returns the known files whose names are not in `listed`.
    pub(crate) fn vanished(&self, listed: &HashMap<u64, u64>) -> Vanished {
        let gone = self.files.iter().filter(|(name, _)| !listed.contains_key(name));
        Vanished(gone.map(|(_, version)| *version).collect())
    }

    pub(crate) fn insert(&mut self, name: u64, version: u64) {
        self.files.insert(name, VersionHash::Whole(version));
    }

    pub(crate) fn remove(&mut self, name: u64) {
        self.files.remove(&name);
    }

    /// Forgets the files for whose names `keeps` is false.
    pub(crate) fn retain(&mut self, keeps: impl Fn(u64) -> bool) {
        self.files.retain(|name, _| keeps(*name));
    }
}

fn parse_files(text: &str) -> Option<Vec<(u64, VersionHash)>> {
    let bytes = BASE64_STANDARD.decode(text).ok()?;
    let (files, []) = bytes.as_chunks::<12>() else { return None };
    let file = |bytes: &[u8; 12]| {
        let (name, version) = bytes.split_first_chunk::<8>()?;
        let version = u32::from_le_bytes(*version.first_chunk::<4>()?);
        Some((u64::from_le_bytes(*name), VersionHash::Half(version)))
    };
    files.iter().map(file).collect()
}
