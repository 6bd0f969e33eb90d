//! Estimates the rows and the state of a view from samples of its inputs.
//!
//! The real operators process the samples, which gives the share that a filter keeps and the bytes of an
//! entry of state. The numbers of groups and of joined rows come from the distinct values of keys.
//!
//! - `flow`: the estimated rows between two nodes
//! - `distinct`: the distinct values of columns
//! - `join`: the result of a join
//! - `trial`: runs an operator on a sample

mod distinct;
mod flow;
mod join;
#[cfg(test)]
mod tests;
mod trial;

use std::collections::BTreeMap;

use arrow::array::RecordBatch;
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use rainstorm_core::delta_join::delta_join_numbers;
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, ColumnOrigins, GroupAggregateSpec, Node, NodeKind, OperatorNode,
    OperatorSpec, TopNSpec,
};
use rainstorm_core::{OperatorId, Result};
use rainstorm_functions::aggregate_name;

use self::flow::Flow;
use self::trial::Trial;

/// Some of the rows of an input.
#[derive(Debug, Clone)]
pub struct Sample {
    /// Runs of consecutive rows, with the columns of the source.
    pub blocks: Vec<RecordBatch>,
    /// The number of all its rows.
    pub rows: u64,
}

/// The estimate for a view. `None` stands for a figure that the samples do not tell.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Estimate {
    /// The rows of the result.
    pub rows: Option<u64>,
    /// The title of each operator that stores rows, and the bytes of its state.
    pub states: Vec<(String, Option<u64>)>,
}

/// The output of an operator, and the bytes of its state.
type Outcome = (Flow, f64);

/// Estimates a [dataflow](rainstorm_core::graph::JobGraph::dataflow) from the samples of its sources.
#[must_use]
pub fn estimate(nodes: &[Node<'_>], samples: &BTreeMap<OperatorId, Sample>) -> Estimate {
    let (mut flows, mut estimate) = (Vec::<Option<Flow>>::new(), Estimate::default());
    for (node, delta_join) in nodes.iter().zip(delta_join_numbers(nodes)) {
        let inputs = |port: &Vec<usize>| -> Option<Vec<&Flow>> {
            port.iter().map(|input| flows[*input].as_ref()).collect()
        };
        let ports: Option<Vec<_>> = node.ports.iter().map(inputs).collect();
        let flow = match &node.kind {
            NodeKind::Source(source) => samples
                .get(&source.id)
                .and_then(|sample| Flow::of_input(flows.len(), &source.schema, sample).ok()),
            NodeKind::Operator(operator)
                if matches!(operator.spec, OperatorSpec::CollectErrors(_)) =>
            {
                None
            }
            NodeKind::Operator(operator) => {
                let stores_rows = node.is_checkpointed() && delta_join.is_none();
                // An expression may fail on a sampled row. The build would report that.
                let outcome =
                    ports.and_then(|ports| outcome(operator, &ports, stores_rows).ok()?);
                if stores_rows {
                    let bytes = outcome.as_ref().map(|(_, bytes)| *bytes as u64);
                    estimate.states.push((operator.spec.clauses(&operator.inputs).title, bytes));
                }
                outcome.map(|(flow, _)| flow)
            }
            NodeKind::Sink(_) => {
                // The sink of a dead-letter table has no inputs.
                if let Some(inputs) = ports.as_ref().and_then(|ports| ports.first()) {
                    let rows: f64 = inputs.iter().map(|flow| flow.rows).sum();
                    estimate.rows = Some(rows.round() as u64);
                }
                None
            }
        };
        flows.push(flow);
    }
    estimate
}

/// Returns `None` for an operator whose result depends on time or on another process, or is too large.
fn outcome(
    node: &OperatorNode,
    ports: &[Vec<&Flow>],
    stores_rows: bool,
) -> Result<Option<Outcome>> {
    let united = ports.iter().zip(&node.inputs).map(|(flows, schema)| Flow::union(flows, schema));
    let ports = united.collect::<Result<Vec<_>>>()?;
    Ok(Some(match (&node.spec, ports.as_slice()) {
        (OperatorSpec::ChangelogJoin(spec), [left, right]) => {
            let mut bytes = 0.0;
            for (port, flow) in ports.iter().enumerate().filter(|_| stores_rows) {
                let trial = Trial::run(node, &[(port, &flow.sample)])?;
                bytes += trial.state_bytes * flow.scale(&flow.all_columns())?;
            }
            (join::result(node, spec, [left, right])?, bytes)
        }
        (OperatorSpec::GroupAggregate(spec), [input]) => groups(node, spec, input)?,
        (OperatorSpec::TopN(spec), [input]) => ranking(node, spec, input)?,
        (
            OperatorSpec::Project(_)
            | OperatorSpec::Filter(_)
            | OperatorSpec::Unnest(_)
            | OperatorSpec::ConvertWatermark(_)
            | OperatorSpec::ReplaceWatermark(_)
            | OperatorSpec::DropUpdateBefore(_)
            | OperatorSpec::NetChanges(_)
            | OperatorSpec::Materialize(_)
            | OperatorSpec::OverAggregate(_),
            [input],
        ) => return in_proportion(node, input),
        _ => return Ok(None),
    }))
}

/// Estimates an operator whose output and state grow as its input does.
fn in_proportion(node: &OperatorNode, input: &Flow) -> Result<Option<Outcome>> {
    let trial = Trial::run(node, &[(0, &input.sample)])?;
    let bytes = trial.state_bytes * input.rows / input.sample.num_rows().max(1) as f64;
    let mut flow = input.with_output(trial.output, &sources_of(node));
    if let OperatorSpec::Filter(_) = node.spec {
        flow = input.filtered(flow.sample);
    } else {
        flow.rows *= flow.sample.num_rows() as f64 / input.sample.num_rows().max(1) as f64;
    }
    Ok(trial.is_complete.then_some((flow, bytes)))
}

fn groups(node: &OperatorNode, spec: &GroupAggregateSpec, input: &Flow) -> Result<Outcome> {
    let stores_values = |call: &&AggregateCall| {
        let is_sum = matches!(aggregate_name(call.function.name()), "count" | "sum" | "avg");
        call.distinct || spec.input != ChangelogMode::AppendOnly && !is_sum
    };
    let values = spec.aggregates.iter().filter(stores_values).flat_map(|call| &call.args);
    let entries: Vec<_> = spec.keys.iter().copied().chain(values.flat_map(columns_of)).collect();
    let trial = Trial::run(node, &[(0, &input.sample)])?;
    // An aggregate has one value for each key.
    let keys = spec.keys.iter().map(|key| vec![*key]);
    let sources: Vec<_> = keys.chain(spec.aggregates.iter().map(|_| spec.keys.clone())).collect();
    let rows = if spec.keys.is_empty() { 1.0 } else { input.distinct(&spec.keys)? };
    let flow = Flow { rows, ..input.with_output(trial.output, &sources) };
    Ok((flow, trial.state_bytes * input.scale(&entries)?))
}

fn ranking(node: &OperatorNode, spec: &TopNSpec, input: &Flow) -> Result<Outcome> {
    let trial = Trial::run(node, &[(0, &input.sample)])?;
    let mut flow = input.with_output(trial.output, &sources_of(node));
    let sampled = flow.sample.num_rows() as f64;
    let ranks = spec.last.saturating_sub(spec.offset) as f64;
    flow.rows = if input.is_whole {
        sampled
    } else {
        input.rows.min(sampled.max(input.distinct(&spec.keys)? * ranks))
    };
    let scale = if spec.input == ChangelogMode::AppendOnly {
        flow.rows / sampled.max(1.0)
    } else {
        input.scale(&input.all_columns())?
    };
    Ok((flow, trial.state_bytes * scale))
}

/// Returns for each output column the input columns that determine it.
fn sources_of(node: &OperatorNode) -> Vec<Vec<usize>> {
    if let OperatorSpec::Project(exprs) = &node.spec {
        return exprs.iter().map(columns_of).collect();
    }
    let (width, origins) = (node.inputs[0].fields().len(), node.spec.facts().origins);
    let copied = |column: usize| match &origins {
        ColumnOrigins::InPlaceBut(changed) => {
            Some(column).filter(|column| *column < width && !changed.contains(column))
        }
        ColumnOrigins::Moved(origins) => *origins.get(column)?,
    };
    let sources = |column| copied(column).map_or_else(|| (0..width).collect(), |it| vec![it]);
    (0..node.output.fields().len()).map(sources).collect()
}

fn columns_of(expr: &PhysicalExprRef) -> Vec<usize> {
    collect_columns(expr).iter().map(Column::index).collect()
}
