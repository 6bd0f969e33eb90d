//! Splits aggregates into a local phase before the exchange and a final phase after it.

use std::sync::Arc;

use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef, TimeUnit};
use datafusion::functions_aggregate::count::count_udaf;

use super::{
    AggregateCall, ChangelogMode, Emit, FinalWindowAggregateSpec, GroupAggregateSpec, JobGraph,
    LocalGroupAggregateSpec, LocalWindowAggregateSpec, OperatorNode, OperatorSpec, Partitioning,
    SideOutput, Stage, WindowAggregateSpec, WindowSpec,
};
use crate::wording::function_names::aggregate_name;
use crate::{Error, OperatorId, Result, StageId};

/// Converts window aggregates to two phases, so that rows are pre-aggregated before they cross the
/// exchange. An aggregate is split only if its input stages feed nothing else.
///
/// Not split are processing-time aggregates; those with `DISTINCT` or `ORDER BY`, whose partial
/// states are as large as the rows; those with a single sender and receiver; and those whose late
/// rows go to a table, which needs the rows themselves.
///
/// # Errors
/// `Compute` if an aggregate rejects its arguments.
pub fn split_window_aggregates(graph: &mut JobGraph) -> Result<()> {
    for index in 0..graph.stages.len() {
        let id = graph.stages[index].id;
        let Some(spec) = splittable(graph, id) else { continue };
        let input = Arc::clone(&graph.stages[index].chain[0].inputs[0]);
        let partial = spec.local_schema(&input)?;

        let node = &mut graph.stages[index].chain[0];
        let last = FinalWindowAggregateSpec { rows: Arc::clone(&input), whole: spec.clone() };
        node.spec = OperatorSpec::FinalWindowAggregate(last);
        node.inputs = vec![Arc::clone(&partial)];
        let operator = node.id;

        let local = LocalWindowAggregateSpec { whole: spec.clone() };
        for (number, edge) in graph.edges.iter_mut().filter(|edge| edge.to == id).enumerate() {
            edge.schema = Arc::clone(&partial);
            if let Partitioning::Hash(columns) = &mut edge.partitioning {
                *columns = positions(columns, &spec.keys).unwrap_or_default();
            }
            graph.stages[edge.from.index()].chain.push(OperatorNode {
                id: local_id(operator, number),
                spec: OperatorSpec::LocalWindowAggregate(local.clone()),
                inputs: vec![Arc::clone(&input)],
                output: Arc::clone(&partial),
            });
        }
    }
    Ok(())
}

/// Gives the group aggregates that follow an exchange a local phase, if their calls can be merged.
pub fn split_group_aggregates(graph: &mut JobGraph) {
    let unmatched = &graph.receivers_of_unmatched() | &graph.receivers_of_deletions();
    for index in 0..graph.stages.len() {
        let stage = &graph.stages[index];
        let Some(node) = stage.chain.first().filter(|node| !unmatched.contains(&node.id)) else {
            continue;
        };
        let OperatorSpec::GroupAggregate(spec) = &node.spec else { continue };
        let is_exchange = |edge: &super::Edge| {
            let from = graph.stage(edge.from);
            sends_only_here(graph, from)
                && from.parallelism.max(stage.parallelism) > 1
                && matches!(edge.partitioning, Partitioning::Hash(_) | Partitioning::RoundRobin)
        };
        let is_split = can_merge(spec)
            && spec.ttl.or(graph.settings.state_ttl).is_none()
            && graph.errors_stage().is_none()
            && graph.outputs(stage.id).all(|edge| edge.side_output().is_none())
            && stage.source.is_none()
            && graph.inputs(stage.id).all(is_exchange);
        if !is_split {
            continue;
        }
        let local = OperatorNode {
            id: node.id,
            spec: LocalGroupAggregateSpec { whole: spec.clone() }.into(),
            inputs: node.inputs.clone(),
            output: LocalGroupAggregateSpec::output_for(&node.inputs[0]),
        };
        let id = stage.id;
        for (number, edge) in graph.edges.iter_mut().filter(|edge| edge.to == id).enumerate() {
            edge.schema = Arc::clone(&local.output);
            let id = local_id(local.id, number);
            graph.stages[edge.from.index()].chain.push(OperatorNode { id, ..local.clone() });
        }
        graph.stages[index].chain[0].inputs = vec![local.output];
    }
}

/// Returns whether the states of an aggregation can be added up. With retractions, MIN and MAX keep all values.
fn can_merge(spec: &GroupAggregateSpec) -> bool {
    let is_mergeable = |call: &AggregateCall| match aggregate_name(call.function.name()) {
        _ if call.distinct || !call.order_by.is_empty() => false,
        "count" | "sum" | "avg" => true,
        "min" | "max" => spec.input == ChangelogMode::AppendOnly,
        _ => false,
    };
    spec.emit != Emit::First && spec.weights.is_none() && spec.aggregates.iter().all(is_mergeable)
}

impl WindowAggregateSpec {
    /// Returns the aggregates of the local phase: those of the query, plus `COUNT(*)` if missing.
    ///
    /// # Errors
    /// `Compute` if a function rejects its arguments.
    #[doc(hidden)]
    pub fn local_calls(&self, input: &SchemaRef) -> Result<Vec<AggregateCall>> {
        let mut calls = self.aggregates.clone();
        for call in &self.aggregates {
            if call.prepare(input)?.counts_rows {
                return Ok(calls);
            }
        }
        calls.push(AggregateCall {
            function: count_udaf(),
            args: Vec::new(),
            filter: None,
            distinct: false,
            order_by: Vec::new(),
            ignore_nulls: false,
            output: FieldRef::new(Field::new("rows", DataType::Int64, false)),
        });
        Ok(calls)
    }

    /// Returns the output schema of the local phase.
    ///
    /// # Errors
    /// `Compute` if a function rejects its arguments.
    #[doc(hidden)]
    pub fn local_schema(&self, input: &SchemaRef) -> Result<SchemaRef> {
        let keys = input
            .project(&self.keys)
            .map_err(|error| Error::compute("find the columns to group by", error))?;
        let mut states = Vec::new();
        for call in self.local_calls(input)? {
            states.extend(call.prepare(input)?.state);
        }
        let states = states.iter().enumerate().map(|(index, state)| {
            Field::new(format!("state{index}"), state.data_type().clone(), true)
        });
        let time = DataType::Timestamp(TimeUnit::Millisecond, None);
        let slice = ["slice_start", "slice_end"].map(|name| Field::new(name, time.clone(), false));
        let fields = keys.fields().iter().cloned().chain(states.chain(slice).map(Arc::new));
        Ok(Arc::new(Schema::new(fields.collect::<Vec<_>>())))
    }
}

/// Returns the aggregate that a stage begins with, if it can be split.
fn splittable(graph: &JobGraph, id: StageId) -> Option<WindowAggregateSpec> {
    let stage = graph.stage(id);
    let Some(OperatorNode { spec: OperatorSpec::WindowAggregate(spec), .. }) = stage.chain.first()
    else {
        return None;
    };
    let by_event_time = !matches!(spec.window, WindowSpec::ProcessingTime { .. });
    let plain = |call: &AggregateCall| !call.distinct && call.order_by.is_empty();
    let splits = by_event_time
        && !graph.has_side_output(id, SideOutput::Late)
        && spec.aggregates.iter().all(plain)
        && graph.inputs(id).next().is_some()
        && graph.inputs(id).all(|edge| {
            let from = graph.stage(edge.from);
            edge.changelog == ChangelogMode::AppendOnly
                && sends_only_here(graph, from)
                && from.parallelism.max(stage.parallelism) > 1
                && match &edge.partitioning {
                    Partitioning::Hash(columns) => positions(columns, &spec.keys).is_some(),
                    Partitioning::RoundRobin => stage.parallelism == 1,
                    Partitioning::Forward | Partitioning::Broadcast => false,
                }
        });
    splits.then(|| spec.clone())
}

fn sends_only_here(graph: &JobGraph, stage: &Stage) -> bool {
    stage.sink.is_none() && graph.outputs(stage.id).count() == 1
}

/// Returns the positions of columns among the keys; `None` unless all are keys.
fn positions(columns: &[usize], keys: &[usize]) -> Option<Vec<usize>> {
    columns.iter().map(|column| keys.iter().position(|key| key == column)).collect()
}

/// Returns the id of the local phase, which must be the same in every run.
fn local_id(operator: OperatorId, number: usize) -> OperatorId {
    OperatorId(operator.0.rotate_left(17) ^ (0x6c6f_6361_6c00_0000 + number as u64))
}
