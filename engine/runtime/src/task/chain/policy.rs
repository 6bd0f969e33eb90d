//! Decides from the job graph what each operator does with a row on which an expression fails.

use std::collections::BTreeSet;

use datafusion::common::JoinType;
use rainstorm_core::graph::{ChangelogMode, Emit, JobGraph, OperatorSpec, SourceSpec, Stage};

use crate::operator::failures::{OnFailure, can_fail};

/// Returns the policy for input that is never retracted.
pub(crate) fn policy_of_insertions(is_view: bool) -> OnFailure {
    if is_view { OnFailure::NameRow } else { OnFailure::Fail }
}

/// Returns the policy of each operator of a stage. A row waits if its retraction can arrive with the
/// same values, and if leaving both out changes no result.
pub(crate) fn policies(graph: &JobGraph, stage: &Stage, is_view: bool) -> Vec<OnFailure> {
    let deleting = graph.receivers_of_deletions();
    let mut is_updating = stage.source.as_ref().is_some_and(SourceSpec::emits_changes)
        || graph.inputs(stage.id).any(|edge| edge.changelog == ChangelogMode::Retract);
    let mut policies = Vec::with_capacity(stage.chain.len());
    for (index, node) in stage.chain.iter().enumerate() {
        policies.push(if !is_updating {
            policy_of_insertions(is_view)
        } else if deleting.contains(&node.id) || reaches(graph, stage, index, reads_history) {
            OnFailure::NameRow
        } else {
            OnFailure::Wait
        });
        is_updating = emits_retractions(&node.spec, is_updating);
    }
    policies
}

/// Returns whether the rows that a stage defers may retract a row that waits further down.
pub(crate) fn defers_retractions(graph: &JobGraph, stage: &Stage) -> bool {
    let first = stage.chain.first().map(|node| &node.spec);
    matches!(first, Some(OperatorSpec::ChangelogJoin(join)) if join.inputs.contains(&ChangelogMode::Retract))
        && reaches(graph, stage, 0, can_fail_on_rows)
}

/// Returns whether the operator at `index` in a stage, or any behind it, is wanted.
fn reaches(
    graph: &JobGraph,
    stage: &Stage,
    index: usize,
    is_wanted: fn(&OperatorSpec) -> bool,
) -> bool {
    let mut behind = BTreeSet::from([stage.id]);
    let mut nodes: Vec<_> = stage.chain[index..].iter().collect();
    for other in &graph.stages {
        if graph.inputs(other.id).any(|edge| behind.contains(&edge.from)) {
            behind.insert(other.id);
            nodes.extend(&other.chain);
        }
    }
    nodes.into_iter().any(|node| is_wanted(&node.spec))
}

fn emits_retractions(spec: &OperatorSpec, has_retractions: bool) -> bool {
    let changes = |emit: Emit| matches!(emit, Emit::Changes | Emit::Always);
    match spec {
        OperatorSpec::GroupAggregate(spec) => changes(spec.emit),
        OperatorSpec::OverAggregate(spec) => changes(spec.emit),
        OperatorSpec::TopN(spec) => changes(spec.emit) && spec.window.is_none(),
        OperatorSpec::ChangelogJoin(spec) => {
            use JoinType::{Inner, LeftSemi, RightSemi};
            has_retractions || !matches!(spec.join_type, Inner | LeftSemi | RightSemi)
        }
        OperatorSpec::TimeFilter(spec) => has_retractions || spec.expires,
        OperatorSpec::ChangelogNormalize(_)
        | OperatorSpec::ChangelogComplete(_)
        | OperatorSpec::ChangelogSession(_) => true,
        OperatorSpec::ChangelogEncode(_) | OperatorSpec::DropUpdateBefore(_) => false,
        _ => has_retractions,
    }
}

/// Returns whether an operator's result can depend on a row that was later retracted, as that of a
/// window does which has fired in between.
fn reads_history(spec: &OperatorSpec) -> bool {
    match spec {
        OperatorSpec::Project(_)
        | OperatorSpec::Filter(_)
        | OperatorSpec::Unnest(_)
        | OperatorSpec::Materialize(_)
        | OperatorSpec::TimeFilter(_)
        | OperatorSpec::GroupAggregate(_)
        | OperatorSpec::OverAggregate(_)
        | OperatorSpec::ChangelogJoin(_)
        | OperatorSpec::LookupJoin(_)
        | OperatorSpec::ExternalLookupJoin(_)
        | OperatorSpec::ChangelogNormalize(_)
        | OperatorSpec::ChangelogEncode(_)
        | OperatorSpec::DropUpdateBefore(_)
        | OperatorSpec::NetChanges(_)
        | OperatorSpec::PythonCall(_)
        | OperatorSpec::Sort(_)
        | OperatorSpec::Limit(_) => false,
        OperatorSpec::TopN(spec) => spec.window.is_some(),
        _ => true,
    }
}

fn can_fail_on_rows(spec: &OperatorSpec) -> bool {
    match spec {
        OperatorSpec::Project(exprs) => exprs.iter().any(can_fail),
        OperatorSpec::Filter(predicate) => can_fail(predicate),
        OperatorSpec::PythonCall(_) => true,
        OperatorSpec::ChangelogJoin(spec) => spec.filter.iter().any(can_fail),
        OperatorSpec::LookupJoin(spec) => spec.filter.iter().any(can_fail),
        OperatorSpec::TimeFilter(spec) => can_fail(&spec.value),
        OperatorSpec::GroupAggregate(spec) => {
            spec.aggregates.iter().flat_map(|it| it.args.iter().chain(&it.filter)).any(can_fail)
        }
        OperatorSpec::OverAggregate(spec) => {
            spec.calls.iter().flat_map(|it| it.args.iter().chain(&it.filter)).any(can_fail)
        }
        _ => false,
    }
}
