//! The two JSON objects that describe checkpoints: a job's `head`, and a checkpoint's manifest.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use rainstorm_base::time::TimestampMs;
use rainstorm_core::connector::{CommitId, Committable, Split, SplitState};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Epoch, Generation, JobId, OperatorId};
use serde::{Deserialize, Serialize};

use crate::checkpoint::outline::Outline;

/// The format version of [`Head`].
pub(crate) const HEAD_FORMAT: u16 = 1;
/// The format version of the attempt record that [`Head::attempt`] names.
pub const ATTEMPT_FORMAT: u16 = 1;
/// The format version of [`Manifest`]. Earlier versions are described in [`super::migration`].
pub(crate) const FORMAT: u16 = 5;
/// The version of a manifest without choices, which release 0.2 can read too.
pub(crate) const FORMAT_WITHOUT_CHOICES: u16 = 4;

/// What the planner has chosen for a script, by subject, such as the order of each group of joins.
pub type PlanChoices = BTreeMap<String, String>;

/// The only mutable object in a job's checkpoint store. It records who may commit and which
/// checkpoints exist. Anything that it does not reference is garbage.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Head {
    /// The format version.
    pub format: u16,
    /// How many times the job has been started or taken over.
    pub generation: u64,
    /// The term of the leader that wrote it.
    pub leader_epoch: u64,
    /// The highest checkpoint number committed so far, or 0.
    pub last_epoch: u64,
    /// The checkpoints that can be restored, oldest first.
    pub checkpoints: Vec<CheckpointRef>,
    /// The checkpoints that are retained until they are removed explicitly.
    pub savepoints: Vec<CheckpointRef>,
    /// The numbers of the savepoints that the job has been rolled back past. Its tables lack rows
    /// that they had at those savepoints.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub taken_back: BTreeSet<u64>,
    /// Unique per write, so that a writer can resolve a write whose outcome is unknown.
    pub request_id: String,
    /// A random id that distinguishes the job from others of the same name, whether removed or in
    /// other clusters. Empty for jobs that predate this field.
    #[serde(default)]
    pub line: String,
    /// The file name of the newest attempt's record, if another leader can adopt the job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempt: Option<String>,
}

impl Head {
    /// Makes a checkpoint or a savepoint the latest one.
    pub(crate) fn go_back_to(&mut self, from: CheckpointRef) {
        self.checkpoints.retain(|kept| kept.epoch < from.epoch);
        self.checkpoints.push(from);
        let saved = self.savepoints.iter().map(|saved| saved.epoch);
        self.taken_back =
            saved.filter(|it| *it > from.epoch || self.taken_back.contains(it)).collect();
    }

    /// Returns the name under which the job commits to tables. Generations and checkpoint numbers
    /// are unique only within this name, because another job with the same name also counts from 1.
    #[must_use]
    pub fn writes_as(&self, job: &JobId) -> JobId {
        if self.line.is_empty() { job.clone() } else { JobId::new(&format!("{job}-{}", self.line)) }
    }
}

/// Identifies a checkpoint and its manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct CheckpointRef {
    /// The generation that took it.
    pub generation: u64,
    /// The deployment within the generation.
    pub attempt: u32,
    /// The checkpoint's number.
    pub epoch: u64,
    /// Whether it is the final checkpoint of a finished job.
    pub last: bool,
}

impl CheckpointRef {
    /// Returns the manifest's file name, which is never reused.
    #[must_use]
    pub fn file_name(&self) -> String {
        format!("{}-{}-{}.json", self.generation, self.attempt, self.epoch)
    }
}

/// The immutable description of a checkpoint. The checkpoint is committed once `head` names it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Manifest {
    /// The format version.
    pub format: u16,
    /// The checkpoint that it describes.
    pub checkpoint: CheckpointRef,
    /// The checkpoints from which each later generation was restored, oldest first. Generations
    /// between them were abandoned, as were those before a fresh start.
    #[serde(default)]
    pub ancestors: Vec<Ancestor>,
    /// The number of key groups that its state is divided into.
    pub key_groups: u16,
    /// The stateful operators, with their names.
    pub operators: BTreeMap<OperatorKey, String>,
    /// The state files of all workers, each indexed by operator and key group. Deltas are in order,
    /// and most are shared with earlier checkpoints.
    pub state: Vec<StatePlace>,
    /// The path prefixes of files that workers are compacting for a later checkpoint. These files
    /// are not garbage.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reserved: Vec<String>,
    /// The splits of each source, including finished ones.
    pub sources: BTreeMap<OperatorKey, SourceState>,
    /// The committables of each sink.
    pub sinks: BTreeMap<OperatorKey, Vec<String>>,
    /// The table that each sink writes. Empty in manifests of earlier releases.
    #[serde(default)]
    pub tables: BTreeMap<OperatorKey, String>,
    /// The query that wrote it; `None` before format 3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub query: Option<Arc<Outline>>,
    /// The semantics that its job was planned with. Before format 4, they were version 1 in the
    /// default dialect and UTC.
    #[serde(default = "super::semantics::unrecorded", with = "super::semantics")]
    pub semantics: Semantics,
    /// The choices that its script was planned with; none before format 5.
    #[serde(default, skip_serializing_if = "PlanChoices::is_empty")]
    pub choices: PlanChoices,
}

impl Manifest {
    /// Returns whether it has the state and the positions of an earlier checkpoint, and no output.
    pub(crate) fn adds_nothing_to(&self, earlier: &Self) -> bool {
        self.sinks.is_empty()
            && self.state == earlier.state
            && self.reserved == earlier.reserved
            && self.sources == earlier.sources
    }

    /// Returns the ancestors for the checkpoints of generation `next`, which either took this
    /// checkpoint or was restored from it.
    #[must_use]
    pub fn ancestors_of(&self, next: u64) -> Vec<Ancestor> {
        let CheckpointRef { generation, epoch, .. } = self.checkpoint;
        let mut ancestors = self.ancestors.clone();
        ancestors.extend((generation != next).then_some(Ancestor { generation, epoch }));
        ancestors
    }

    /// Returns the id under which its sinks commit.
    #[must_use]
    pub fn commit_id(&self, job: &JobId) -> CommitId {
        let CheckpointRef { generation, epoch, last, .. } = self.checkpoint;
        let (generation, epoch) = (Generation(generation), Epoch(epoch));
        let ancestors = self.ancestors.iter();
        let ancestors =
            ancestors.map(|ancestor| (Generation(ancestor.generation), Epoch(ancestor.epoch)));
        CommitId { job: job.clone(), generation, epoch, last, ancestors: ancestors.collect() }
    }

    /// Returns the committables of each sink.
    #[must_use]
    pub fn committables(&self) -> BTreeMap<OperatorId, Vec<Committable>> {
        self.sinks
            .iter()
            .map(|(sink, texts)| (sink.0, texts.iter().cloned().map(Committable).collect()))
            .collect()
    }

    /// Returns the paths of the files that hold its state.
    pub fn files(&self) -> impl Iterator<Item = &str> {
        self.state.iter().filter_map(|place| match place {
            StatePlace::File { path, .. } => Some(path.as_str()),
            StatePlace::Inline(_) => None,
        })
    }
}

/// A checkpoint that a later generation was restored from.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Ancestor {
    /// The generation that took it.
    pub generation: u64,
    /// The checkpoint's number.
    pub epoch: u64,
}

/// How far a source has been read.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct SourceState {
    /// The table's name.
    pub table: String,
    /// Its splits, by id.
    #[serde(with = "split_states")]
    pub splits: Vec<SplitState>,
}

/// The location of one state file.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum StatePlace {
    /// In the manifest, as base64.
    #[serde(with = "crate::json::base64_bytes")]
    Inline(Bytes),
    /// In a file of the checkpoint's store.
    File {
        /// Its path.
        path: String,
        /// Its size in bytes.
        size_bytes: u64,
    },
}

impl StatePlace {
    /// Returns the size of the state file in bytes.
    #[must_use]
    pub fn size_bytes(&self) -> u64 {
        match self {
            Self::Inline(bytes) => bytes.len() as u64,
            Self::File { size_bytes, .. } => *size_bytes,
        }
    }
}

/// An [`OperatorId`] that is serialized as a hexadecimal string.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct OperatorKey(pub OperatorId);

impl Serialize for OperatorKey {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_str(&self.0)
    }
}

impl<'de> Deserialize<'de> for OperatorKey {
    fn deserialize<D: serde::Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = String::deserialize(deserializer)?;
        u64::from_str_radix(&text, 16)
            .map(|id| Self(OperatorId(id)))
            .map_err(|error| serde::de::Error::custom(format!("operator id '{text}': {error}")))
    }
}

mod split_states {
    use super::{Deserialize, Serialize, Split, SplitState, TimestampMs};

    #[derive(Serialize, Deserialize)]
    #[serde(deny_unknown_fields)]
    struct Entry {
        id: String,
        position: String,
        watermark: TimestampMs,
        finished: bool,
    }

    pub(crate) fn serialize<S: serde::Serializer>(
        splits: &[SplitState],
        serializer: S,
    ) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(splits.iter().map(|state| Entry {
            id: state.split.id.clone(),
            position: state.split.position.clone(),
            watermark: state.watermark,
            finished: state.finished,
        }))
    }

    pub(crate) fn deserialize<'de, D: serde::Deserializer<'de>>(
        deserializer: D,
    ) -> Result<Vec<SplitState>, D::Error> {
        let entries = Vec::<Entry>::deserialize(deserializer)?;
        Ok(entries
            .into_iter()
            .map(|entry| SplitState {
                split: Split { id: entry.id, position: entry.position },
                watermark: entry.watermark,
                finished: entry.finished,
            })
            .collect())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn manifests_come_back_from_json_as_they_were() {
        let inline = StatePlace::Inline(Bytes::from_static(&[0, 255, 7]));
        let file = StatePlace::File { path: "jobs/j/state/1-1-3-w".into(), size_bytes: 9 };
        let key = |id| OperatorKey(OperatorId(id));
        let split = SplitState {
            split: Split { id: "a".into(), position: "{\"row\":3}".into() },
            watermark: i64::MIN,
            finished: false,
        };
        let manifest = Manifest {
            format: FORMAT,
            checkpoint: CheckpointRef { generation: 4, attempt: 1, epoch: 3, last: false },
            ancestors: vec![Ancestor { generation: 2, epoch: 1 }],
            key_groups: 256,
            operators: [(key(u64::MAX), "GroupAggregate".to_owned())].into(),
            reserved: Vec::new(),
            state: vec![inline, file],
            sources: [(key(7), SourceState { table: "t".into(), splits: vec![split] })].into(),
            sinks: [(key(9), vec!["{}".to_owned()])].into(),
            tables: [(key(9), "out".to_owned())].into(),
            query: Some(Arc::default()),
            choices: PlanChoices::new(),
            semantics: Semantics {
                zone: "Asia/Tokyo".parse().expect("a zone"),
                ..Semantics::default()
            },
        };
        let text = serde_json::to_string(&manifest).expect("encode");
        assert_eq!(serde_json::from_str::<Manifest>(&text).expect("decode"), manifest);
        assert_eq!(manifest.files().collect::<Vec<_>>(), ["jobs/j/state/1-1-3-w"]);
    }
}
