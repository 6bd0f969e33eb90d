//! The checkpoint in progress.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_base::time::Instant;
use rainstorm_core::graph::JobGraph;
use rainstorm_core::semantics::Semantics;
use rainstorm_core::{Attempt, Epoch, Generation};
use rainstorm_runtime::state::Counts;

use super::message::{WorkerId, WorkerSnapshot};
use crate::checkpoint::Kept;
use crate::checkpoint::manifest::{
    Ancestor, CheckpointRef, FORMAT, FORMAT_WITHOUT_CHOICES, Manifest, OperatorKey, PlanChoices,
    SourceState,
};
use crate::checkpoint::outline::Outline;
use crate::restore;

/// A checkpoint, from its trigger until its sinks have committed.
#[derive(Debug)]
pub(crate) struct PendingCheckpoint {
    pub(crate) epoch: Epoch,
    /// Whether it is the final checkpoint, taken after all tasks had finished.
    pub(crate) last: bool,
    pub(crate) kept: Kept,
    pub(crate) triggered_at: Instant,
    missing: BTreeSet<WorkerId>,
    snapshots: BTreeMap<WorkerId, WorkerSnapshot>,
    /// The generation's row counts at the checkpoint, complete once every worker has reported.
    pub(crate) counts: Counts,
    /// Set once every worker has reported.
    pub(crate) manifest: Option<Arc<Manifest>>,
}

impl PendingCheckpoint {
    pub(crate) fn new(
        epoch: Epoch,
        last: bool,
        kept: Kept,
        triggered_at: Instant,
        workers: impl Iterator<Item = WorkerId>,
        counts: Counts,
    ) -> Self {
        Self {
            epoch,
            last,
            kept,
            triggered_at,
            missing: workers.collect(),
            snapshots: BTreeMap::new(),
            counts,
            manifest: None,
        }
    }

    /// Records a worker's snapshot, and returns whether it was the last one missing. Duplicates are
    /// ignored.
    pub(crate) fn acknowledge(&mut self, worker: &WorkerId, snapshot: WorkerSnapshot) -> bool {
        if !self.missing.remove(worker) {
            return false;
        }
        self.counts += snapshot.counts;
        self.snapshots.insert(worker.clone(), snapshot);
        self.missing.is_empty()
    }

    /// Builds the manifest from the workers' snapshots, without the committables that checkpoint
    /// `committed` already covers.
    pub(crate) fn complete(
        &mut self,
        committed: Epoch,
        graph: &JobGraph,
        (query, semantics, choices): (&Arc<Outline>, Semantics, &PlanChoices),
        generation: Generation,
        attempt: Attempt,
        ancestors: &[Ancestor],
    ) -> Arc<Manifest> {
        let mut sources: BTreeMap<_, _> = restore::sources(graph)
            .map(|source| {
                let state = SourceState { table: source.table.clone(), splits: Vec::new() };
                (OperatorKey(source.id), state)
            })
            .collect();
        let mut sinks: BTreeMap<_, Vec<_>> = BTreeMap::new();
        let (mut state, mut reserved) = (Vec::new(), Vec::new());
        for snapshot in std::mem::take(&mut self.snapshots).into_values() {
            state.extend(snapshot.state);
            reserved.extend(snapshot.reserved);
            for (source, splits) in snapshot.splits {
                if let Some(known) = sources.get_mut(&OperatorKey(source)) {
                    known.splits.extend(splits);
                }
            }
            for (sink, committables) in snapshot.committables {
                let new = committables.into_iter().filter(|(epoch, _)| *epoch > committed);
                sinks.entry(OperatorKey(sink)).or_default().extend(new.map(|(_, made)| made.0));
            }
        }
        for source in sources.values_mut() {
            source.splits.sort_by(|a, b| a.split.id.cmp(&b.split.id));
        }
        sinks.retain(|_, committables| !committables.is_empty());
        let manifest = Arc::new(Manifest {
            format: if choices.is_empty() { FORMAT_WITHOUT_CHOICES } else { FORMAT },
            checkpoint: CheckpointRef {
                generation: generation.0,
                attempt: attempt.0,
                epoch: self.epoch.0,
                last: self.last,
            },
            ancestors: ancestors.to_vec(),
            key_groups: graph.settings.key_groups,
            operators: restore::stateful(graph)
                .map(|(id, name)| (OperatorKey(id), name.to_owned()))
                .collect(),
            state,
            reserved,
            sources,
            sinks,
            tables: restore::tables(graph)
                .map(|sink| (OperatorKey(sink.id), sink.table.clone()))
                .collect(),
            query: Some(Arc::clone(query)),
            semantics,
            choices: choices.clone(),
        });
        self.manifest = Some(Arc::clone(&manifest));
        manifest
    }
}
