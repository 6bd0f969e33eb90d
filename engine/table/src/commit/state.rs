//! The state of a commit log, which each commit repeats.

use std::collections::BTreeSet;

use rainstorm_core::results::Contents;
use serde::{Deserialize, Serialize};

use super::record::Author;

/// The parts of a table's definition that compaction must not take from another definition.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct WriterSettings {
    /// The sorted names of the primary key's columns, once the table has been written as upserts.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub key: Vec<String>,
    /// The hash of the name and type of each column, in an upsert table of text files.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub columns: BTreeSet<u32>,
    /// Whether CSV files begin with a header, if that is the same for all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub has_header: Option<bool>,
    /// The commit from which on all sinks have had these settings.
    pub since: u64,
}

impl WriterSettings {
    /// Makes these the settings of commit `number`, which follows a commit with those in `last`.
    pub fn follow(&mut self, last: &Self, number: u64) {
        // A definition without a key may write the lines of an upsert table.
        if self.key.is_empty() {
            self.key.clone_from(&last.key);
        }
        // A job that began before a column was added still writes the same table.
        if self.columns.is_subset(&last.columns) && self.key == last.key {
            self.columns.clone_from(&last.columns);
        }
        let is_same = self.key == last.key
            && self.has_header == last.has_header
            && self.columns.is_superset(&last.columns);
        self.since = if is_same { last.since } else { number };
    }
}

/// The last flush that had the changes of an UPDATE or a DELETE.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LastUpdate {
    /// The timestamp of the flush.
    pub(crate) at: u64,
    /// The last commit before it of each sink whose job can be restored.
    pub(crate) commits: Vec<Author>,
}

/// The state of the whole log, which each commit repeats, so that any part of the log has it.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct LogState {
    /// Identifies the log. A log that release 0.1.0 created has none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// Whether the log needs version 3. All later commits then have it, so that an older release
    /// refuses the table whichever commits it reads.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_maintained: bool,
    /// The last commit that has lost rows to a [`Change::Remove`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub removed_until: Option<u64>,
    /// The last commit that took rows out of the table: an overwrite, a removal or a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_removal: Option<u64>,
    /// The last commit with a deletion that a compaction by key has dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub dropped_until: Option<u64>,
    /// The settings of the sink that has committed last. Release 0.1.0 did not record them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub writer: Option<WriterSettings>,
    /// The files' contents. Releases before 0.5.0 neither record nor repeat it, so only the last
    /// commit counts.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub contents: Option<Contents>,
    /// In a managed relation, the timestamp up to which the files have the timeline's changes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flushed_until: Option<u64>,
    /// In a managed relation, the last commit that changed its rows and was no flush.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_foreign: Option<u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) last_update: Option<LastUpdate>,
}

impl LogState {
    /// Includes what another commit says, except for the contents.
    pub fn merge(&mut self, other: &Self) {
        self.id = other.id.clone().or(self.id.take());
        self.is_maintained |= other.is_maintained;
        self.removed_until = self.removed_until.max(other.removed_until);
        self.last_removal = self.last_removal.max(other.last_removal);
        self.dropped_until = self.dropped_until.max(other.dropped_until);
        self.flushed_until = self.flushed_until.max(other.flushed_until);
        self.last_foreign = self.last_foreign.max(other.last_foreign);
        let updated = |state: &Self| state.last_update.as_ref().map(|update| update.at);
        if updated(other) > updated(self) {
            self.last_update.clone_from(&other.last_update);
        }
        let order = |state: &Self| state.writer.as_ref().map(|it| (it.since, it.columns.len()));
        if order(other) > order(self) {
            self.writer.clone_from(&other.writer);
        }
    }
}
