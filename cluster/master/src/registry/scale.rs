//! The parallelism of a job, and what determines it.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_core::graph::JobGraph;
use rainstorm_proto::client::Failed;
use serde::{Deserialize, Serialize};

/// Plans a running job again, for another parallelism.
#[async_trait]
pub trait Replan: Send + Sync {
    /// Returns the job's graph with `parallelism` tasks per operator.
    async fn plan(&self, parallelism: usize) -> Result<JobGraph, Failed>;
}

/// A job of a script that can be planned again for another parallelism.
#[derive(Clone)]
pub struct Scalable {
    /// Plans it for another parallelism.
    pub replanner: Arc<dyn Replan>,
    /// The graph that is running or about to run.
    pub graph: Arc<JobGraph>,
    /// What determines its parallelism.
    pub scale: Scale,
}

impl std::fmt::Debug for Scalable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scalable").field("scale", &self.scale).finish_non_exhaustive()
    }
}

/// What determines a job's parallelism.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Scale {
    /// The parallelism that the user requested, if any.
    pub asked: Option<usize>,
    /// The number of slots when the job was last planned.
    pub slots: usize,
}

impl Scale {
    /// Returns the parallelism that fits the slots.
    pub fn parallelism(self) -> usize {
        self.asked.map_or(self.slots, |asked| asked.min(self.slots))
    }
}

/// Returns the parallelism of each stage.
pub fn widths(graph: &JobGraph) -> impl Iterator<Item = usize> {
    graph.stages.iter().map(|stage| stage.parallelism)
}
