//! Validates a job graph before any code indexes into it.

use arrow::datatypes::Schema;

use super::{Edge, JobGraph, OperatorNode, Partitioning, RequiredDistribution, SinkTarget, Stage};
use crate::{Error, Result};

impl JobGraph {
    /// Validates a graph, for example one received over the network.
    ///
    /// # Errors
    /// `Invalid` with the violated constraint.
    pub fn check(&self) -> Result<()> {
        ensure(!self.stages.is_empty(), || "no stages".into())?;
        ensure(self.settings.key_groups > 0, || "no key groups".into())?;
        self.edges.iter().try_for_each(|edge| check_edge(self, edge))?;
        self.stages.iter().try_for_each(|stage| check_stage(self, stage))
    }
}

pub(super) fn ensure(holds: bool, otherwise: impl FnOnce() -> String) -> Result<()> {
    if holds { Ok(()) } else { Err(Error::Invalid(format!("job graph: {}", otherwise()))) }
}

fn check_column(index: usize, schema: &Schema, what: &str) -> Result<()> {
    let columns = schema.fields().len();
    ensure(index < columns, || {
        format!("column {index} is used as {what}, but there are {columns} columns")
    })
}

pub(super) fn check_columns(indices: &[usize], schema: &Schema, what: &str) -> Result<()> {
    indices.iter().try_for_each(|index| check_column(*index, schema, what))
}

fn check_edge(graph: &JobGraph, edge: &Edge) -> Result<()> {
    let (from, to) = (edge.from.index(), edge.to.index());
    ensure(from < to && to < graph.stages.len(), || {
        format!("an edge from stage {from} to stage {to} of {}", graph.stages.len())
    })?;
    let (from, to) = (graph.stage(edge.from), graph.stage(edge.to));
    let ports = to.chain.first().map_or(1, |operator| operator.inputs.len());
    ensure(edge.port < ports, || format!("an edge into port {} of {ports}", edge.port))?;
    match &edge.partitioning {
        Partitioning::Forward => ensure(from.parallelism == to.parallelism, || {
            format!("a forward edge from {} to {} subtasks", from.parallelism, to.parallelism)
        }),
        Partitioning::Hash(keys) => check_columns(keys, &edge.schema, "a key of an edge"),
        Partitioning::RoundRobin | Partitioning::Broadcast => Ok(()),
    }
}

fn check_stage(graph: &JobGraph, stage: &Stage) -> Result<()> {
    let id = stage.id;
    let key_groups = usize::from(graph.settings.key_groups);
    ensure((1..=key_groups).contains(&stage.parallelism), || {
        format!("stage {id} has {} subtasks, with {key_groups} key groups", stage.parallelism)
    })?;
    let has_inputs = graph.inputs(id).next().is_some();
    ensure(has_inputs != stage.source.is_some(), || {
        format!("stage {id} needs either a source or inputs")
    })?;
    let has_outputs = graph.outputs(id).next().is_some();
    ensure(has_outputs != stage.sink.is_some(), || {
        format!("stage {id} needs either a sink or outputs")
    })?;
    let later = stage.chain.iter().skip(1);
    ensure(later.into_iter().all(|operator| operator.inputs.len() == 1), || {
        format!("stage {id} has a later operator with several inputs")
    })?;
    stage.chain.iter().try_for_each(check_operator)?;
    let is_alone = |operator: &OperatorNode| {
        operator.spec.facts().needs == RequiredDistribution::Keys(Vec::new())
    };
    ensure(!stage.chain.iter().any(is_alone) || stage.parallelism == 1, || {
        format!("stage {id} must have one subtask, but has {}", stage.parallelism)
    })?;
    check_source(stage)?;
    check_sink(stage)
}

fn check_source(stage: &Stage) -> Result<()> {
    let Some(source) = &stage.source else { return Ok(()) };
    ensure(stage.chain.first().is_none_or(|operator| operator.inputs.len() == 1), || {
        format!("stage {} has a source and several inputs", stage.id)
    })?;
    source.prepare.iter().try_for_each(check_operator)?;
    ensure(source.prepare.iter().all(|operator| operator.inputs.len() == 1), || {
        format!("source {} has a preparing operator with several inputs", source.table)
    })?;
    let prepared = source.prepare.last().map_or(&source.schema, |operator| &operator.output);
    let time = source.watermark.as_ref().map(|watermark| watermark.time);
    time.map_or(Ok(()), |time| check_column(time, prepared, "an event time"))
}

fn check_sink(stage: &Stage) -> Result<()> {
    let Some(sink) = &stage.sink else { return Ok(()) };
    check_columns(sink.upsert_key.as_deref().unwrap_or_default(), &sink.schema, "an upsert key")?;
    match &sink.target {
        SinkTarget::Client => Ok(()),
        SinkTarget::Connector { partition_by, primary_key, .. } => {
            check_columns(partition_by, &sink.schema, "a partition column")?;
            check_columns(primary_key, &sink.schema, "a primary key column")
        }
    }
}

fn check_operator(node: &OperatorNode) -> Result<()> {
    let (id, found, ports) = (node.id, node.inputs.len(), node.spec.facts().ports());
    ensure(found == ports, || format!("operator {id} has {found} inputs, expected {ports}"))?;
    node.spec.check(node)
}

/// Checks that an operator's output has `added` more columns than its input.
pub(super) fn check_appended(node: &OperatorNode, added: usize) -> Result<()> {
    let (found, columns) = (node.output.fields().len(), node.inputs[0].fields().len() + added);
    ensure(found == columns, || format!("an operator has {found} columns, expected {columns}"))
}
