//! What is written down of each attempt of a submitted job, for the master that leads next.

use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rainstorm_engine::graph::JobGraph;
use rainstorm_engine::state::Counts;
use rainstorm_engine::{Error, Result};
use rainstorm_jobs::codec::{self, decode_graph, encode_graph};
use rainstorm_jobs::{CheckpointStore, Head, json};
use serde::{Deserialize, Serialize};

use crate::context::Context;
use crate::convert::SharedGraph;
use crate::registry::scale::Scale;

/// An attempt, as it is in the store before any of its tasks is deployed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct AttemptRecord {
    #[serde(default = "json::first_format")]
    pub(crate) format: u16,
    /// The submission that it is of: others under the same name may have other texts.
    pub(crate) submission: String,
    pub(crate) run: u64,
    pub(crate) generation: u64,
    pub(crate) attempt: u32,
    /// Whether the generation did without the checkpoints of those before it.
    pub(crate) anew: bool,
    /// What earlier attempts of the generation had counted.
    #[serde(with = "CountsRecord")]
    pub(crate) counts: Counts,
    pub scale: Scale,
    pub(crate) graph: StoredGraph,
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

/// A graph with its settings, which only the version of the program reads that wrote it.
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
            return Err(Error::Invalid(format!("its graph is of version {}", self.version)));
        }
        let message = rainstorm_proto::graph::JobGraph::decode(self.message.clone());
        let message = message.map_err(|error| Error::Invalid(format!("its graph: {error}")))?;
        decode_graph(&message, &codec::functions(&node.clock))
    }
}

/// The attempt that an earlier master deployed last. It may still run.
#[derive(Debug, Clone)]
pub struct LastAttempt {
    pub head: Head,
    pub record: AttemptRecord,
    /// `None` where the job has to be planned anew.
    pub graph: Option<SharedGraph>,
}

impl LastAttempt {
    /// Reads that of a submission; `None` where it has not come to this job.
    ///
    /// # Errors
    /// `Storage`, or `Restore` where an object is damaged.
    pub async fn read(
        node: &Context,
        store: &CheckpointStore,
        submission: &str,
    ) -> Result<Option<Self>> {
        let Some(head) = store.head().await?.map(|held| held.head) else { return Ok(None) };
        let record = store.attempt::<AttemptRecord>(&head).await?;
        let Some(record) = record.filter(|it| it.submission == submission) else { return Ok(None) };
        let graph = record.graph.decode(node);
        let graph = graph.inspect_err(|error| tracing::info!(%error, "a job is planned anew"));
        Ok(Some(Self { head, record, graph: graph.ok().map(Arc::new) }))
    }

    /// Tells whether all checkpoints of `head` are of runs that the attempt does not go on from.
    pub fn has_no_checkpoint(&self, head: &Head) -> bool {
        let AttemptRecord { anew, generation, .. } = self.record;
        head.checkpoints.last().is_none_or(|last| anew && last.generation < generation)
    }
}
