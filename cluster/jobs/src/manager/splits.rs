//! Assigns the splits of each source to its subtasks.

use std::collections::BTreeMap;

use rainstorm_core::StageId;
use rainstorm_core::connector::SplitState;
use rainstorm_core::graph::JobGraph;
use rainstorm_runtime::task::TaskId;

use super::message::{Homes, WorkerId};
use crate::checkpoint::manifest::{Manifest, OperatorKey};

/// Assigns the splits of each source to its subtasks, regardless of the parallelism at the
/// checkpoint.
///
/// Unfinished and finished splits are assigned separately, so that no subtask gets only finished
/// splits while others have several unfinished ones. Each subtask gets one split per round,
/// preferably one that is stored on its worker. Locality therefore affects neither the balance nor
/// the order of files.
pub(crate) fn assign_splits(
    graph: &JobGraph,
    by_stage: &BTreeMap<StageId, Vec<SplitState>>,
    placement: &BTreeMap<TaskId, WorkerId>,
    homes: &Homes,
) -> BTreeMap<TaskId, Vec<SplitState>> {
    let mut assigned = BTreeMap::new();
    for stage in graph.stages.iter().filter(|stage| stage.source.is_some()) {
        let splits = by_stage.get(&stage.id).map_or(&[][..], Vec::as_slice);
        let mut subtasks = vec![Vec::new(); stage.parallelism];
        for finished in [false, true] {
            let mut free = Vec::new();
            for state in splits.iter().filter(|split| split.finished == finished) {
                if free.is_empty() {
                    free.extend(0..stage.parallelism);
                }
                let worker = |subtask| &placement[&TaskId { stage: stage.id, subtask }];
                let home = homes
                    .get(&state.split.id)
                    .and_then(|homes| free.iter().position(|it| homes.contains(worker(*it))));
                subtasks[free.remove(home.unwrap_or(0))].push(state.clone());
            }
        }
        for (subtask, splits) in subtasks.into_iter().enumerate() {
            assigned.insert(TaskId { stage: stage.id, subtask }, splits);
        }
    }
    assigned
}

/// Returns the splits of a checkpoint by the stage that reads them now.
pub(crate) fn restored_splits(
    graph: &JobGraph,
    manifest: &Manifest,
) -> BTreeMap<StageId, Vec<SplitState>> {
    let mut by_stage = BTreeMap::new();
    for stage in &graph.stages {
        if let Some(source) = &stage.source
            && let Some(state) = manifest.sources.get(&OperatorKey(source.id))
        {
            by_stage.insert(stage.id, state.splits.clone());
        }
    }
    by_stage
}

#[cfg(test)]
mod tests {
    use rainstorm_core::connector::Split;

    use super::*;
    use crate::simulation::graph as simulated_graph;

    fn split(id: &str, finished: bool) -> SplitState {
        let split = Split { id: id.into(), position: String::new() };
        SplitState { split, watermark: 0, finished }
    }

    #[test]
    fn open_splits_are_spread_apart_from_finished_ones() {
        let graph = simulated_graph::graph(2);
        let splits = ["a", "b", "c", "d"].map(|id| split(id, id == "a" || id == "c"));
        let assigned = assign_splits(
            &graph,
            &[(StageId(0), splits.to_vec())].into(),
            &BTreeMap::new(),
            &Homes::new(),
        );
        let names: Vec<Vec<_>> = assigned
            .values()
            .map(|splits| splits.iter().map(|state| state.split.id.as_str()).collect())
            .collect();
        assert_eq!(names, [["b", "a"], ["d", "c"]]);
    }

    #[test]
    fn splits_go_to_the_workers_that_have_them_as_far_as_that_is_even() {
        let splits = [(StageId(0), ["a", "b", "c", "d"].map(|id| split(id, false)).to_vec())];
        let placement = [(0, "far"), (1, "near")]
            .map(|(subtask, name)| (TaskId { stage: StageId(0), subtask }, WorkerId::new(name)));
        let homes = ["a", "c", "d"].map(|id| (id.to_owned(), vec![WorkerId::new("near")]));
        let assigned = assign_splits(
            &simulated_graph::graph(2),
            &splits.into(),
            &placement.into(),
            &homes.into(),
        );
        assert!(assigned.values().flatten().map(|state| &state.split.id).eq(["b", "d", "a", "c"]));
    }
}
