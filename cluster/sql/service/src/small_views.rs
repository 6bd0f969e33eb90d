//! Decides whether a view is so small that its job runs with one task per operator.
//!
//! Each tick passes through every task, so the parallelism of a small view only costs time and memory.
//! A view with other inputs than managed ones is never small, because their rate is unknown.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_core::Result;
use rainstorm_core::connector::timeline::{DIRECTORY, ManagedScan};
use rainstorm_core::graph::{JobGraph, OperatorSpec, SourceSpec};
use rainstorm_jobs::{JobState, Manifest, StatePlace};
use rainstorm_master::registry::job::Job;
use rainstorm_relation::Part;
use rainstorm_timeline::{Definition, Timeline, Timestamp};

/// A small view starts with at most this many stored bytes of input, or of state.
const STORED_BYTES_MAX: u64 = 4 << 20;
/// It reads at most this many rows in a second or in a tick.
const ROWS_MAX: u64 = 250_000;
/// It holds at most this many bytes of state.
const STATE_BYTES_MAX: u64 = 64 << 20;
/// A wide view is narrowed only with at most this many bytes of state, so that it does not soon grow again.
const NARROWED_BYTES_MAX: u64 = STATE_BYTES_MAX / 2;
/// Each time that a view is narrowed, the next time needs this many times as many small ticks.
const PATIENCE_FACTOR: u64 = 32;

/// Returns the inputs of a job, if all of them are followed by ticks.
fn ticked_inputs(graph: &JobGraph) -> Option<Vec<Arc<Definition>>> {
    let input = |source: &SourceSpec| ManagedScan::ticked_relation(&source.options);
    graph.stages.iter().filter_map(|stage| stage.source.as_ref()).map(input).collect()
}

/// Returns whether the build with this name and this graph starts as a small view.
pub(crate) async fn starts_small(
    timeline: &Arc<Timeline>,
    build: &str,
    graph: &JobGraph,
) -> Result<bool> {
    let Some(inputs) = ticked_inputs(graph) else { return Ok(false) };
    if let Some(checkpoint) = timeline.checkpoint(&format!("{DIRECTORY}/{build}")) {
        let state = Manifest::from_json(&checkpoint.manifest)?.state;
        return Ok(state.iter().map(StatePlace::size_bytes).sum::<u64>() <= STORED_BYTES_MAX);
    }
    let newest = timeline.read(&inputs, Timestamp::default(), Duration::ZERO).await?;
    Ok(newest.snapshots.values().all(|rows| {
        let parts = rows.changes.iter().flat_map(|change| &change.parts);
        let bytes = rows.files.bytes() + parts.map(Part::bytes).sum::<u64>();
        bytes <= STORED_BYTES_MAX && rows.end_row <= ROWS_MAX
    }))
}

/// Watches whether the running job of a view is small.
pub(crate) struct ViewSize {
    is_ticked: bool,
    is_small: bool,
    /// Whether its state is no reason to rescale it. A recursion runs in one task, so more tasks would not
    /// divide its state, which would only be restored and written again.
    is_recursive: bool,
    /// The rows that it had read at the last look.
    rows: Option<u64>,
    /// The number of consecutive small ticks after which it is narrowed.
    patience: u64,
}

impl ViewSize {
    pub(crate) fn new(graph: &JobGraph) -> Self {
        let mut operators = graph.stages.iter().flat_map(|stage| &stage.chain);
        let is_recursive = operators.any(|node| matches!(node.spec, OperatorSpec::Recursion(_)));
        let is_ticked = ticked_inputs(graph).is_some();
        Self { is_ticked, is_small: is_ticked, is_recursive, rows: None, patience: 1 }
    }

    /// Returns whether the job is that of a view with only managed inputs.
    pub(crate) fn is_ticked(&self) -> bool {
        self.is_ticked
    }

    /// Returns whether a job with several tasks per operator must be narrowed now.
    pub(crate) fn has_become_small(&mut self, job: &Job) -> bool {
        let has_little_state = || {
            // Spilled state is only in the size of a checkpoint.
            let stored = job.describe().checkpoints.into_iter().rev().map(|last| last.state_bytes);
            stored
                .take(2)
                .chain([job.progress().state_bytes])
                .all(|bytes| bytes <= NARROWED_BYTES_MAX)
        };
        let has_become_small = job.small_ticks() >= self.patience
            && job.state() == JobState::Running
            && has_little_state();
        if has_become_small {
            self.is_small = true;
            self.rows = None;
            self.patience = self.patience.saturating_mul(PATIENCE_FACTOR);
        }
        has_become_small
    }

    /// Returns whether the job is still small. It is called after a checkpoint, at most once a second.
    pub(crate) fn is_still_small(&mut self, job: &Job) -> bool {
        let progress = job.progress();
        // An adopted job reports all its earlier rows with its first checkpoint.
        let rows = job.freshness().as_of_ms.is_some().then_some(progress.rows_in);
        let read = rows.zip(self.rows).map_or(0, |(now, before)| now.saturating_sub(before));
        self.is_small &=
            read <= ROWS_MAX && (self.is_recursive || progress.state_bytes <= STATE_BYTES_MAX);
        self.rows = rows;
        self.is_small
    }
}
