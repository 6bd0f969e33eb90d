//! The rows that reach each node of a graph, as expressions over the nearest source or stateful operator.
//!
//! A column of such a node is a *symbol*: a column expression with a name that is unique in the graph.
//! Two graphs compute a value alike if their expressions over the same symbols have the same text.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};
use datafusion::common::tree_node::{Transformed, TransformedResult as _};
use datafusion::physical_expr::expressions::Column;
use datafusion::physical_expr::utils::collect_columns;
use datafusion::physical_expr::{PhysicalExprRef, split_conjunction};
use rainstorm_core::graph::{
    ColumnOrigins, Node, NodeKind, OperatorNode, OperatorSpec, SourceSpec, canonical_expression,
    canonical_type,
};
use rainstorm_core::traverse::Traverse as _;
use rainstorm_core::{Error, Result};

/// The rows that come from one source or stateful operator.
#[derive(Debug, Clone)]
pub(super) struct Flow {
    /// The index of that node.
    pub(super) root: usize,
    pub(super) columns: Vec<PhysicalExprRef>,
    /// The predicates that the rows have passed, in order.
    pub(super) conditions: Vec<PhysicalExprRef>,
    /// The signatures of the stateless operators on the way, other than projections and filters.
    pub(super) steps: Vec<String>,
}

/// The flows that leave each node, for the nodes that have been added so far.
#[derive(Debug, Default)]
pub(super) struct Flows(Vec<Vec<Flow>>);

pub(super) fn symbol(name: &str) -> PhysicalExprRef {
    Arc::new(Column::new(name, 0))
}

/// Returns the symbol for a column of the stateful operator with this index in the old graph.
pub(super) fn output_symbol(node: usize, column: usize) -> PhysicalExprRef {
    symbol(&format!("{node}:{column}"))
}

/// Returns the symbols for the columns of a source. `node` names it in the old graph.
pub(super) fn source_symbols(node: &str, source: &SourceSpec) -> Vec<PhysicalExprRef> {
    let name =
        |field: &Field| format!("{node}:{}:{}", field.name(), canonical_type(field.data_type()));
    source.schema.fields().iter().map(|field| symbol(&name(field))).collect()
}

pub(super) fn text(expr: &PhysicalExprRef) -> String {
    canonical_expression(expr, &[])
}

pub(super) fn texts(exprs: &[PhysicalExprRef]) -> BTreeSet<String> {
    exprs.iter().map(text).collect()
}

/// Returns whether two lists of expressions use a common symbol.
pub(super) fn share_a_symbol(one: &[PhysicalExprRef], other: &[PhysicalExprRef]) -> bool {
    let symbols =
        |all: &[PhysicalExprRef]| all.iter().flat_map(collect_columns).collect::<Vec<_>>();
    let known = symbols(one);
    symbols(other).iter().any(|symbol| known.contains(symbol))
}

/// Replaces each column of an expression.
pub(super) fn with_columns(
    expr: &PhysicalExprRef,
    replace: impl Fn(&Column) -> Option<PhysicalExprRef>,
) -> Result<PhysicalExprRef> {
    let inlined = Arc::clone(expr).transform_up(|expr| {
        let value = expr.downcast_ref::<Column>().and_then(&replace);
        Ok(value.map_or_else(|| Transformed::no(expr), Transformed::yes))
    });
    inlined.data().map_err(|error| Error::compute("compare two queries", error))
}

/// Returns a schema with other names.
pub(super) fn renamed(schema: &Schema, names: impl Iterator<Item = String>) -> SchemaRef {
    let fields = schema.fields().iter().zip(names);
    let fields = fields.map(|(field, name)| Field::new(name, field.data_type().clone(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

impl Flow {
    /// Turns an expression over its columns into one over symbols.
    pub(super) fn inlined(&self, expr: &PhysicalExprRef) -> Result<PhysicalExprRef> {
        with_columns(expr, |column| self.columns.get(column.index()).cloned())
    }

    /// Returns the schema of its rows, with the text of each column as its name.
    pub(super) fn named(&self, schema: &Schema) -> SchemaRef {
        renamed(schema, self.columns.iter().map(text))
    }

    fn through(mut self, operator: &OperatorNode) -> Result<Self> {
        match &operator.spec {
            OperatorSpec::Project(exprs) => {
                self.columns =
                    exprs.iter().map(|expr| self.inlined(expr)).collect::<Result<_>>()?;
            }
            OperatorSpec::Filter(predicate) => {
                let predicate = self.inlined(predicate)?;
                self.conditions.extend(split_conjunction(&predicate).into_iter().cloned());
            }
            spec => {
                let step = spec.signature(&[self.named(&operator.inputs[0])]).join("; ");
                let replaced = match spec.facts().origins {
                    ColumnOrigins::InPlaceBut(replaced) => replaced,
                    ColumnOrigins::Moved(_) => (0..self.columns.len()).collect(),
                };
                let column = |(index, field): (usize, &Arc<Field>)| match self.columns.get(index) {
                    Some(kept) if !replaced.contains(&index) => Arc::clone(kept),
                    Some(of) => symbol(&format!("{step} of {}", text(of))),
                    None => symbol(&format!("{step} gives {}", field.name())),
                };
                self.columns = operator.output.fields().iter().enumerate().map(column).collect();
                self.steps.push(step);
            }
        }
        Ok(self)
    }
}

impl Flows {
    /// Returns the flows into each port of a node whose inputs have been added.
    pub(super) fn ports(&self, node: &Node<'_>) -> Vec<Vec<Flow>> {
        let of_port = |port: &Vec<usize>| port.iter().flat_map(|it| self.0[*it].clone()).collect();
        node.ports.iter().map(of_port).collect()
    }

    /// Adds the next node. `symbols` are its columns if it is a source or has state.
    pub(super) fn push(&mut self, node: &Node<'_>, symbols: Vec<PhysicalExprRef>) -> Result<()> {
        let (conditions, steps) = (Vec::new(), Vec::new());
        let own = Flow { root: self.0.len(), columns: symbols, conditions, steps };
        let flows = match &node.kind {
            NodeKind::Source(source) => vec![source.steps().iter().try_fold(own, Flow::through)?],
            NodeKind::Operator(_) if node.is_checkpointed() => vec![own],
            NodeKind::Operator(operator) => {
                let inputs = self.ports(node).into_iter().flatten();
                inputs.map(|flow| flow.through(operator)).collect::<Result<_>>()?
            }
            NodeKind::Sink(_) => Vec::new(),
        };
        self.0.push(flows);
        Ok(())
    }
}
