//! The files of a monitored table that have been discovered, and their encoding in a checkpoint.
//!
//! Each file takes twelve bytes, in base64: the hash of its name and half the hash of its version.
//!
//! - Version 1 is that string alone. Files are assigned to shards by name.
//! - Version 2 is `{"version":2,"files":"…"}`. Files are assigned to shards by version, so that a
//!   renamed file stays with the worker that knows it.
//!
//! A job keeps the version that it began with, because each worker has only its own shards.

use std::collections::{BTreeMap, HashMap, HashSet};

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use serde_json::json;

use super::{Shard, malformed_shard};
use crate::Result;
use crate::connector::Split;
use crate::connector::position_version::versioned;

const VERSION: u64 = 2;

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
#[derive(Debug, Default)]
pub(crate) struct KnownFiles {
    shards: Vec<Shard>,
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
        Self::default().position(&[])
    }

    /// Restores the known files from the positions of shards.
    pub(crate) fn restore(shards: Vec<(Shard, String)>) -> Result<Self> {
        let mut known = Self::default();
        for (shard, position) in shards {
            let object = versioned(&position, "the list of monitored files", VERSION)?;
            let text = object.as_ref().map_or(Some(&*position), |it| it.get("files")?.as_str());
            let files = text.and_then(parse_files).ok_or_else(|| malformed_shard(&position))?;
            known.shards.push(shard);
            known.shards_by_name = object.is_none();
            known.files.extend(files);
        }
        Ok(known)
    }

    /// Returns the placeholder split of each shard.
    pub(crate) fn splits(&self) -> Vec<Split> {
        let split = |shard: &Shard| {
            let files = self.files.iter().map(|(name, version)| (*name, version.half()));
            let own = files.filter(|(name, version)| shard.holds(self.shard_key(*name, *version)));
            let bytes = own.flat_map(|(name, version)| {
                name.to_le_bytes().into_iter().chain(version.to_le_bytes())
            });
            shard.split(self.position(&bytes.collect::<Vec<_>>()))
        };
        self.shards.iter().map(split).collect()
    }

    fn position(&self, files: &[u8]) -> String {
        let files = BASE64_STANDARD.encode(files);
        if self.shards_by_name {
            return files;
        }
        json!({ "version": VERSION, "files": files }).to_string()
    }

    fn shard_key(&self, name: u64, version: u32) -> u64 {
        if self.shards_by_name { name } else { version.into() }
    }

    /// Returns whether a file belongs to this worker's shards.
    pub(crate) fn is_own(&self, name: u64, version: u64) -> bool {
        self.shards.iter().any(|shard| shard.holds(self.shard_key(name, version as u32)))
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
