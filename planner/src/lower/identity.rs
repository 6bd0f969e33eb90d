//! Names under which operators find their state again.
//!
//! An operator's id is a hash of what it does and of the operators with state that feed it; what
//! has no state may change in between. Operators that are alike in that are told apart by the tables that
//! they feed, and then by all that feeds them, but never by their order: two INSERTs that change places
//! keep their states.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::SchemaRef;
use rainstorm_engine::OperatorId;

use super::flow::{FlowId, FlowKind, FlowNode, Port};

/// Computes the ids of all nodes, each of which comes after its inputs.
pub(super) fn ids(nodes: &[FlowNode]) -> Vec<OperatorId> {
    let mut own: Vec<u64> = Vec::with_capacity(nodes.len());
    let mut with_input: Vec<u64> = Vec::with_capacity(nodes.len());
    let mut roots: Vec<Vec<u64>> = Vec::with_capacity(nodes.len());
    for node in nodes {
        let signature = signature_of(node, nodes);
        let inputs: Vec<u64> =
            node.inputs().flat_map(|FlowId(input)| roots[input].iter().copied()).collect();
        let hash = hash_of(&signature, inputs.iter().copied());
        let all = node.inputs().map(|FlowId(input)| with_input[input]);
        with_input.push(hash_of(&signature, all));
        roots.push(if keeps_state(node) { vec![hash] } else { inputs });
        own.push(hash);
    }
    let tables = tables(nodes);
    let fed = |index: usize| {
        hash_of(
            &tables[index].iter().map(String::as_str).collect::<Vec<_>>().join("\n"),
            [own[index]],
        )
    };
    let told_apart = apart(&own, fed);
    let told_apart =
        apart(&told_apart, |index| hash_of("", [told_apart[index], with_input[index]]));
    // Those that are left do the same to the same rows.
    let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
    let numbered = told_apart.into_iter().map(|id| {
        let count = seen.entry(id).or_insert(0);
        *count += 1;
        OperatorId(if *count == 1 { id } else { hash_of("", [id, *count]) })
    });
    numbered.collect()
}

/// Returns ids with others in the place of those that several nodes have.
fn apart(ids: &[u64], other: impl Fn(usize) -> u64) -> Vec<u64> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    for id in ids {
        *counts.entry(*id).or_default() += 1;
    }
    let id = |(index, id): (usize, &u64)| if counts[id] == 1 { *id } else { other(index) };
    ids.iter().enumerate().map(id).collect()
}

/// Returns the tables that each node feeds.
fn tables(nodes: &[FlowNode]) -> Vec<BTreeSet<String>> {
    let mut tables = vec![BTreeSet::new(); nodes.len()];
    for (index, node) in nodes.iter().enumerate().rev() {
        if let FlowKind::Sink(spec) = &node.kind {
            tables[index].insert(spec.table.clone());
        }
        let fed = tables[index].clone();
        node.inputs().for_each(|FlowId(input)| tables[input].extend(fed.iter().cloned()));
    }
    tables
}

fn hash_of(text: &str, numbers: impl IntoIterator<Item = u64>) -> u64 {
    let mut hash = Hasher::new();
    hash.write(text.as_bytes());
    numbers.into_iter().for_each(|number| hash.write(&number.to_le_bytes()));
    hash.finish()
}

fn keeps_state(node: &FlowNode) -> bool {
    !matches!(&node.kind, FlowKind::Operator(spec) if spec.facts().state.is_none())
}

fn signature_of(node: &FlowNode, nodes: &[FlowNode]) -> String {
    match &node.kind {
        FlowKind::Source(spec) => {
            let filters: Vec<String> = spec.filters.iter().map(ToString::to_string).collect();
            format!("source {} {}", spec.table, filters.join(" AND "))
        }
        FlowKind::Sink(spec) => format!("sink {}", spec.table),
        FlowKind::Operator(spec) => {
            let first = |port: &Port| port.from.first().map(|input| nodes[input.0].schema.clone());
            let inputs: Vec<SchemaRef> = node.ports.iter().filter_map(first).collect();
            spec.signature(&inputs).join("; ")
        }
    }
}

/// FNV-1a with a final mix: the same in every build and on every machine.
#[derive(Debug, Clone)]
pub(super) struct Hasher(u64);

impl Hasher {
    pub(super) fn new() -> Self {
        Self(0xcbf2_9ce4_8422_2325)
    }

    pub(super) fn write(&mut self, bytes: &[u8]) {
        for byte in bytes {
            self.0 = (self.0 ^ u64::from(*byte)).wrapping_mul(0x0100_0000_01b3);
        }
    }

    pub(super) fn finish(&self) -> u64 {
        let mut hash = self.0;
        hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
        hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
        hash ^ (hash >> 33)
    }
}
