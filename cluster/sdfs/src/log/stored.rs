//! A master's log while Raft is not running. It can be read, set aside, or forced to continue
//! without the other masters.
//!
//! Forcing breaks Raft's guarantees: the abandoned masters may return with other entries, and may
//! even form a quorum. It therefore starts a new *timeline*, a range of terms above all earlier
//! ones. A master that sees a later timeline than its own stops permanently.

use std::path::Path;
use std::sync::Arc;

use rainstorm_base::timeline::{TIMELINE_TERMS, timeline_start};
use rainstorm_raft::{Content, Entry, Group, HardState, Position, Term};
use uuid::Uuid;

use super::backup::Backup;
use super::image::Image;
use super::journal::{DIRECTORY, Journal};
use super::snapshot::numbered;
use crate::config::Config;
use crate::error::{FsError, Result};

/// The name prefix of a log directory that was set aside. The former node id follows it.
const SET_ASIDE: &str = "records-of-";

/// Returns whether `term` is in a later timeline than `own`. A node at term 0 is in no timeline.
pub(super) fn supersedes(term: Term, own: Term) -> bool {
    own > 0 && timeline_start(term) > own
}

/// A log that has been read from disk and is not running. All methods block on the disk.
#[derive(Debug)]
pub struct StoredLog {
    pub(super) journal: Journal,
    pub(crate) image: Image,
}

impl StoredLog {
    /// Returns whether a node's directory has any part of a log.
    pub fn exists(Config { disk, directory, .. }: &Config) -> bool {
        let directory = directory.join(DIRECTORY);
        let lacks = |prefix| numbered(disk, &directory, prefix).is_ok_and(|files| files.is_empty());
        disk.exists(&directory) && !(lacks("snapshot-") && lacks("log-"))
    }

    /// Reads a node's log, or creates one with this node as the sole voter.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub fn open_or_found(config: &Config) -> Result<Self> {
        Self::open(config, Group::of(config.node))
    }

    /// Reads a node's log, or creates a blank one for a leader to fill.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub fn open_or_join(config: &Config) -> Result<Self> {
        // An existing log without a configuration predates replication, so this node is its voter.
        if Self::exists(config) {
            Self::open_or_found(config)
        } else {
            Self::open(config, Group::default())
        }
    }

    fn open(config: &Config, group: Group) -> Result<Self> {
        let Config { disk, directory, snapshot_after_bytes, .. } = config;
        let (journal, image) =
            Journal::open(Arc::clone(disk), directory, *snapshot_after_bytes, group)?;
        Ok(Self { journal, image })
    }

    /// Returns the directory of the log and snapshots.
    pub fn directory(&self) -> &Path {
        self.journal.directory()
    }

    /// Returns the position of the last entry.
    pub fn last(&self) -> Position {
        self.image.saved.entries.last().map_or(self.image.saved.base, |entry| entry.at)
    }

    /// Returns whether the log has never had an entry.
    pub fn is_blank(&self) -> bool {
        self.last().index == 0
    }

    /// Returns whether `node` is the only master in the log's latest configuration.
    pub fn is_only_of(&self, node: Uuid) -> bool {
        let saved = &self.image.saved;
        let changed = saved.entries.iter().rev().find_map(|entry| match &entry.content {
            Content::Group(group) => Some(group),
            _ => None,
        });
        *changed.unwrap_or(&saved.group) == Group::of(node)
    }

    /// Makes `node` the only master, on a new timeline. All entries become committed.
    ///
    /// # Errors
    /// `Io`.
    pub fn force(&mut self, node: Uuid, now_ms: i64) -> Result<()> {
        // A backup does not know the timelines that began after it, so the clock is used too.
        let timeline = (now_ms / 1000)
            .unsigned_abs()
            .max(self.image.saved.hard_state.term / TIMELINE_TERMS + 1);
        let term = timeline * TIMELINE_TERMS;
        let at = Position { term, index: self.last().index + 1 };
        self.image.saved.hard_state = HardState { term, vote: Some(node) };
        self.image.saved.entries.push(Entry { at, content: Content::Group(Group::of(node)) });
        self.journal.replace(self.image.clone())
    }

    /// Returns whether the log has not run since it was forced.
    pub(super) fn is_newly_forced(&self) -> bool {
        let term = self.image.saved.hard_state.term;
        term > 0 && term.is_multiple_of(TIMELINE_TERMS)
    }

    /// Replaces the log's state with a backup, and [forces](Self::force) it. The caller has
    /// [stored the backup's chunks](Backup::store_chunks).
    ///
    /// # Errors
    /// `Io`.
    pub fn restore(&mut self, backup: Backup, node: Uuid, now_ms: i64) -> Result<()> {
        self.image = backup.image;
        self.force(node, now_ms)
    }

    /// Creates the log of a new cluster that has the files of `image`. It starts a new timeline, so
    /// that its jobs roll back what they wrote after the image was taken.
    pub(crate) fn found_from(config: &Config, image: Image) -> Result<Self> {
        let mut log = Self { image, ..Self::open_or_join(config)? };
        log.force(config.node, config.clock.now_ms())?;
        // No master was abandoned, so the first start does not warn of a recovery.
        log.image.saved.hard_state.term += 1;
        Ok(log)
    }

    /// Moves the remains of a node's log aside. The node thereby forgets its votes, so it must get
    /// a new id before it has a log again.
    ///
    /// # Errors
    /// `Io`.
    pub fn set_aside(Config { disk, directory, node, .. }: &Config) -> Result<()> {
        let (log, aside) =
            (directory.join(DIRECTORY), directory.join(format!("{SET_ASIDE}{node}")));
        let moved = if disk.exists(&log) { disk.rename(&log, &aside) } else { Ok(()) };
        // The directory is created even if nothing was left, because its name records the former
        // id.
        moved
            .and_then(|()| disk.create_directories(&aside))
            .map_err(FsError::io(format!("set {} aside", log.display())))
    }

    /// Returns the former ids of this node, from the logs that were set aside.
    pub fn former_nodes(Config { disk, directory, .. }: &Config) -> Vec<Uuid> {
        let names = disk.list(directory).unwrap_or_default();
        names.iter().filter_map(|name| name.strip_prefix(SET_ASIDE)?.parse().ok()).collect()
    }
}
