//! Decides at which ticks the subtasks of a view divide the changes of its inputs.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::environment;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::SplitState;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::{DeltaInput, ManagedScan};
use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_jobs::Deployment;
use rainstorm_relation::reshared;
use rainstorm_runtime::task::TaskId;
use rainstorm_timeline::{Definition, Timeline, Timestamp};

use super::view_plan::may_divide;

/// The fewest changed rows of a source that are divided. Each subtask must ask the leader for them.
const CHANGED_ROWS_MIN: u64 = 16 << 10;
/// The same for a delta join, in which a row costs lookups and may have many matches.
const JOINED_ROWS_MIN: u64 = 64;
/// The same in the simulation, whose tables have few rows.
const SIMULATED_ROWS_MIN: u64 = 2;

/// The sources of an attempt whose subtasks can divide their changes.
#[derive(Debug, Default)]
pub(super) struct Divisible(Vec<Source>);

#[derive(Debug)]
struct Source {
    id: OperatorId,
    relation: Arc<Definition>,
    is_joined: bool,
}

impl Divisible {
    /// Finds the sources of a deployment, in which each [has its shares](with_shares).
    pub(super) fn of(deployment: &Deployment) -> Self {
        let graph = &deployment.graph.0;
        let has_one_each = |stage: &Stage| {
            let mut own = deployment.splits.iter().filter(|(task, _)| task.stage == stage.id);
            own.all(|(_, splits)| splits.len() == 1 && !splits[0].finished)
        };
        Self::with_sources(graph, |stage| may_divide(graph, stage) && has_one_each(stage))
    }

    /// Finds the sources of adopted tasks. Their splits are unknown, so only joins are divided.
    pub(super) fn of_adopted(graph: &JobGraph) -> Self {
        Self::with_sources(graph, |_| false)
    }

    fn with_sources(graph: &JobGraph, has_shares: impl Fn(&Stage) -> bool) -> Self {
        let source = |stage: &Stage| {
            let spec = stage.source.as_ref().filter(|_| stage.parallelism > 1)?;
            let relation = ManagedScan::ticked_relation(&spec.options)?;
            let is_joined = DeltaInput::of(&spec.options).is_some();
            (is_joined || has_shares(stage)).then_some(Source { id: spec.id, relation, is_joined })
        };
        Self(graph.stages.iter().filter_map(source).collect())
    }

    /// Returns the division of the first tick of a view. The first rows of other sources have their shares.
    pub(super) fn first_tick(&self) -> Option<DividedTick> {
        self.tick(None, |source| source.is_joined)
    }

    /// Returns the division of a tick that follows a completed one, if any input has a large change.
    pub(super) fn later_tick(
        &self,
        timeline: &Timeline,
        previous: Timestamp,
        at: Timestamp,
    ) -> Option<DividedTick> {
        self.tick(Some(previous), |source| {
            let rows_min = match environment::current() {
                Some(_) => SIMULATED_ROWS_MIN,
                None if source.is_joined => JOINED_ROWS_MIN,
                None => CHANGED_ROWS_MIN,
            };
            timeline.changed_rows(source.relation.url(), previous, at) >= rows_min
        })
    }

    fn tick(
        &self,
        previous: Option<Timestamp>,
        is_divided: impl Fn(&Source) -> bool,
    ) -> Option<DividedTick> {
        let sources =
            self.0.iter().filter(|source| is_divided(source)).map(|source| source.id).collect();
        Some(DividedTick { sources, previous }).filter(|tick| !tick.sources.is_empty())
    }
}

/// Gives each subtask one share of each source that may be divided, also after a change of the parallelism.
pub(super) fn with_shares(deployment: &Deployment) -> BTreeMap<TaskId, Vec<SplitState>> {
    let graph = &deployment.graph.0;
    let mut splits = deployment.splits.clone();
    for stage in graph.stages.iter().filter(|stage| may_divide(graph, stage)) {
        let own = splits.iter().filter(|(task, _)| task.stage == stage.id);
        let own: Vec<_> = own.flat_map(|(_, splits)| splits.clone()).collect();
        let relation =
            stage.source.as_ref().and_then(|spec| ManagedScan::ticked_relation(&spec.options));
        let shares =
            relation.and_then(|relation| reshared(&relation.name, &own, stage.parallelism));
        for (subtask, share) in shares.into_iter().flatten().enumerate() {
            splits.insert(TaskId { stage: stage.id, subtask }, vec![share]);
        }
    }
    splits
}
