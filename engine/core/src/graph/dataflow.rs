//! A job graph as one DAG of sources, operators and sinks, independent of parallelism.
//!
//! Stage boundaries and operators that only save work are dropped, and the two phases of an aggregate
//! become one operator again.

use std::borrow::Cow;
use std::sync::Arc;

use super::{JobGraph, LocalGroupAggregateSpec, OperatorNode, OperatorSpec, SinkSpec, SourceSpec};
use crate::OperatorId;

/// A source, an operator or a sink, with its inputs.
#[derive(Debug, Clone)]
pub struct Node<'a> {
    /// The source, operator or sink.
    pub kind: NodeKind<'a>,
    /// For each input port, the indices of the nodes that feed it. Several are a UNION ALL.
    pub ports: Vec<Vec<usize>>,
}

/// The kind of a [`Node`].
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "most nodes are operators")]
pub enum NodeKind<'a> {
    /// Reads a table.
    Source(&'a SourceSpec),
    /// Transforms rows.
    Operator(Cow<'a, OperatorNode>),
    /// Writes a table.
    Sink(&'a SinkSpec),
}

impl Node<'_> {
    /// Returns the id that the node has in its graph.
    #[must_use]
    pub fn id(&self) -> OperatorId {
        match &self.kind {
            NodeKind::Source(source) => source.id,
            NodeKind::Operator(operator) => operator.id,
            NodeKind::Sink(sink) => sink.id,
        }
    }

    /// Returns whether checkpoints store state, splits or committables under the node's id.
    #[must_use]
    pub fn is_checkpointed(&self) -> bool {
        !matches!(&self.kind, NodeKind::Operator(it) if it.spec.facts().state.is_none())
    }

    /// Returns the indices of all nodes that feed it, port by port.
    pub fn inputs(&self) -> impl Iterator<Item = usize> + '_ {
        self.ports.iter().flatten().copied()
    }
}

impl JobGraph {
    /// Returns the graph's nodes, each after its inputs. The sink of a dead-letter table has no
    /// inputs here, so its id depends on its name alone and it affects no other id.
    #[must_use]
    pub fn dataflow(&self) -> Vec<Node<'_>> {
        let mut nodes = Vec::new();
        // For each stage, the nodes whose rows leave it.
        let mut outputs: Vec<Vec<usize>> = Vec::with_capacity(self.stages.len());
        for stage in &self.stages {
            let mut ports: Vec<Vec<usize>> = Vec::new();
            for edge in self.inputs(stage.id).filter(|edge| edge.side_output().is_none()) {
                ports.resize(ports.len().max(edge.port + 1), Vec::new());
                ports[edge.port].extend(outputs.get(edge.from.index()).into_iter().flatten());
            }
            let kinds = (stage.source.iter().map(NodeKind::Source))
                .chain(stage.chain.iter().filter_map(unsplit).map(NodeKind::Operator))
                .chain(stage.sink.iter().map(NodeKind::Sink));
            for kind in kinds {
                let ports = std::mem::replace(&mut ports, vec![vec![nodes.len()]]);
                nodes.push(Node { kind, ports });
            }
            outputs.push(ports.concat());
        }
        nodes
    }
}

/// Returns the operator that stands for one of a stage, if any.
fn unsplit(node: &OperatorNode) -> Option<Cow<'_, OperatorNode>> {
    match &node.spec {
        OperatorSpec::LocalWindowAggregate(_) => None,
        spec if spec.only_saves_work() => None,
        OperatorSpec::GroupAggregate(_)
            if let Some(rows) = LocalGroupAggregateSpec::input_of(&node.inputs[0]) =>
        {
            Some(Cow::Owned(OperatorNode { inputs: vec![rows], ..node.clone() }))
        }
        OperatorSpec::FinalWindowAggregate(last) => Some(Cow::Owned(OperatorNode {
            id: node.id,
            spec: OperatorSpec::WindowAggregate(last.whole.clone()),
            inputs: vec![Arc::clone(&last.rows)],
            output: Arc::clone(&node.output),
        })),
        _ => Some(Cow::Borrowed(node)),
    }
}
