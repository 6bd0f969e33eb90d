//! Decides from the job graph what each operator does with a row on which an expression fails.

use std::collections::BTreeSet;

use datafusion::common::JoinType;
use rainstorm_core::connector::timeline::{ManagedScan, ManagedSink};
use rainstorm_core::graph::{
    ChangelogMode, Emit, JobGraph, OperatorSpec, SideOutput, SinkTarget, SourceSpec, Stage,
};

use crate::operator::failures::{OnFailure, can_fail};

/// Returns the policy for input that is never retracted.
fn policy_of_insertions(is_view: bool) -> OnFailure {
    if is_view { OnFailure::NameRow } else { OnFailure::Fail }
}

/// Returns the policy of a stage that skips errors. Those of a log expire, because nobody can correct it.
fn skipping(graph: &JobGraph, stage: &Stage, is_updating: bool) -> Option<OnFailure> {
    let is_table = |source: &SourceSpec| {
        source.table == SourceSpec::VALUES
            || ManagedScan::ticked_relation(&source.options)
                .is_some_and(|relation| !relation.is_log)
    };
    graph.has_side_output(stage.id, SideOutput::Skipped).then(|| OnFailure::Skip {
        expires: !is_updating && !graph.sources_of(stage.id).into_iter().all(is_table),
    })
}

/// Returns the policy of the steps that prepare the rows of a source.
pub(crate) fn policy_of_source(
    graph: &JobGraph,
    stage: &Stage,
    source: &SourceSpec,
    is_view: bool,
) -> OnFailure {
    let skipping =
        skipping(graph, stage, source.emits_changes()).filter(|_| !source.deletes_by_key());
    skipping.unwrap_or(policy_of_insertions(is_view))
}

/// Returns whether a job maintains a materialized view that has no `ON ERROR SKIP`.
pub(crate) fn could_skip(graph: &JobGraph) -> bool {
    let mut sinks = graph.stages.iter().filter_map(|stage| stage.sink.as_ref());
    graph.errors_stage().is_none()
        && sinks.any(|sink| {
            matches!(&sink.target, SinkTarget::Connector { options, .. }
if matches!(ManagedSink::of(options), Ok(Some(mark)) if !mark.is_external))
        })
}

/// Returns the policy of each operator of a stage. A row waits if its retraction can arrive with the
/// same values, and if leaving both out changes no result.
pub(crate) fn policies(graph: &JobGraph, stage: &Stage, is_view: bool) -> Vec<OnFailure> {
    let deleting = graph.receivers_of_deletions();
    let mut is_updating = stage.source.as_ref().is_some_and(SourceSpec::emits_changes)
        || graph.inputs(stage.id).any(|edge| edge.changelog == ChangelogMode::Retract);
    let mut policies = Vec::with_capacity(stage.chain.len());
    for (index, node) in stage.chain.iter().enumerate() {
        // A recursion retracts its own rows.
        is_updating |= matches!(node.spec, OperatorSpec::Recursion(_));
        // Skipping an upsert would leave the earlier row of its key.
        let skipping = skipping(graph, stage, is_updating).filter(|_| !deleting.contains(&node.id));
        policies.push(if let Some(skipping) = skipping {
            skipping
        } else if !is_updating {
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
        OperatorSpec::TopN(spec) => changes(spec.emit),
        OperatorSpec::ChangelogJoin(spec) => {
            use JoinType::{Inner, LeftSemi, RightSemi};
            has_retractions || !matches!(spec.join_type, Inner | LeftSemi | RightSemi)
        }
        OperatorSpec::TimeFilter(spec) => has_retractions || spec.expires,
        OperatorSpec::ChangelogNormalize(_)
        | OperatorSpec::ChangelogComplete(_)
        | OperatorSpec::ChangelogSession(_) => true,
        OperatorSpec::ChangelogEncode(_) | OperatorSpec::DropUpdateBefore(_) => false,
        other => has_retractions || other.updates_windows() || other.compares_with_clock(),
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
        | OperatorSpec::Recursion(_)
        | OperatorSpec::Sort(_)
        | OperatorSpec::Limit(_) => false,
        OperatorSpec::TopN(spec) => spec.window.is_some(),
        other => !other.compares_with_clock() && !other.only_saves_work(),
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
        other if other.compares_with_clock() => true,
        OperatorSpec::GroupAggregate(spec) => {
            spec.aggregates.iter().flat_map(|it| it.args.iter().chain(&it.filter)).any(can_fail)
        }
        OperatorSpec::OverAggregate(spec) => {
            spec.calls.iter().flat_map(|it| it.args.iter().chain(&it.filter)).any(can_fail)
        }
        _ => false,
    }
}
