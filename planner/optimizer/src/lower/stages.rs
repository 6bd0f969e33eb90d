//! Cuts a flow into stages. Operators that can run in one task without queues form one stage.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::common::internal_err;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::physical_expr::expressions::{Column, Literal};
use datafusion::physical_expr::{PhysicalExpr, ScalarFunctionExpr};
use rainstorm_core::graph::{
    Edge, JobGraph, JobSettings, OperatorNode, OperatorSpec, Partitioning, Stage,
};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{OperatorId, StageId};

use super::flow::{Distribution, FlowId, FlowKind, FlowNode, Port};

/// Drops unused nodes and merges adjacent projections.
pub(super) fn tidy(nodes: &mut Vec<FlowNode>) -> Result<()> {
    drop_unused(nodes);
    join_projections(nodes)?;
    drop_unused(nodes);
    check_lookups(nodes)
}

/// The sources that a node's rows come from.
#[derive(Debug, Default, Clone)]
struct Origins {
    all: BTreeSet<usize>,
    /// The sources that are streamed, and not loaded completely before the first row.
    streams: BTreeSet<usize>,
}

/// Verifies that no source feeds both sides of a lookup join, which would deadlock: the table must
/// end before the stream is read. The tables of lookups further down have ended by then.
fn check_lookups(nodes: &[FlowNode]) -> Result<()> {
    let mut origins: Vec<Origins> = Vec::with_capacity(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        let of_port = |port: &Port| {
            let mut found = Origins::default();
            for FlowId(input) in &port.from {
                found.all.extend(&origins[*input].all);
                found.streams.extend(&origins[*input].streams);
            }
            found
        };
        let ports: Vec<Origins> = node.ports.iter().map(of_port).collect();
        let is_lookup = matches!(node.kind, FlowKind::Operator(OperatorSpec::LookupJoin(_)));
        if let (true, [stream, table]) = (is_lookup, ports.as_slice())
            && !stream.streams.is_disjoint(&table.all)
        {
            return internal_err!("a source feeds both sides of a lookup join");
        }
        let mut own = Origins::default();
        for (number, port) in ports.into_iter().enumerate() {
            own.all.extend(port.all);
            if !(is_lookup && number == 1) {
                own.streams.extend(port.streams);
            }
        }
        if matches!(node.kind, FlowKind::Source(_)) {
            own.all.insert(index);
            own.streams.insert(index);
        }
        origins.push(own);
    }
    Ok(())
}

fn drop_unused(nodes: &mut Vec<FlowNode>) {
    let mut used = vec![false; nodes.len()];
    for index in (0..nodes.len()).rev() {
        used[index] |= matches!(nodes[index].kind, FlowKind::Sink(_));
        if used[index] {
            for FlowId(input) in nodes[index].inputs().collect::<Vec<_>>() {
                used[input] = true;
            }
        }
    }
    let mut place = vec![0; nodes.len()];
    let mut next = 0;
    for (index, used) in used.iter().enumerate() {
        place[index] = next;
        next += usize::from(*used);
    }
    let mut keep = used.into_iter();
    nodes.retain(|_| keep.next().unwrap_or(false));
    for node in nodes {
        for input in node.ports.iter_mut().flat_map(|port| &mut port.from) {
            *input = FlowId(place[input.0]);
        }
    }
}

/// Counts the consumers of each node.
fn readers(nodes: &[FlowNode]) -> Vec<usize> {
    let mut readers = vec![0; nodes.len()];
    for FlowId(input) in nodes.iter().flat_map(FlowNode::inputs) {
        readers[input] += 1;
    }
    readers
}

/// Merges a projection into its only consumer if that is a projection too, unless a costly
/// expression would be evaluated twice.
fn join_projections(nodes: &mut [FlowNode]) -> Result<()> {
    let readers = readers(nodes);
    for index in 0..nodes.len() {
        let FlowKind::Operator(OperatorSpec::Project(outer)) = &nodes[index].kind else { continue };
        let FlowId(below) = nodes[index].ports[0].from[0];
        let FlowKind::Operator(OperatorSpec::Project(inner)) = &nodes[below].kind else { continue };
        let is_deep = depth(outer) + depth(inner) > JOINED_DEPTH_MAX;
        if readers[below] != 1 || is_deep || repeats_work(outer, inner) {
            continue;
        }
        let joined = outer.iter().map(|expr| over_input(expr, inner)).collect::<Result<_>>()?;
        let ports = nodes[below].ports.clone();
        nodes[index].kind = FlowKind::Operator(OperatorSpec::Project(joined));
        nodes[index].ports = ports;
    }
    Ok(())
}

type Exprs = [Arc<dyn PhysicalExpr>];

/// Merged projections are at most this deep, so that workers can decode their expressions.
const JOINED_DEPTH_MAX: usize = 30;

/// Returns the maximum depth of the expressions.
fn depth<'a>(exprs: impl IntoIterator<Item = &'a Arc<dyn PhysicalExpr>>) -> usize {
    let operands = exprs.into_iter().map(|expr| expr.children());
    operands.filter(|it| !it.is_empty()).map(|it| 1 + depth(it)).max().unwrap_or_default()
}

fn repeats_work(outer: &Exprs, inner: &Exprs) -> bool {
    let mut uses = vec![0_usize; inner.len()];
    for expr in outer {
        for column in occurrences(expr) {
            uses[column] += 1;
        }
    }
    inner.iter().zip(uses).any(|(expr, uses)| uses > 1 && !is_cheap(expr))
}

fn occurrences(expr: &Arc<dyn PhysicalExpr>) -> Vec<usize> {
    match expr.downcast_ref::<Column>() {
        Some(column) => vec![column.index()],
        None => expr.children().into_iter().flat_map(occurrences).collect(),
    }
}

/// A column, a literal or a field of a struct costs nothing.
fn is_cheap(expr: &Arc<dyn PhysicalExpr>) -> bool {
    let is_field = |call: &ScalarFunctionExpr| {
        call.name() == "get_field" && call.children().into_iter().all(is_cheap)
    };
    expr.downcast_ref::<Column>().is_some()
        || expr.downcast_ref::<Literal>().is_some()
        || expr.downcast_ref::<ScalarFunctionExpr>().is_some_and(is_field)
}

/// Rewrites an expression over a projection's output to one over its input.
pub(super) fn over_input(
    expr: &Arc<dyn PhysicalExpr>,
    inner: &Exprs,
) -> Result<Arc<dyn PhysicalExpr>> {
    let written = Arc::clone(expr).transform_up(|expr| {
        Ok(match expr.downcast_ref::<Column>() {
            Some(column) => Transformed::yes(Arc::clone(&inner[column.index()])),
            None => Transformed::no(expr),
        })
    })?;
    Ok(written.data)
}

/// Cuts a flow into stages.
pub(super) fn cut(nodes: &[FlowNode], settings: JobSettings) -> JobGraph {
    let readers = readers(nodes);
    let mut graph = JobGraph { stages: Vec::new(), edges: Vec::new(), settings };
    let mut stage_of: Vec<StageId> = Vec::with_capacity(nodes.len());
    for node in nodes {
        let chained = chained_input(nodes, &readers, node).map(|FlowId(input)| stage_of[input]);
        let stage = chained.unwrap_or_else(|| {
            let id = StageId(graph.stages.len() as u32);
            graph.stages.push(Stage {
                id,
                parallelism: node.parallelism,
                source: None,
                chain: Vec::new(),
                sink: None,
            });
            connect(&mut graph, nodes, &stage_of, node, id);
            id
        });
        stage_of.push(stage);
        put(&mut graph.stages[stage.index()], nodes, node);
    }
    graph.assign_ids();
    graph
}

/// Returns the node to whose stage this one can be appended.
fn chained_input(nodes: &[FlowNode], readers: &[usize], node: &FlowNode) -> Option<FlowId> {
    let [port] = node.ports.as_slice() else { return None };
    let [input] = port.from.as_slice() else { return None };
    let forward = partitioning(&nodes[input.0], node, &port.distribution) == Partitioning::Forward;
    (forward && readers[input.0] == 1).then_some(*input)
}

fn connect(
    graph: &mut JobGraph,
    nodes: &[FlowNode],
    stage_of: &[StageId],
    node: &FlowNode,
    to: StageId,
) {
    for (number, port) in node.ports.iter().enumerate() {
        for FlowId(from) in &port.from {
            graph.edges.push(Edge {
                from: stage_of[*from],
                to,
                port: number,
                partitioning: partitioning(&nodes[*from], node, &port.distribution),
                schema: Arc::clone(&nodes[*from].schema),
                changelog: nodes[*from].changelog,
            });
        }
    }
}

/// Returns the partitioning of an edge. Rows that are already partitioned correctly are forwarded.
fn partitioning(from: &FlowNode, to: &FlowNode, distribution: &Distribution) -> Partitioning {
    let in_place = from.parallelism == to.parallelism;
    match distribution {
        Distribution::Broadcast => Partitioning::Broadcast,
        Distribution::Forward if in_place => Partitioning::Forward,
        Distribution::Forward => Partitioning::RoundRobin,
        _ if to.parallelism == 1 && in_place => Partitioning::Forward,
        Distribution::Keys(keys) if in_place && from.partitioned.as_ref() == Some(keys) => {
            Partitioning::Forward
        }
        Distribution::Keys(keys) if to.parallelism > 1 => Partitioning::Hash(keys.clone()),
        Distribution::Keys(_) | Distribution::Single => Partitioning::RoundRobin,
    }
}

fn put(stage: &mut Stage, nodes: &[FlowNode], node: &FlowNode) {
    match &node.kind {
        FlowKind::Source(spec) => stage.source = Some(spec.as_ref().clone()),
        FlowKind::Sink(spec) => stage.sink = Some(spec.as_ref().clone()),
        FlowKind::Operator(spec) => {
            let input = |port: &Port| {
                port.from.first().map(|FlowId(input)| Arc::clone(&nodes[*input].schema))
            };
            stage.chain.push(OperatorNode {
                id: OperatorId(0),
                spec: spec.clone(),
                inputs: node.ports.iter().filter_map(input).collect(),
                output: Arc::clone(&node.schema),
            });
        }
    }
}
