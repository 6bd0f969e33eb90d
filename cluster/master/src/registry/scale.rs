//! How many tasks a job has, and why.

use std::sync::Arc;

use async_trait::async_trait;
use rainstorm_engine::graph::JobGraph;
use rainstorm_proto::client::Failed;
use serde::{Deserialize, Serialize};

/// Plans a running job again, for another parallelism.
#[async_trait]
pub trait Replan: Send + Sync {
    /// Returns the job's graph with `parallelism` tasks per operator.
    async fn plan(&self, parallelism: usize) -> Result<JobGraph, Failed>;
}

/// One of a script's jobs, as it can be planned for other numbers of tasks.
#[derive(Clone)]
pub struct Scalable {
    /// Plans it for another parallelism.
    pub replanner: Arc<dyn Replan>,
    /// What runs, or is about to.
    pub graph: Arc<JobGraph>,
    pub scale: Scale,
}

impl std::fmt::Debug for Scalable {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Scalable").field("scale", &self.scale).finish_non_exhaustive()
    }
}

/// What the number of a job's tasks follows from.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct Scale {
    /// The parallelism that somebody has asked for.
    pub asked: Option<usize>,
    /// The number of slots when it was planned last.
    pub slots: usize,
}

impl Scale {
    /// Returns the parallelism that fits the slots.
    pub fn parallelism(self) -> usize {
        self.asked.map_or(self.slots, |asked| asked.min(self.slots))
    }
}

pub fn widths(graph: &JobGraph) -> impl Iterator<Item = usize> {
    graph.stages.iter().map(|stage| stage.parallelism)
}
