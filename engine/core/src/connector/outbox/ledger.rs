//! The entries of a ledger. Each value is a JSON object with a `version`.
//!
//! ```text
//! owner                      the run that uses the ledger, with a heartbeat
//! generation/RUN             the run's newest generation
//! progress/RUN/SINK/WRITER   the checkpoint and the number of its chunks that are published
//! ```
//!
//! A *run* is a job under the name that no other job ever has (see
//! [`CommitId::job`](crate::connector::CommitId::job)).

use serde_json::{Value, json};

use super::chunk::FORMAT;
use super::target::{Entries, Lane};
use crate::{Epoch, Error, Generation, JobId, OperatorId, Result};

pub(super) const OWNER: &str = "owner";

/// A checkpoint of a run. Each checkpoint that is committed is greater than all before it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Checkpoint {
    /// The generation that took it.
    pub generation: Generation,
    /// Its number.
    pub epoch: Epoch,
}

/// How far a lane has published.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Progress {
    pub(super) checkpoint: Checkpoint,
    /// The number of the checkpoint's chunks that are published.
    pub(super) position: u64,
}

impl Progress {
    /// The position that stands for all chunks, however many there are.
    pub(super) const ALL: u64 = u32::MAX as u64;

    pub(super) fn key(run: &JobId, lane: Lane) -> String {
        format!("progress/{run}/{}/{}", lane.sink, lane.writer)
    }

    pub(super) fn encode(self) -> String {
        let Checkpoint { generation, epoch } = self.checkpoint;
        json!({
            "version": FORMAT.version(),
            "generation": generation.0,
            "checkpoint": epoch.0,
            "position": self.position,
        })
        .to_string()
    }

    pub(super) fn read(entries: &Entries, run: &JobId, lane: Lane) -> Result<Option<Self>> {
        read(entries, &Self::key(run, lane), |value| {
            let generation = Generation(value["generation"].as_u64()?);
            let checkpoint = Checkpoint { generation, epoch: Epoch(value["checkpoint"].as_u64()?) };
            Some(Self { checkpoint, position: value["position"].as_u64()? })
        })
    }
}

/// Returns the lanes of a run that have progress.
pub(super) fn lanes(entries: &Entries, run: &JobId) -> Vec<Lane> {
    let prefix = format!("progress/{run}/");
    let lane = |key: &String| {
        let (sink, writer) = key.strip_prefix(&prefix)?.split_once('/')?;
        let sink = OperatorId(u64::from_str_radix(sink, 16).ok()?);
        Some(Lane { sink, writer: writer.parse().ok()? })
    };
    entries.keys().filter_map(lane).collect()
}

/// The run that uses a ledger, or that used it last.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Owner {
    pub(super) run: JobId,
    /// The time of the last heartbeat, or `None` if the run has ended. Others only look for a
    /// change, so clocks need not agree.
    pub(super) heartbeat_ms: Option<i64>,
}

impl Owner {
    pub(super) fn encode(&self) -> String {
        json!({ "version": FORMAT.version(), "run": self.run.as_str(), "heartbeat": self.heartbeat_ms })
            .to_string()
    }

    pub(super) fn read(entries: &Entries) -> Result<Option<Self>> {
        read(entries, OWNER, |value| {
            let run = JobId::new(value["run"].as_str()?);
            Some(Self { run, heartbeat_ms: value["heartbeat"].as_i64() })
        })
    }
}

pub(super) fn generation_key(run: &JobId) -> String {
    format!("generation/{run}")
}

pub(super) fn encode_generation(generation: Generation) -> String {
    json!({ "version": FORMAT.version(), "generation": generation.0 }).to_string()
}

pub(super) fn read_generation(entries: &Entries, run: &JobId) -> Result<Option<Generation>> {
    read(entries, &generation_key(run), |value| value["generation"].as_u64().map(Generation))
}

fn read<T>(
    entries: &Entries,
    key: &str,
    fields: impl FnOnce(&Value) -> Option<T>,
) -> Result<Option<T>> {
    let what = format_args!("the outbox entry '{key}'");
    entries.get(key).map(|text| parse(what, text, fields)).transpose()
}

/// Parses a versioned JSON object.
///
/// # Errors
/// `Restore` if it is malformed or of a newer format.
pub(super) fn parse<T>(
    what: impl std::fmt::Display,
    text: &str,
    fields: impl FnOnce(&Value) -> Option<T>,
) -> Result<T> {
    let value = FORMAT.parse(text).map_err(|newer| Error::restore(&what, newer))?;
    fields(&value).ok_or_else(|| Error::restore(what, "it is malformed"))
}
