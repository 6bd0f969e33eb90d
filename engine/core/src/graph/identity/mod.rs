//! Operator ids, under which checkpoints store state.
//!
//! An id is a hash of an operator's [signature](super::Spec::signature) and of the sources and
//! stateful operators that feed it, so the stateless operators in between may change. Nodes with
//! equal hashes are distinguished by the tables that they feed, and then by everything that feeds
//! them, but never by their order: two INSERTs that swap places keep their state.

pub(super) mod canonical;
pub(super) mod clauses;
pub(super) mod lineage;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::lineage::{canonical_inputs, lineages};
use super::JobGraph;
use super::dataflow::{Node, NodeKind};
use crate::OperatorId;

/// Computes the id of each node from the structure of the dataflow alone.
#[must_use]
pub fn structural_ids(nodes: &[Node<'_>]) -> Vec<OperatorId> {
    let signature = |(node, ports): (&Node<'_>, Vec<_>)| match &node.kind {
        NodeKind::Source(source) => {
            let filters =
                canonical::expressions(&source.filters, &[Arc::clone(&source.table_schema)]);
            match source.request().data_identity {
                Some(data) => format!("source {} of {data} {filters}", source.table),
                None => format!("source {} {filters}", source.table),
            }
        }
        NodeKind::Operator(operator) => {
            operator.spec.signature(&canonical_inputs(operator, &ports)).join("; ")
        }
        NodeKind::Sink(sink) => format!("sink {}", sink.table),
    };
    let signatures: Vec<_> = nodes.iter().zip(lineages(nodes)).map(signature).collect();
    ids_of(nodes, &signatures)
}

impl JobGraph {
    /// Gives every source, operator and sink its [structural id](structural_ids), before window
    /// aggregates are split.
    pub fn assign_ids(&mut self) {
        let mut ids = structural_ids(&self.dataflow()).into_iter();
        self.change_ids(|old| ids.next().unwrap_or(old));
        let operators = self.stages.iter_mut().flat_map(|stage| &mut stage.chain);
        for (number, filter) in
            operators.filter(|operator| operator.spec.only_saves_work()).enumerate()
        {
            filter.id = OperatorId(hash_of("extreme-filter", [number as u64]));
        }
        for source in self.stages.iter_mut().filter_map(|stage| stage.source.as_mut()) {
            for (index, step) in source.prepare.iter_mut().enumerate() {
                step.id = OperatorId(hash_of("", [source.id.0, index as u64]));
            }
        }
    }

    /// Replaces the ids that are keys of `new`.
    #[must_use]
    pub fn with_ids(mut self, new: &BTreeMap<OperatorId, OperatorId>) -> Self {
        self.change_ids(|old| new.get(&old).copied().unwrap_or(old));
        self
    }

    /// Adopts the ids of `running`, which is the same query at another parallelism. A restored job
    /// runs under the ids of its checkpoint, which may be those of an earlier release.
    #[must_use]
    pub fn with_ids_of(mut self, running: &Self) -> Self {
        // A restored job may have kept an earlier default.
        self.settings.key_groups = running.settings.key_groups;
        let nodes = running.dataflow();
        self.with_ids(&structural_ids(&nodes).into_iter().zip(nodes.iter().map(Node::id)).collect())
    }

    fn change_ids(&mut self, mut change: impl FnMut(OperatorId) -> OperatorId) {
        for stage in &mut self.stages {
            let operators =
                stage.chain.iter_mut().filter(|operator| !operator.spec.only_saves_work());
            let ids = (stage.source.iter_mut().map(|source| &mut source.id))
                .chain(operators.map(|operator| &mut operator.id))
                .chain(stage.sink.iter_mut().map(|sink| &mut sink.id));
            ids.for_each(|id| *id = change(*id));
        }
    }
}

/// Computes ids from a signature for each node. The ids of 0.1.0 are computed by it too, so it is
/// frozen.
#[doc(hidden)]
pub fn ids_of(nodes: &[Node<'_>], signatures: &[String]) -> Vec<OperatorId> {
    let mut own: Vec<u64> = Vec::with_capacity(nodes.len());
    let mut with_input: Vec<u64> = Vec::with_capacity(nodes.len());
    let mut roots: Vec<Vec<u64>> = Vec::with_capacity(nodes.len());
    for (node, signature) in nodes.iter().zip(signatures) {
        let inputs: Vec<u64> = node.inputs().flat_map(|it| roots[it].iter().copied()).collect();
        let hash = hash_of(signature, inputs.iter().copied());
        with_input.push(hash_of(signature, node.inputs().map(|input| with_input[input])));
        roots.push(if node.is_checkpointed() { vec![hash] } else { inputs });
        own.push(hash);
    }
    let tables = tables(nodes);
    let fed = |index: usize| {
        hash_of(&tables[index].iter().copied().collect::<Vec<_>>().join("\n"), [own[index]])
    };
    let distinct = disambiguate(&own, fed);
    let distinct = disambiguate(&distinct, |it| hash_of("", [distinct[it], with_input[it]]));
    // Nodes that are still equal apply the same operation to the same rows.
    let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
    let numbered = distinct.into_iter().map(|id| {
        let count = seen.entry(id).or_insert(0);
        *count += 1;
        OperatorId(if *count == 1 { id } else { hash_of("", [id, *count]) })
    });
    numbered.collect()
}

/// Replaces the ids that several nodes share by what `other` returns for each of these nodes.
fn disambiguate(ids: &[u64], other: impl Fn(usize) -> u64) -> Vec<u64> {
    let mut counts: BTreeMap<u64, usize> = BTreeMap::new();
    for id in ids {
        *counts.entry(*id).or_default() += 1;
    }
    let id = |(index, id): (usize, &u64)| if counts[id] == 1 { *id } else { other(index) };
    ids.iter().enumerate().map(id).collect()
}

/// Returns the tables that each node feeds.
fn tables<'a>(nodes: &[Node<'a>]) -> Vec<BTreeSet<&'a str>> {
    let mut tables = vec![BTreeSet::new(); nodes.len()];
    for (index, node) in nodes.iter().enumerate().rev() {
        if let NodeKind::Sink(sink) = node.kind {
            tables[index].insert(sink.table.as_str());
        }
        let fed = tables[index].clone();
        node.inputs().for_each(|input| tables[input].extend(&fed));
    }
    tables
}

/// FNV-1a with a final mix: the same in every release and on every machine.
#[must_use]
pub fn hash_of(text: &str, numbers: impl IntoIterator<Item = u64>) -> u64 {
    let bytes = text.bytes().chain(numbers.into_iter().flat_map(u64::to_le_bytes));
    let mut hash = bytes.fold(0xcbf2_9ce4_8422_2325_u64, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3)
    });
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xff51_afd7_ed55_8ccd);
    hash = (hash ^ (hash >> 33)).wrapping_mul(0xc4ce_b9fe_1a85_ec53);
    hash ^ (hash >> 33)
}
