//! A master's log while nothing runs it: it is read, set aside, or forced to go on without the other masters.
//!
//! Forcing breaks what Raft promises, for masters that were given up may come back with other entries and may even be
//! a majority. So it begins a new *timeline*, a range of terms beyond all before. A master that hears of a later
//! timeline than its own stops for good.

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

/// What the directory of a log that was set aside is called, before the id of the node whose it was.
const SET_ASIDE: &str = "records-of-";

/// Tells whether a term is of a later timeline than a node's own. One that has never heard of a term is of none.
pub(super) fn supersedes(term: Term, own: Term) -> bool {
    own > 0 && timeline_start(term) > own
}

/// A log that has been read from a node's disk. All calls block on that.
#[derive(Debug)]
pub struct StoredLog {
    pub(super) journal: Journal,
    pub image: Image,
}

impl StoredLog {
    /// Tells whether a node's directory has any part of a log.
    pub fn exists(Config { disk, directory, .. }: &Config) -> bool {
        let directory = directory.join(DIRECTORY);
        let lacks = |prefix| numbered(disk, &directory, prefix).is_ok_and(|files| files.is_empty());
        disk.exists(&directory) && !(lacks("snapshot-") && lacks("log-"))
    }

    /// Reads a node's log. Where there is none it begins one in which it decides alone.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub fn open_or_found(config: &Config) -> Result<Self> {
        Self::open(config, Group::of(config.node))
    }

    /// Reads a node's log. Where there is none it begins a blank one, which a leader has to fill.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Io`.
    pub fn open_or_join(config: &Config) -> Result<Self> {
        // One that does not say who decides is from before there were several masters.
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

    /// Returns where its files are.
    pub fn directory(&self) -> &Path {
        self.journal.directory()
    }

    /// Returns where it ends.
    pub fn last(&self) -> Position {
        self.image.saved.entries.last().map_or(self.image.saved.base, |entry| entry.at)
    }

    /// Tells whether it has never had an entry.
    pub fn is_blank(&self) -> bool {
        self.last().index == 0
    }

    /// Tells whether a node is its only master.
    pub fn is_only_of(&self, node: Uuid) -> bool {
        let saved = &self.image.saved;
        let changed = saved.entries.iter().rev().find_map(|entry| match &entry.content {
            Content::Group(group) => Some(group),
            _ => None,
        });
        *changed.unwrap_or(&saved.group) == Group::of(node)
    }

    /// Makes a node the only master, on a new timeline. All entries count from then on, committed or not.
    ///
    /// # Errors
    /// `Io`.
    pub fn force(&mut self, node: Uuid, now_ms: i64) -> Result<()> {
        // A backup knows nothing of the timelines that were begun after it, and the time of day does.
        let timeline = (now_ms / 1000)
            .unsigned_abs()
            .max(self.image.saved.hard_state.term / TIMELINE_TERMS + 1);
        let term = timeline * TIMELINE_TERMS;
        let at = Position { term, index: self.last().index + 1 };
        self.image.saved.hard_state = HardState { term, vote: Some(node) };
        self.image.saved.entries.push(Entry { at, content: Content::Group(Group::of(node)) });
        self.journal.replace(self.image.clone())
    }

    /// Tells whether it has not run since it was forced.
    pub(super) fn is_newly_forced(&self) -> bool {
        let term = self.image.saved.hard_state.term;
        term > 0 && term.is_multiple_of(TIMELINE_TERMS)
    }

    /// Takes a backup in the place of all that it has, and is [forced](Self::force).
    ///
    /// # Errors
    /// `Io`.
    pub fn restore(&mut self, backup: Backup, node: Uuid, now_ms: i64) -> Result<()> {
        self.image = backup.image;
        self.force(node, now_ms)
    }

    /// Moves what is left of a node's log out of the way. The node has forgotten its votes then, and must get
    /// another id before it has a log again.
    ///
    /// # Errors
    /// `Io`.
    pub fn set_aside(Config { disk, directory, node, .. }: &Config) -> Result<()> {
        let (log, aside) =
            (directory.join(DIRECTORY), directory.join(format!("{SET_ASIDE}{node}")));
        let moved = if disk.exists(&log) { disk.rename(&log, &aside) } else { Ok(()) };
        // Also where nothing was left, its name tells who the node was.
        moved
            .and_then(|()| disk.create_directories(&aside))
            .map_err(FsError::io(format!("set {} aside", log.display())))
    }

    /// Returns the ids that a node had whose logs were set aside.
    pub fn former_nodes(Config { disk, directory, .. }: &Config) -> Vec<Uuid> {
        let names = disk.list(directory).unwrap_or_default();
        names.iter().filter_map(|name| name.strip_prefix(SET_ASIDE)?.parse().ok()).collect()
    }
}
