//! The dataflow of operators, before it is cut into stages.
//!
//! Equal operators over equal inputs are merged, so work that several queries share is done once.

use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::graph::{
    ChangelogMode, ConvertWatermarkSpec, OperatorSpec, SinkSpec, SourceSpec,
};
use rainstorm_core::time::Zone;

/// The index of a node in its [`Flow`]. Inputs have lower indices than their consumers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(super) struct FlowId(pub(super) usize);

/// The partitioning that an operator requires of its input.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Distribution {
    /// No requirement: rows stay in their subtask.
    Forward,
    /// Hash partitioning by these columns.
    Keys(Vec<usize>),
    /// All rows in one subtask.
    Single,
    /// All rows, in every subtask.
    Broadcast,
}

/// An input of a node.
#[derive(Debug, Clone, PartialEq)]
pub(super) struct Port {
    /// The upstream nodes. More than one means a UNION ALL.
    pub(super) from: Vec<FlowId>,
    pub(super) distribution: Distribution,
}

#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "most nodes are operators")]
pub(super) enum FlowKind {
    Source(Box<SourceSpec>),
    Operator(OperatorSpec),
    Sink(Box<SinkSpec>),
}

impl FlowKind {
    /// Returns whether two nodes can be merged. Sinks never are, because both writes must happen,
    /// and sources have been merged already.
    fn does_the_same(&self, other: &Self) -> bool {
        matches!((self, other), (Self::Operator(one), Self::Operator(other)) if one == other)
    }
}

#[derive(Debug, Clone)]
pub(super) struct FlowNode {
    pub(super) kind: FlowKind,
    pub(super) ports: Vec<Port>,
    pub(super) schema: SchemaRef,
    pub(super) changelog: ChangelogMode,
    pub(super) parallelism: usize,
    /// The columns by which the output is hash-partitioned, if any.
    pub(super) partitioned: Option<Vec<usize>>,
}

#[derive(Debug, Default)]
pub(super) struct Flow {
    nodes: Vec<FlowNode>,
    /// Whether new nodes must run as one task to preserve order. Such a node is never merged with
    /// one that need not, at any parallelism.
    pub(super) in_order: bool,
    /// The value of `in_order` when each node was added.
    were_in_order: Vec<bool>,
    /// The zone whose local time each node's watermark is. It is UTC except in and behind windows
    /// in a time zone, and is converted only where a node needs another.
    zones: Vec<Zone>,
}

impl Flow {
    /// Adds a node, or finds an equal one.
    pub(super) fn add(&mut self, node: FlowNode) -> FlowId {
        self.add_in(Zone::UTC, node)
    }

    /// Adds a node that compares the watermark with local times of `zone`.
    pub(super) fn add_in(&mut self, zone: Zone, mut node: FlowNode) -> FlowId {
        for input in node.ports.iter_mut().flat_map(|port| &mut port.from) {
            *input = self.with_watermark_in(zone, *input);
        }
        self.insert(node, zone)
    }

    /// Returns the rows of a node with a watermark in the local time of `zone`.
    pub(super) fn with_watermark_in(&mut self, zone: Zone, input: FlowId) -> FlowId {
        let from = self.zones[input.0];
        if from == zone {
            return input;
        }
        let spec = OperatorSpec::ConvertWatermark(ConvertWatermarkSpec { from, to: zone });
        let node = self.chained(input, spec, Arc::clone(self.schema(input)), Some);
        self.insert(node, zone)
    }

    fn insert(&mut self, node: FlowNode, zone: Zone) -> FlowId {
        let is_equal = |(known, in_order): (&FlowNode, &bool)| {
            *in_order == self.in_order
                && known.parallelism == node.parallelism
                && known.ports == node.ports
                && known.schema == node.schema
                && known.kind.does_the_same(&node.kind)
        };
        if let Some(place) = self.nodes.iter().zip(&self.were_in_order).position(is_equal) {
            return FlowId(place);
        }
        self.nodes.push(node);
        self.were_in_order.push(self.in_order);
        self.zones.push(zone);
        FlowId(self.nodes.len() - 1)
    }

    pub(super) fn node(&self, id: FlowId) -> &FlowNode {
        &self.nodes[id.0]
    }

    pub(super) fn schema(&self, id: FlowId) -> &SchemaRef {
        &self.nodes[id.0].schema
    }

    /// Adds a single-input operator that keeps the partitioning. `place_of` maps an input column to
    /// its output index, if it has one.
    pub(super) fn chain(
        &mut self,
        input: FlowId,
        spec: OperatorSpec,
        schema: SchemaRef,
        place_of: impl Fn(usize) -> Option<usize>,
    ) -> FlowId {
        let node = self.chained(input, spec, schema, place_of);
        self.insert(node, self.zones[input.0])
    }

    fn chained(
        &self,
        input: FlowId,
        spec: OperatorSpec,
        schema: SchemaRef,
        place_of: impl Fn(usize) -> Option<usize>,
    ) -> FlowNode {
        let FlowNode { changelog, parallelism, partitioned, .. } = self.node(input);
        let (changelog, parallelism) = (*changelog, *parallelism);
        let moved = |columns: &Vec<usize>| -> Option<Vec<usize>> {
            columns.iter().map(|column| place_of(*column)).collect()
        };
        let partitioned = partitioned.as_ref().and_then(moved);
        FlowNode {
            kind: FlowKind::Operator(spec),
            ports: vec![Port { from: vec![input], distribution: Distribution::Forward }],
            schema,
            changelog,
            parallelism,
            partitioned,
        }
    }

    pub(super) fn into_nodes(self) -> Vec<FlowNode> {
        self.nodes
    }
}

impl FlowNode {
    /// Returns the node's inputs.
    pub(super) fn inputs(&self) -> impl Iterator<Item = FlowId> + '_ {
        self.ports.iter().flat_map(|port| port.from.iter().copied())
    }
}

/// Returns a schema of these fields.
pub(super) fn schema_of(fields: Vec<arrow::datatypes::FieldRef>) -> SchemaRef {
    Arc::new(arrow::datatypes::Schema::new(fields))
}
