//! Decides what the job of a view's new query inherits from that of the old one.
//!
//! A source or an operator is *kept* if it continues with old state, and *new* otherwise. A new node
//! needs all the rows that its inputs have ever emitted. It gets them from a kept input that can emit its
//! whole result, or from the rows of the old view. Failing that, the input is new too. A new source
//! reads its table again.
//!
//! - `flows`: describes the rows between two nodes
//! - `matching`: compares a new node with an old one
//! - `derived`: computes rows from those of the old view
//! - `errors`: what the rows that the old view has skipped mean for its state
//! - `late`: follows the aggregates that lack earlier rows
//! - `seed`: the checkpoint from which the new job starts

mod derived;
mod describe;
mod errors;
mod flows;
mod late;
mod matching;
mod seed;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::SchemaRef;
use rainstorm_core::Result;
use rainstorm_core::connector;
use rainstorm_core::connector::timeline::ManagedSink;
use rainstorm_core::connector::view_errors::ErrorCounts;
use rainstorm_core::delta_join::delta_join_numbers;
use rainstorm_core::graph::{
    JobGraph, Node, NodeKind, OperatorSpec, RequiredDistribution, SinkTarget, SourceSpec, lineages,
};

pub use self::derived::Derivation;
use self::flows::{Flow, Flows, output_symbol, source_symbols, symbol, with_columns};
use self::matching::{Match, Pair, Side, Transfer, are_alike};
pub use self::seed::{DerivedRows, Seed};
use crate::checkpoint::manifest::Manifest;

/// The job that is replaced.
#[derive(Clone, Copy)]
pub struct Predecessor<'a> {
    /// Its graph, with the ids of its checkpoint.
    pub graph: &'a JobGraph,
    /// The checkpoint, unless it has none that can be continued.
    pub checkpoint: Option<&'a Manifest>,
    /// Its errors at that checkpoint.
    pub errors: ErrorCounts,
    /// Returns whether one of its sources and one of the new job read the same table.
    pub is_same_table: &'a (dyn Fn(&SourceSpec, &SourceSpec) -> bool + Sync),
}

/// What becomes of a source, a stateful operator or a sink of the new job.
#[derive(Debug, Clone)]
enum Fate {
    /// It continues the old node with this index.
    Kept(usize, Match),
    /// It starts without state, because of this clause.
    New(String),
}

/// What a node stores if it is a regular join.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum JoinStorage {
    /// Its rows. Other nodes have this value too.
    Rows,
    /// The positions in its inputs, because it is the root of a delta join.
    Positions,
    /// Nothing, because it is below such a root.
    Nothing,
}

fn join_storage(nodes: &[Node<'_>]) -> Vec<JoinStorage> {
    let numbers = delta_join_numbers(nodes);
    let storage = |(index, number): (usize, &Option<usize>)| match number {
        None => JoinStorage::Rows,
        Some(_) if numbers[index + 1..].contains(number) => JoinStorage::Nothing,
        Some(_) => JoinStorage::Positions,
    };
    numbers.iter().enumerate().map(storage).collect()
}

/// What a new job inherits.
pub struct Inheritance<'a> {
    predecessor: Predecessor<'a>,
    graph: &'a JobGraph,
    old: Vec<Node<'a>>,
    new: Vec<Node<'a>>,
    /// How each node stores the rows that it joins.
    old_storage: Vec<JoinStorage>,
    storage: Vec<JoinStorage>,
    /// The flows into each port of each node.
    old_ports: Vec<Vec<Vec<Flow>>>,
    ports: Vec<Vec<Vec<Flow>>>,
    /// Whether a change of an append-only input applies only to its future rows.
    keeps_state: bool,
    /// By the index of the new node, for all but the stateless ones.
    fates: BTreeMap<usize, Fate>,
    /// The ports of new nodes that get their earlier rows from the old view.
    derivations: BTreeMap<(usize, usize), Derivation>,
}

impl<'a> Inheritance<'a> {
    /// Compares the graph of a view with that of its predecessor.
    ///
    /// # Errors
    /// `Compute` if an expression cannot be rewritten.
    pub fn new(
        predecessor: Predecessor<'a>,
        graph: &'a JobGraph,
        keeps_state: bool,
    ) -> Result<Self> {
        let (old, mut flows) = (predecessor.graph.dataflow(), Flows::default());
        let mut old_ports = Vec::with_capacity(old.len());
        for (index, node) in old.iter().enumerate() {
            old_ports.push(flows.ports(node));
            let symbols = match &node.kind {
                NodeKind::Source(source) => source_symbols(&index.to_string(), source),
                _ => (0..width(node)).map(|column| output_symbol(index, column)).collect(),
            };
            flows.push(node, symbols)?;
        }
        let (ports, fates, derivations) = Default::default();
        let new = graph.dataflow();
        let mut inheritance = Self {
            predecessor,
            graph,
            old_storage: join_storage(&old),
            storage: join_storage(&new),
            old,
            new,
            old_ports,
            ports,
            keeps_state,
            fates,
            derivations,
        };
        inheritance.match_nodes()?;
        while inheritance.supply_new_nodes() {}
        Ok(inheritance)
    }

    /// Returns whether `KEEP STATE` keeps something that the new query might not have computed.
    ///
    /// # Errors
    /// As [`new`](Self::new).
    pub fn may_differ_from_query(&self) -> Result<bool> {
        if !self.keeps_state {
            return Ok(false);
        }
        let exact = Self::new(self.predecessor, self.graph, false)?;
        Ok(exact.describe() != self.describe() || exact.derivations != self.derivations)
    }

    /// Returns the sources that read their tables from the beginning, each with the clause that makes it.
    pub fn new_sources(&self) -> impl Iterator<Item = (&SourceSpec, &str)> {
        self.fates.iter().filter_map(|(index, fate)| match (&self.new[*index].kind, fate) {
            (NodeKind::Source(source), Fate::New(cause)) => Some((*source, cause.as_str())),
            _ => None,
        })
    }

    /// Returns whether the old job reads the table of a source too.
    #[must_use]
    pub fn was_read(&self, source: &SourceSpec) -> bool {
        let mut sources = self.predecessor.graph.stages.iter().filter_map(|it| it.source.as_ref());
        sources.any(|old| (self.predecessor.is_same_table)(old, source))
    }

    fn match_nodes(&mut self) -> Result<()> {
        let (mut flows, lineages) = (Flows::default(), lineages(&self.new));
        for (index, lineage) in lineages.iter().enumerate() {
            let node = self.new[index].clone();
            self.ports.push(flows.ports(&node));
            let mut symbols = Vec::new();
            if node.is_checkpointed() {
                let may_differ = lineage
                    .iter()
                    .map(|port| self.keeps_state && port.iter().all(|it| !it.retracts));
                let fate = self.fate_of(index, &may_differ.collect::<Vec<_>>())?;
                symbols = match (&node.kind, &fate) {
                    (NodeKind::Source(source), Fate::Kept(old, _)) => {
                        source_symbols(&old.to_string(), source)
                    }
                    (_, Fate::Kept(old, Match { outputs: Some(outputs), .. })) => {
                        outputs.iter().map(|column| output_symbol(*old, *column)).collect()
                    }
                    _ => (0..width(&node)).map(|it| symbol(&format!("new {index}:{it}"))).collect(),
                };
                self.fates.insert(index, fate);
            }
            flows.push(&node, symbols)?;
        }
        Ok(())
    }

    /// Returns the old node whose result a new one continues.
    fn continued(&self, index: usize) -> Option<usize> {
        match self.fates.get(&index)? {
            Fate::Kept(old, Match { outputs: Some(_), .. }) => Some(*old),
            _ => None,
        }
    }

    /// Returns whether two lists of flows come from the same nodes.
    fn have_same_roots(&self, old: &[Flow], new: &[Flow]) -> bool {
        old.iter().map(|flow| Some(flow.root)).eq(new.iter().map(|flow| self.continued(flow.root)))
    }

    /// Returns why no state of the old job can be used, if that is so.
    fn obstacle(&self) -> Option<&'static str> {
        let (old, new) = (&self.predecessor.graph.settings, &self.graph.settings);
        match self.predecessor.checkpoint {
            None => Some("the view has no checkpoint that can be continued"),
            Some(it) if it.checkpoint.last => Some("the view is complete, and has no state"),
            Some(it) if it.key_groups != new.key_groups => {
                Some("pipeline.max-parallelism has changed")
            }
            Some(_) => (old.state_ttl != new.state_ttl)
                .then_some("the state TTL has changed")
                .or(self.obstacle_of_errors()),
        }
    }

    fn fate_of(&self, index: usize, may_differ: &[bool]) -> Result<Fate> {
        if let Some(obstacle) = self.obstacle() {
            return Ok(Fate::New(obstacle.to_owned()));
        }
        let is_taken = |old: usize| {
            self.fates.values().any(|it| matches!(it, Fate::Kept(taken, _) if *taken == old))
        };
        let free = self.old.iter().enumerate().filter(|(old, _)| !is_taken(*old));
        let new = match &self.new[index].kind {
            _ if errors::is_collector(&self.new[index]) => return Ok(self.fate_of_errors()),
            NodeKind::Operator(new) => Side { node: new, ports: &self.ports[index] },
            NodeKind::Source(source) => return Ok(self.fate_of_source(source, free)),
            NodeKind::Sink(_) => return Ok(Fate::New("the SELECT list has changed".to_owned())),
        };
        let mut cause =
            format!("there is no state for {}", new.node.spec.clauses(&new.node.inputs).title);
        for (place, node) in free {
            let NodeKind::Operator(operator) = &node.kind else { continue };
            let old = Side { node: operator, ports: &self.old_ports[place] };
            if old.node.spec.facts().name != new.node.spec.facts().name
                || self.old_storage[place] != self.storage[index]
                || !old.ports.iter().zip(new.ports).all(|(old, new)| self.have_same_roots(old, new))
            {
                continue;
            }
            let ttl = self.graph.settings.state_ttl;
            let pair = Pair { old, new, may_differ: may_differ.to_vec(), ttl };
            let has_rows = self.storage[index] == JoinStorage::Rows;
            match if has_rows { pair.matched()? } else { pair.matched_without_rows()? } {
                Ok(found) if self.is_usable(&found) => return Ok(Fate::Kept(place, found)),
                Ok(_) => {}
                Err(clause) => cause = clause,
            }
        }
        let earlier =
            new.ports.iter().flatten().find_map(|flow| match self.fates.get(&flow.root)? {
                Fate::New(cause) => Some(cause.clone()),
                Fate::Kept(..) => None,
            });
        Ok(Fate::New(earlier.unwrap_or(cause)))
    }

    /// Returns whether every source of the old job may get more rows. A join stores only what an input
    /// that has not ended may need.
    fn is_unbounded(&self) -> bool {
        let mut sources = self.predecessor.checkpoint.iter().flat_map(|it| it.sources.values());
        sources
            .all(|source| source.splits.is_empty() || source.splits.iter().any(|it| !it.finished))
    }

    fn is_usable(&self, found: &Match) -> bool {
        !matches!(found.transfer, Transfer::Rows(_)) || self.is_unbounded()
    }

    fn fate_of_source<'n>(
        &self,
        new: &SourceSpec,
        free: impl Iterator<Item = (usize, &'n Node<'n>)>,
    ) -> Fate {
        let table = &new.table;
        if connector::named(&new.connector)
            .and_then(|it| it.log().shared_log(&new.options))
            .is_some()
        {
            return Fate::New(format!("two jobs cannot share a position in the log of '{table}'"));
        }
        let mut cause = format!("the FROM clause has table '{table}' once more");
        for (place, node) in free {
            let NodeKind::Source(old) = node.kind else { continue };
            if !(self.predecessor.is_same_table)(old, new) {
                continue;
            }
            if are_alike(old, new) {
                let (transfer, outputs) = (Transfer::Whole, Some(Vec::new()));
                return Fate::Kept(place, Match { transfer, outputs, emitting: None });
            }
            cause =
                format!("the WHERE condition or the options of the scan of '{table}' have changed");
        }
        Fate::New(cause)
    }

    fn can_emit(&self, index: usize) -> bool {
        let Some(Fate::Kept(_, Match { emitting: Some(transfer), .. })) = self.fates.get(&index)
        else {
            return false;
        };
        !matches!(transfer, Transfer::Rows(_)) || self.is_unbounded()
    }

    /// Returns the ports of the nodes that have a fate, each with its flows.
    fn inputs(&self) -> impl Iterator<Item = ((usize, usize), &[Flow])> {
        self.fates.keys().flat_map(|index| {
            self.ports[*index].iter().enumerate().map(|(port, flows)| ((*index, port), &flows[..]))
        })
    }

    /// Returns the clause because of which a new node needs the whole result of a node, if one does.
    fn is_awaited(&self, root: usize) -> Option<&str> {
        self.inputs().find_map(|(port, flows)| {
            let Fate::New(cause) = &self.fates[&port.0] else { return None };
            let is_needed =
                !self.derivations.contains_key(&port) && flows.iter().any(|it| it.root == root);
            is_needed.then_some(cause.as_str())
        })
    }

    /// Finds the earlier rows for each new node. Returns whether more nodes have become new.
    fn supply_new_nodes(&mut self) -> bool {
        let (mut derivations, mut causes) = (BTreeMap::new(), Vec::new());
        for (port, flows) in self.inputs() {
            let is_new = matches!(self.fates[&port.0], Fate::New(_));
            if is_new && !flows.iter().all(|flow| self.can_emit(flow.root)) {
                match self.derivation(port, flows) {
                    Some(Ok(derivation)) => drop(derivations.insert(port, derivation)),
                    Some(Err(cause)) if matches!(self.new[port.0].kind, NodeKind::Sink(_)) => {
                        causes.push((port.0, cause));
                    }
                    _ => {}
                }
            }
        }
        self.derivations = derivations;
        self.fates.extend(causes.into_iter().map(|(sink, cause)| (sink, Fate::New(cause))));
        let mut changed = Vec::new();
        for (root, fate) in &self.fates {
            let cause = match fate {
                Fate::New(cause) => cause,
                Fate::Kept(..) => match self.is_awaited(*root) {
                    None => continue,
                    Some(cause) if self.can_emit(*root) => cause,
                    Some(cause) => {
                        changed.push((*root, cause.to_owned()));
                        continue;
                    }
                },
            };
            // It emits all its rows, which must reach only nodes that lack them.
            let readers =
                self.inputs().filter(|(_, flows)| flows.iter().any(|it| it.root == *root));
            let kept = readers.filter(|(port, _)| matches!(self.fates[&port.0], Fate::Kept(..)));
            changed.extend(kept.map(|(port, _)| (port.0, cause.to_owned())));
        }
        let has_changed = !changed.is_empty();
        self.fates.extend(changed.into_iter().map(|(index, cause)| (index, Fate::New(cause))));
        has_changed
    }

    /// Derives the earlier rows of a port from the old view. Returns `None` if they come from other nodes.
    fn derivation(
        &self,
        (index, port): (usize, usize),
        flows: &[Flow],
    ) -> Option<Result<Derivation, String>> {
        let is_sink = matches!(self.new[index].kind, NodeKind::Sink(_));
        let schema = match &self.new[index].kind {
            NodeKind::Sink(_) => view_columns(&self.new[index])?,
            _ if self.storage[index] != JoinStorage::Rows => return None,
            NodeKind::Operator(it) if keys_of(&it.spec, port).is_some() => &it.inputs[port],
            _ => return None,
        };
        // A node that emits its result for one reader does so for all.
        let is_emitted = |flow: &Flow| {
            self.inputs().any(|(other, all)| {
                other != (index, port)
                    && all.iter().any(|it| it.root == flow.root)
                    && self.can_emit(flow.root)
            })
        };
        let (sink, stored) =
            self.old.iter().enumerate().find_map(|(it, node)| Some((it, view_columns(node)?)))?;
        let candidates =
            [Some(self.old_ports[sink].first()?.clone()), self.before_materialize(sink)];
        let old = candidates.into_iter().flatten().find(|old| self.have_same_roots(old, flows))?;
        if flows.iter().any(is_emitted) {
            return None;
        }
        let mut all =
            old.iter().zip(flows).map(|(old, new)| Derivation::of((old, stored), (new, schema)));
        let first = all.next()?;
        let differ = || Err("the branches of the UNION have changed differently".to_owned());
        let exact =
            if all.all(|other| other == first) { first } else { first.and_then(|_| differ()) };
        let is_appended = || lineages(&self.new)[index][port].iter().all(|it| !it.retracts);
        let is_stateless =
            flows.iter().any(|it| matches!(self.new[it.root].kind, NodeKind::Source(_)));
        if self.keeps_state && is_sink && (is_stateless || exact.is_err()) && is_appended() {
            return Some(Ok(Derivation::by_names(stored, schema, [&old[0], &flows[0]])));
        }
        Some(exact.and_then(|derivation| self.unless_skipping(derivation)))
    }

    /// Returns the flow into the old sink from before the operator that gives its rows a hidden key.
    fn before_materialize(&self, sink: usize) -> Option<Vec<Flow>> {
        let [last] = &self.old_ports[sink].first()?[..] else { return None };
        let NodeKind::Operator(operator) = &self.old[last.root].kind else { return None };
        let is_plain = last.conditions.is_empty() && last.steps.is_empty();
        if !is_plain || !matches!(operator.spec, OperatorSpec::Materialize(_)) {
            return None;
        }
        let through = |flow: &Flow| {
            let input = |column: &datafusion::physical_expr::expressions::Column| {
                let index = column.name().rsplit_once(':')?.1.parse::<usize>().ok()?;
                flow.columns.get(index).map(Arc::clone)
            };
            let columns = last.columns.iter().map(|column| with_columns(column, input).ok());
            Some(Flow { columns: columns.collect::<Option<_>>()?, ..flow.clone() })
        };
        self.old_ports[last.root].first()?.iter().map(through).collect()
    }
}

fn width(node: &Node<'_>) -> usize {
    match &node.kind {
        NodeKind::Source(source) => source.schema.fields().len(),
        NodeKind::Operator(operator) => operator.output.fields().len(),
        NodeKind::Sink(_) => 0,
    }
}

/// Returns the columns of a view, if this is its sink.
fn view_columns<'n>(node: &'n Node<'_>) -> Option<&'n SchemaRef> {
    let NodeKind::Sink(sink) = node.kind else { return None };
    let SinkTarget::Connector { options, .. } = &sink.target else { return None };
    ManagedSink::of(options).ok()?.map(|_| &sink.schema)
}

/// Returns the columns by which the rows of a port are distributed, if it can get rows from a checkpoint.
fn keys_of(spec: &OperatorSpec, port: usize) -> Option<Vec<usize>> {
    use OperatorSpec::{ChangelogJoin, GroupAggregate, Materialize, OverAggregate, TopN};
    let needs = spec.facts().needs;
    let takes_rows = matches!(
        spec,
        ChangelogJoin(_) | GroupAggregate(_) | Materialize(_) | OverAggregate(_) | TopN(_)
    );
    match needs {
        RequiredDistribution::Keys(keys) if takes_rows => Some(keys),
        RequiredDistribution::Partners(keys) if takes_rows => {
            Some(keys.iter().map(|(left, right)| if port == 0 { *left } else { *right }).collect())
        }
        _ => None,
    }
}
