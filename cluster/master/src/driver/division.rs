//! Decides at which ticks the subtasks of a view divide the changes of its inputs.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_base::environment;
use rainstorm_core::OperatorId;
use rainstorm_core::connector::SplitState;
use rainstorm_core::connector::share::DividedTick;
use rainstorm_core::connector::timeline::{DeltaInput, ManagedScan};
use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_jobs::{Deployment, WorkerId};
use rainstorm_relation::reshared;
use rainstorm_runtime::task::TaskId;
use rainstorm_timeline::{Definition, Timeline, Timestamp};

use super::view_plan::may_divide;

/// The fewest changed rows of a source that are divided. Each subtask must ask the leader for them, writes a file
/// of its own, and repeats any scan of a join.
const CHANGED_ROWS_MIN: u64 = 16 << 10;
/// The same in the simulation, whose tables have few rows.
const SIMULATED_ROWS_MIN: u64 = 2;
/// A change that needs more matches for each row than this to be large has too few keys to divide.
const FAN_OUT_MAX: u64 = 256;
/// If a joined source has a change for this many of its rows, their matches lie in most blocks of another.
const ROWS_PER_CHANGE_MAX: u64 = 64;
/// Finding a scattered match costs at least as much as reading this many changed rows.
const MATCH_COST: u64 = 4;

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
        Self::with_sources(graph, &deployment.placement, |stage| {
            may_divide(graph, stage) && has_one_each(stage)
        })
    }

    /// Finds the sources of adopted tasks. Their splits are unknown, so only joins are divided.
    pub(super) fn of_adopted(graph: &JobGraph, placement: &BTreeMap<TaskId, WorkerId>) -> Self {
        Self::with_sources(graph, placement, |_| false)
    }

    fn with_sources(
        graph: &JobGraph,
        placement: &BTreeMap<TaskId, WorkerId>,
        has_shares: impl Fn(&Stage) -> bool,
    ) -> Self {
        // Each subtask of a join scans the other inputs again. On one worker, a scan uses all cores anyway.
        let divides_joins = placement.values().min() != placement.values().max();
        let source = |stage: &Stage| {
            let spec = stage.source.as_ref().filter(|_| stage.parallelism > 1)?;
            let relation = ManagedScan::ticked_relation(&spec.options)?;
            let is_joined = DeltaInput::of(&spec.options).is_some();
            let is_divisible = if is_joined { divides_joins } else { has_shares(stage) };
            is_divisible.then_some(Source { id: spec.id, relation, is_joined })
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
        let rows_min = environment::current().map_or(CHANGED_ROWS_MIN, |_| SIMULATED_ROWS_MIN);
        let changed = |source: &Source| timeline.changed_rows(source.relation.url(), previous, at);
        self.tick(Some(previous), |source| changed(source) >= rows_min).or_else(|| {
            // A smaller change may still join many rows.
            let joined = || self.0.iter().filter(|source| source.is_joined);
            let may_be_large = |source: &Source| {
                source.is_joined && changed(source).saturating_mul(FAN_OUT_MAX) >= rows_min
            };
            joined().find(|source| may_be_large(source))?;
            let rows = |source: &Source| timeline.estimated_rows(source.relation.url(), at);
            let largest =
                joined().max_by_key(|source| rows(source)).filter(|source| changed(source) == 0)?;
            let joins_many = |source: &Source| {
                let (changed, own) = (changed(source), rows(source).max(1));
                own / ROWS_PER_CHANGE_MAX <= changed
                    && changed.saturating_mul(rows(largest) / own) >= rows_min / MATCH_COST
            };
            let tick =
                self.tick(Some(previous), |source| may_be_large(source) && joins_many(source))?;
            Some(DividedTick { scanned: Some(largest.id), ..tick })
        })
    }

    fn tick(
        &self,
        previous: Option<Timestamp>,
        is_divided: impl Fn(&Source) -> bool,
    ) -> Option<DividedTick> {
        let sources =
            self.0.iter().filter(|source| is_divided(source)).map(|source| source.id).collect();
        Some(DividedTick { sources, previous, scanned: None })
            .filter(|tick| !tick.sources.is_empty())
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
