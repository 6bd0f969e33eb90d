//! Column lineage through the stateless operators between two checkpointed nodes.
//!
//! DataFusion names a computed column by printing its expression. Lineage replaces such names with
//! a digest of how the column is computed from the columns of the nearest source or stateful
//! operator upstream. The digest does not depend on aliases, or on how the work is divided among
//! projections.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::JoinType;
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::{PhysicalExprRef, ScalarFunctionExpr, split_conjunction};

use super::{canonical, hash_of};
use crate::graph::CHANGELOG_MODE_OPTION;
use crate::graph::dataflow::{Node, NodeKind};
use crate::graph::{
    AggregateCall, ChangelogMode, ColumnOrigins, Emit, OperatorNode, OperatorSpec, SourceSpec,
};
use crate::wording::function_names::CHANGE_WEIGHT;

/// The rows that reach a node from one source or stateful operator.
#[derive(Debug, Clone)]
pub struct Lineage {
    /// The index of that source or operator.
    pub root: usize,
    /// Whether it retracts rows, or reads a changelog. A retraction finds its row only if it is
    /// filtered and projected in the same way as the row was.
    pub retracts: bool,
    /// How each column is computed.
    pub columns: Vec<Term>,
    /// The predicates that rows have passed, and the operators that have repeated them.
    pub conditions: Vec<Term>,
}

/// A column or a predicate.
#[derive(Debug, Clone)]
pub struct Term {
    /// Identifies the computation.
    pub digest: u64,
    /// Its last step, for messages.
    pub expr: PhysicalExprRef,
}

impl Term {
    fn named(definition: &str, name: &str) -> Self {
        Self { digest: hash_of(definition, []), expr: Arc::new(Column::new(name, 0)) }
    }
}

/// Returns, for each node and each of its ports, the lineage of the inputs of that port.
#[must_use]
pub fn lineages(nodes: &[Node<'_>]) -> Vec<Vec<Vec<Lineage>>> {
    let mut outputs: Vec<Vec<Lineage>> = Vec::with_capacity(nodes.len());
    let mut inputs = Vec::with_capacity(nodes.len());
    for (index, node) in nodes.iter().enumerate() {
        let of_port = |port: &Vec<usize>| -> Vec<Lineage> {
            port.iter().flat_map(|input| outputs[*input].clone()).collect()
        };
        let mut ports: Vec<_> = node.ports.iter().map(of_port).collect();
        if matches!(&node.kind, NodeKind::Operator(it) if reads_changelog(&it.spec)) {
            ports.iter_mut().flatten().for_each(|input| input.retracts = true);
        }
        outputs.push(match &node.kind {
            NodeKind::Source(source) => vec![of_source(index, source)],
            NodeKind::Operator(operator) if node.is_checkpointed() => {
                vec![of_stateful(index, operator, &ports)]
            }
            NodeKind::Operator(operator) => {
                ports.iter().flatten().map(|input| through(operator, input)).collect()
            }
            NodeKind::Sink(_) => Vec::new(),
        });
        inputs.push(ports);
    }
    inputs
}

/// Returns whether an operator reads changelog records, some of which retract others.
fn reads_changelog(spec: &OperatorSpec) -> bool {
    fn weighs(expr: &PhysicalExprRef) -> bool {
        expr.downcast_ref::<ScalarFunctionExpr>().is_some_and(|call| call.name() == CHANGE_WEIGHT)
            || expr.children().into_iter().any(weighs)
    }
    let any_weighs = |calls: &[AggregateCall]| calls.iter().flat_map(|it| &it.args).any(weighs);
    match spec {
        OperatorSpec::Project(exprs) => exprs.iter().any(weighs),
        OperatorSpec::GroupAggregate(it) => it.weights.is_some() || any_weighs(&it.aggregates),
        OperatorSpec::WindowAggregate(it) => any_weighs(&it.aggregates),
        OperatorSpec::ChangelogSession(_) => true,
        _ => false,
    }
}

/// Returns an operator's input schemas with digests in the place of column names.
pub(crate) fn canonical_inputs(operator: &OperatorNode, ports: &[Vec<Lineage>]) -> Vec<SchemaRef> {
    let of_port = |(port, schema): (usize, &SchemaRef)| {
        let first = ports.get(port).and_then(|inputs| inputs.first());
        first.map_or_else(|| Arc::clone(schema), |first| renamed(schema, first))
    };
    operator.inputs.iter().enumerate().map(of_port).collect()
}

fn renamed(schema: &Schema, lineage: &Lineage) -> SchemaRef {
    let field = |(index, field): (usize, &Arc<Field>)| {
        let digest = lineage.columns.get(index).map_or(0, |column| column.digest);
        Field::new(format!("{digest:016x}"), field.data_type().clone(), true)
    };
    Arc::new(Schema::new(schema.fields().iter().enumerate().map(field).collect::<Vec<_>>()))
}

fn of_source(root: usize, source: &SourceSpec) -> Lineage {
    let column = |field: &Arc<Field>| Term::named(&format!("table {}", field.name()), field.name());
    let read = Lineage {
        root,
        retracts: source.emits_changes() || source.options.contains_key(CHANGELOG_MODE_OPTION),
        columns: source.schema.fields().iter().map(column).collect(),
        conditions: Vec::new(),
    };
    source.steps().iter().fold(read, |input, operator| through(operator, &input))
}

fn of_stateful(root: usize, operator: &OperatorNode, ports: &[Vec<Lineage>]) -> Lineage {
    let fields = operator.output.fields();
    let mut definitions: Vec<_> = (0..fields.len()).map(|it| format!("output {it}")).collect();
    let mut names: Vec<_> = fields.iter().map(|field| field.name().clone()).collect();
    // Its id does not cover its calls, since its state does not depend on them.
    if let OperatorSpec::OverAggregate(over) = &operator.spec {
        let inputs = canonical_inputs(operator, ports);
        let first = fields.len().saturating_sub(over.calls.len());
        for (index, call) in (first..fields.len()).zip(&over.calls) {
            (definitions[index], names[index]) = (call.signature(&inputs), call.explain());
        }
    }
    let columns = definitions.iter().zip(&names).map(|(it, name)| Term::named(it, name));
    let retracts = retracts(&operator.spec, ports);
    Lineage { root, retracts, columns: columns.collect(), conditions: Vec::new() }
}

/// Returns whether a stateful operator emits retractions.
fn retracts(spec: &OperatorSpec, ports: &[Vec<Lineage>]) -> bool {
    match spec {
        OperatorSpec::GroupAggregate(spec) => matches!(spec.emit, Emit::Changes | Emit::Always),
        OperatorSpec::TopN(spec) => spec.emit == Emit::Changes,
        OperatorSpec::OverAggregate(spec) => spec.emit == Emit::Changes,
        OperatorSpec::Materialize(spec) => spec.input == ChangelogMode::Retract,
        OperatorSpec::ChangelogJoin(spec) => {
            use JoinType::{Inner, LeftSemi, RightSemi};
            spec.inputs.contains(&ChangelogMode::Retract)
                || !matches!(spec.join_type, Inner | LeftSemi | RightSemi)
        }
        OperatorSpec::ChangelogNormalize(_)
        | OperatorSpec::ChangelogComplete(_)
        | OperatorSpec::Recursion(_)
        | OperatorSpec::CollectErrors(_) => true,
        OperatorSpec::TimeFilter(spec) => {
            spec.expires || ports.iter().flatten().any(|it| it.retracts)
        }
        OperatorSpec::LookupJoin(_) | OperatorSpec::TemporalJoin(_) => {
            ports.iter().take(1).flatten().any(|it| it.retracts)
        }
        other => other.updates_windows() || other.compares_with_clock(),
    }
}

/// Returns the lineage of a stateless operator's output.
fn through(operator: &OperatorNode, input: &Lineage) -> Lineage {
    let inputs: Vec<_> = operator.inputs.iter().map(|schema| renamed(schema, input)).collect();
    let term = |expr: &PhysicalExprRef| {
        let column = expr.downcast_ref::<Column>().and_then(|it| input.columns.get(it.index()));
        column.cloned().unwrap_or_else(|| Term {
            digest: hash_of(&canonical::expression(expr, &inputs), []),
            expr: Arc::clone(expr),
        })
    };
    let mut output = input.clone();
    match &operator.spec {
        OperatorSpec::Project(exprs) => output.columns = exprs.iter().map(term).collect(),
        OperatorSpec::Filter(predicate) => {
            output.conditions.extend(split_conjunction(predicate).into_iter().map(term));
        }
        // The same rows are written in the end, so a restored job may gain or lose it.
        OperatorSpec::NetChanges(_) => {}
        OperatorSpec::ChangelogEncode(_) => {
            output.columns.insert(0, Term::named("row kind", operator.output.field(0).name()));
        }
        spec => {
            let (signature, facts) = (spec.signature(&inputs).join("; "), spec.facts());
            output.conditions.push(Term::named(&signature, facts.name));
            let replaced = match facts.origins {
                ColumnOrigins::InPlaceBut(replaced) => replaced,
                ColumnOrigins::Moved(_) => (0..input.columns.len()).collect(),
            };
            let column = |(index, field): (usize, &Arc<Field>)| match input.columns.get(index) {
                Some(kept) if !replaced.contains(&index) => kept.clone(),
                Some(of) => Term::named(&format!("element {:016x}", of.digest), field.name()),
                None => {
                    let number = index - input.columns.len();
                    Term::named(&format!("{signature} {number}"), field.name())
                }
            };
            output.columns = operator.output.fields().iter().enumerate().map(column).collect();
        }
    }
    output
}
