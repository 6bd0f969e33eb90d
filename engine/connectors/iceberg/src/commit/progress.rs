//! How far a sink has committed. It is a table property, which changes atomically with the snapshot
//! and outlives it.

use rainstorm_core::Result;
use rainstorm_core::connector::REPAIR_RUN;
use rainstorm_core::time::{DAY_MS, TimestampMs};
use serde::{Deserialize, Serialize};

use crate::spec::metadata::{Metadata, SnapshotId};
use crate::spec::update::Update;
use crate::stored;
use crate::write::names::{Owner, Stamp};

const PREFIX: &str = "rainstorm.progress.";
/// How long a table keeps the progress of a job that has finished.
pub(crate) const RETENTION_MS: i64 = 7 * DAY_MS;

/// A generation and a checkpoint number.
pub(crate) type CheckpointId = (u64, u64);

#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Progress {
    /// The last checkpoint whose segments are committed.
    pub(crate) checkpoint: CheckpointId,
    /// The generation and the attempt of its writers.
    pub(crate) attempt: (u64, u64),
    /// The number of commits so far. The other fields describe the last.
    pub(crate) commits: u64,
    pub(crate) time_ms: TimestampMs,
    pub(crate) snapshot: SnapshotId,
    pub(crate) sequence_number: i64,
    /// The number of rows of a table with upserts, if its metadata tells.
    pub(crate) rows: Option<u64>,
    pub(crate) is_finished: bool,
}

impl Progress {
    pub(crate) fn property(owner: &Owner) -> String {
        format!("{PREFIX}{}", owner.0)
    }

    /// Returns the progress of a sink, which is the default before its first commit.
    pub(crate) fn of(table: &Metadata, owner: &Owner) -> Result<Self> {
        let key = Self::property(owner);
        let Some(json) = table.properties.get(&key) else { return Ok(Self::default()) };
        stored::decode(&format!("the property '{key}'"), json)
    }

    /// Returns the last commit after which the table had the sink's rows: its own, or a later repair.
    pub(crate) fn or_later_repair(self, table: &Metadata) -> Self {
        let prefix = format!("{PREFIX}{REPAIR_RUN}");
        let repairs = table.properties.iter().filter(|(key, _)| key.starts_with(&prefix));
        let repairs = repairs.filter_map(|(_, json)| stored::decode::<Self>("", json).ok());
        repairs.chain([self]).max_by_key(|commit| commit.sequence_number).unwrap_or(self)
    }

    /// Returns the updates that store this progress, and remove that of jobs that finished long ago.
    pub(crate) fn updates(&self, table: &Metadata, owner: &Owner) -> Vec<Update> {
        let is_old = |json: &String| {
            stored::decode::<Self>("", json)
                .is_ok_and(|it| it.is_finished && it.time_ms < self.time_ms - RETENTION_MS)
        };
        let old =
            table.properties.iter().filter(|(key, json)| key.starts_with(PREFIX) && is_old(json));
        let removals: Vec<_> = old.map(|(key, _)| key.clone()).collect();
        let removal = (!removals.is_empty()).then_some(Update::RemoveProperties { removals });
        let updates = [(Self::property(owner), stored::encode(self))].into();
        removal.into_iter().chain([Update::SetProperties { updates }]).collect()
    }

    /// Returns whether no later commit can add a file with this stamp.
    pub(crate) fn has_passed(&self, stamp: Stamp) -> bool {
        match stamp {
            Stamp::Writer(attempt) => attempt < self.attempt,
            Stamp::Committer(commits) => commits < self.commits,
        }
    }
}
