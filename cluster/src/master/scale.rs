//! How many tasks a job has, and why.

use std::sync::Arc;

use rainstorm_engine::graph::JobGraph;
use serde::{Deserialize, Serialize};

use super::plan_script::Again;

/// One of a script's jobs, as it can be planned for other numbers of tasks.
#[derive(Debug, Clone)]
pub(super) struct Scalable {
    pub(super) again: Arc<Again>,
    pub(super) number: usize,
    /// What runs, or is about to.
    pub(super) graph: Arc<JobGraph>,
    pub(super) scale: Scale,
}

/// What the number of a job's tasks follows from.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Scale {
    /// The parallelism that somebody has asked for.
    pub(super) asked: Option<usize>,
    /// The number of slots when it was planned last.
    pub(super) slots: usize,
}

impl Scale {
    /// Returns that of a job as its script has planned it.
    pub(super) fn planned(again: &Again, graph: &JobGraph) -> Self {
        Self { asked: widths(graph).max().filter(|_| !again.by_slots), slots: again.slots }
    }

    /// Returns the parallelism that fits the slots.
    pub(super) fn parallelism(self) -> usize {
        self.asked.map_or(self.slots, |asked| asked.min(self.slots))
    }
}

pub(super) fn widths(graph: &JobGraph) -> impl Iterator<Item = usize> {
    graph.stages.iter().map(|stage| stage.parallelism)
}
