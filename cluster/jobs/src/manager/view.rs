//! The job of a view on the timeline.
//!
//! The answer to [`Effect::WriteManifest`] means that the timeline has committed the checkpoint with
//! its output. A failure of the kind `Invalid` leaves the outcome unknown, and any other means that
//! nothing is committed. [`Effect::SwingHead`] only copies the checkpoint to the store.

use std::collections::BTreeSet;
use std::sync::Arc;

use rainstorm_base::time::Instant;
use rainstorm_core::connector::Committable;
use rainstorm_core::connector::timeline::ManagedScan;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::{OperatorId, StageId};
use rainstorm_runtime::task::TaskId;

use super::{Effect, JobManager, JobState, Kept};
use crate::checkpoint::manifest::{Manifest, OperatorKey};

/// What the manager knows of a view.
#[derive(Debug)]
pub(super) struct View {
    sink: OperatorKey,
    /// The sources that read managed relations. With any, checkpoints are taken only at ticks.
    ticked: BTreeSet<OperatorId>,
    /// Whether a tick waits for its checkpoint.
    pub(super) has_tick: bool,
    /// The output of the checkpoint that is being committed, until the driver takes it.
    output: Vec<String>,
    /// The changes of its errors at that checkpoint.
    errors: Vec<String>,
}

impl JobManager {
    /// Makes it the manager of a view on the timeline, with this sink and these ticked sources.
    #[doc(hidden)]
    #[must_use]
    pub fn on_timeline(self, sink: OperatorId, ticked: BTreeSet<OperatorId>) -> Self {
        let view = View {
            sink: OperatorKey(sink),
            ticked,
            has_tick: false,
            output: Vec::new(),
            errors: Vec::new(),
        };
        Self { view: Some(view), ..self }
    }

    /// Takes a checkpoint as soon as possible. The tick lapses if the job leaves the state `Running`.
    #[doc(hidden)]
    pub fn handle_tick(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if let Some(view) = self.view.as_mut().filter(|_| self.state == JobState::Running) {
            view.has_tick = true;
            self.handle_timeout(now, effects);
        }
    }

    /// Takes a checkpoint before it is due, unless the view takes them only at ticks.
    #[doc(hidden)]
    pub fn handle_request(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.ticked_view().is_none() {
            self.handle_tick(now, effects);
        }
    }

    /// Returns whether a move or a savepoint waits for a tick.
    #[doc(hidden)]
    #[must_use]
    pub fn wants_tick(&self) -> bool {
        self.is_between_ticks() && (self.must_move || self.next_retention == Kept::ForGood)
    }

    /// Returns whether a source is running that may have rows between two ticks.
    #[doc(hidden)]
    #[must_use]
    pub fn has_unticked_source(&self) -> bool {
        self.unfinished.iter().any(|task| self.reads_ticks(task) == Some(false))
    }

    /// Takes the view's output, which the manifest of the last [`Effect::WriteManifest`] lacks.
    #[doc(hidden)]
    pub fn take_output(&mut self) -> Vec<Committable> {
        let output = self.view.as_mut().map(|view| std::mem::take(&mut view.output));
        output.into_iter().flatten().map(Committable).collect()
    }

    /// Like [`take_output`](Self::take_output), for the view's errors.
    #[doc(hidden)]
    pub fn take_errors(&mut self) -> Vec<Committable> {
        let errors = self.view.as_mut().map(|view| std::mem::take(&mut view.errors));
        errors.into_iter().flatten().map(Committable).collect()
    }

    /// Returns the view if it takes checkpoints only at ticks.
    pub(super) fn ticked_view(&self) -> Option<&View> {
        self.view.as_ref().filter(|view| !view.ticked.is_empty())
    }

    fn is_between_ticks(&self) -> bool {
        self.state == JobState::Running
            && self.checkpoint.is_none()
            && self.ticked_view().is_some_and(|view| !view.has_tick)
    }

    /// Returns whether the source of a task is ticked, or `None` if it has no source.
    fn reads_ticks(&self, task: &TaskId) -> Option<bool> {
        let source = self.graph.stage(task.stage).source.as_ref()?;
        Some(self.view.as_ref().is_some_and(|view| view.ticked.contains(&source.id)))
    }

    /// Returns whether a LIMIT has ended a ticked source. Its position then stays the same, so only
    /// a commit tells the timeline that the view needs no earlier changes.
    pub(super) fn ignores_an_input(&self, manifest: &Manifest) -> bool {
        let Some(view) = self.ticked_view() else { return false };
        let sources = view.ticked.iter().filter_map(|id| manifest.sources.get(&OperatorKey(*id)));
        let mut finished = self.placement.keys().filter(|task| !self.unfinished.contains(task));
        sources.flat_map(|source| &source.splits).any(|split| split.finished)
            || finished.any(|task| self.reads_ticks(task) == Some(true))
    }

    /// Takes the view's output out of the manifest of the checkpoint in progress.
    pub(super) fn set_output_aside(&mut self, mut manifest: Arc<Manifest>) -> Arc<Manifest> {
        if let (Some(view), Some(pending)) = (&mut self.view, &mut self.checkpoint) {
            pending.manifest = None;
            let sinks = &mut Arc::make_mut(&mut manifest).sinks;
            view.output = sinks.remove(&view.sink).unwrap_or_default();
            let errors = self.graph.errors_stage().and_then(|stage| stage.sink.as_ref());
            view.errors =
                errors.and_then(|sink| sinks.remove(&OperatorKey(sink.id))).unwrap_or_default();
            pending.manifest = Some(Arc::clone(&manifest));
        }
        manifest
    }

    /// Moves a view that has read nothing since its last checkpoint. It might wait forever for a
    /// tick, because an input may be suspended.
    pub(super) fn move_if_idle(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.must_move
            && self.is_between_ticks()
            && !self.has_unticked_source()
            && self.start.as_ref().is_some_and(|start| start.restored.is_some())
        {
            self.move_tasks(now, effects);
        }
    }
}

/// Returns whether a stage reads a table or a view by ticks. It must continue after a LIMIT has been
/// reached, because a later removal of rows rebuilds the view.
pub(super) fn may_lose_rows(graph: &JobGraph, stage: StageId) -> bool {
    let source = graph.stage(stage).source.as_ref();
    source.and_then(|it| ManagedScan::ticked_relation(&it.options)).is_some_and(|it| !it.is_log)
}
