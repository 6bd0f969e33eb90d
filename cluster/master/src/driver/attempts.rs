//! The record of each attempt of a submitted job, from which the next leader adopts or resumes it.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{Error, Result};
use rainstorm_jobs::codec::{self, decode_graph, encode_graph};
use rainstorm_jobs::{CheckpointStore, Head, json};
use rainstorm_macros::boxed;
use rainstorm_proto::monitor::SourceCounts;
use rainstorm_runtime::state::Counts;
use serde::{Deserialize, Serialize};

use super::sources::InitialSplits;
use crate::context::Context;
use crate::convert::SharedGraph;
use crate::registry::scale::Scale;

/// The record of an attempt. It is stored before any of its tasks is deployed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AttemptRecord {
    #[serde(default = "json::first_format")]
    pub(crate) format: u16,
    /// The id of its submission. Other submissions under the same name may have different SQL.
    pub(crate) submission: String,
    pub(crate) run: u64,
    pub(crate) generation: u64,
    pub(crate) attempt: u32,
    /// Whether the generation started from the beginning, ignoring earlier checkpoints.
    #[serde(rename = "anew")]
    pub(crate) fresh: bool,
    /// The row counts of the generation's earlier attempts.
    #[serde(with = "CountsRecord")]
    pub(crate) counts: Counts,
    /// The same for each source table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) source_counts: Vec<SourceCounts>,
    /// What determines the job's parallelism.
    pub scale: Scale,
    pub(crate) graph: StoredGraph,
    /// Empty unless the generation started from the beginning.
    #[serde(default, skip_serializing_if = "InitialSplits::is_empty")]
    pub(crate) initial_splits: InitialSplits,
}

#[derive(Serialize, Deserialize)]
#[serde(remote = "Counts")]
struct CountsRecord {
    rows_in: u64,
    rows_out: u64,
    late_rows: u64,
    untimed_rows: u64,
    skipped_rows: u64,
    #[serde(default)]
    unmatched_retractions: u64,
    #[serde(default)]
    expired_retractions: u64,
    #[serde(default)]
    crowded_keys: u64,
}

/// An encoded graph with its settings. Only the release that wrote it decodes it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct StoredGraph {
    version: String,
    #[serde(with = "json::base64_bytes")]
    message: Bytes,
}

impl StoredGraph {
    pub(crate) fn new(graph: &JobGraph, node: &Context) -> Result<Self> {
        let version = node.caller.version().to_owned();
        Ok(Self { version, message: encode_graph(graph)?.encode_to_vec().into() })
    }

    fn decode(&self, node: &Context) -> Result<JobGraph> {
        if self.version != node.caller.version() {
            return Err(Error::Invalid(format!(
                "its stored graph was written by version {}",
                self.version
            )));
        }
        let message = rainstorm_proto::graph::JobGraph::decode(self.message.clone());
        let message = message
            .map_err(|error| Error::Invalid(format!("its stored graph is malformed: {error}")))?;
        decode_graph(&message, &codec::functions(&node.clock))
    }
}

/// The last attempt that an earlier leader deployed. It may still be running.
#[derive(Debug, Clone)]
pub struct LastAttempt {
    /// The job's `head` when the record was read.
    pub head: Head,
    /// The record that `head` names.
    pub record: AttemptRecord,
    /// The stored graph, or `None` if the job must be planned again.
    pub graph: Option<SharedGraph>,
}

impl LastAttempt {
    /// Reads the last attempt of a submission. Returns `None` if the submission has not reached
    /// this job.
    ///
    /// # Errors
    /// `Storage`, or `Restore` if an object is damaged.
    #[boxed]
    pub async fn read(
        node: &Context,
        store: &CheckpointStore,
        submission: &str,
    ) -> Result<Option<Self>> {
        let Some(head) = store.head().await?.map(|held| held.head) else { return Ok(None) };
        let record = store.attempt::<AttemptRecord>(&head).await?;
        let Some(record) = record.filter(|it| it.submission == submission) else { return Ok(None) };
        let graph = record.graph.decode(node);
        let graph = graph.inspect_err(|error| tracing::info!(%error, "a job is planned again"));
        Ok(Some(Self { head, record, graph: graph.ok().map(Arc::new) }))
    }

    /// Returns whether `head` has no checkpoint that this attempt descends from or has taken.
    pub fn has_no_checkpoint(&self, head: &Head) -> bool {
        let AttemptRecord { fresh, generation, .. } = self.record;
        head.checkpoints.last().is_none_or(|last| fresh && last.generation < generation)
    }
}
