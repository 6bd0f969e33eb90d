//! Finds the delta joins of a view's graph.
//!
//! A *delta join* is a tree of regular joins, filters and projections whose sources all have the same
//! [mark](DeltaInput). These sources emit no rows. The task of the last join, the *root*, computes the result
//! of the whole tree at each tick. The graph has the nodes of ordinary joins, so it still says what the view
//! reads and computes.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::{JoinType, ScalarValue};
use datafusion::logical_expr::Operator;
use datafusion::physical_expr::expressions::{BinaryExpr, CastExpr, Column, Literal, NotExpr};
use datafusion::physical_expr::{PhysicalExprRef, split_conjunction};

use crate::OperatorId;
use crate::connector::timeline::{Definition, DeltaInput, ManagedScan};
use crate::graph::{JobGraph, Node, NodeKind, OperatorNode, OperatorSpec, SourceSpec, Stage};

/// A tree of joins that stores no rows.
#[derive(Debug, Clone)]
pub struct DeltaJoin {
    /// Its sources, each once, from left to right.
    pub inputs: Vec<SourceSpec>,
    /// Its last join.
    pub root: DeltaNode,
}

/// A node of a [`DeltaJoin`].
#[derive(Debug, Clone)]
pub enum DeltaNode {
    /// The rows of the input with this index.
    Input(usize),
    /// A filter, a projection or a join, with the node of each port.
    Operator(Box<OperatorNode>, Vec<Self>),
}

/// The port of an operator through which rows with given values are looked up.
#[derive(Debug)]
pub struct Descent {
    /// The port.
    pub port: usize,
    /// The position of each given column that comes from that port, with its index there.
    pub columns: Vec<(usize, usize)>,
}

impl JobGraph {
    /// Returns the delta joins by the ids of their roots.
    #[doc(hidden)]
    #[must_use]
    pub fn delta_joins(&self) -> BTreeMap<OperatorId, DeltaJoin> {
        if !self.stages.iter().any(|stage| self.is_in_delta_join(stage)) {
            return BTreeMap::new();
        }
        let nodes = self.dataflow();
        let numbers = delta_join_numbers(&nodes).into_iter().enumerate();
        let roots: BTreeMap<usize, usize> =
            numbers.filter_map(|(index, number)| Some((number?, index))).collect();
        let join = |root: usize| {
            let mut inputs = Vec::new();
            let tree = tree_of(&nodes, root, &mut inputs);
            (nodes[root].id(), DeltaJoin { inputs, root: tree })
        };
        roots.into_values().map(join).collect()
    }

    /// Returns whether a stage begins with one of the joins of a delta join.
    #[doc(hidden)]
    #[must_use]
    pub fn is_in_delta_join(&self, stage: &Stage) -> bool {
        let first = stage.chain.first().map(|node| &node.spec);
        matches!(first, Some(OperatorSpec::ChangelogJoin(_))) && {
            let sources = self.sources_of(stage.id);
            common(sources.iter().map(|source| DeltaInput::of(&source.options))).is_some()
        }
    }
}

/// Returns for each node the number of its delta join, if it is one of the joins in such a tree.
#[must_use]
pub fn delta_join_numbers(nodes: &[Node<'_>]) -> Vec<Option<usize>> {
    let mut marks: Vec<Option<DeltaInput>> = Vec::with_capacity(nodes.len());
    let mut numbers = Vec::with_capacity(nodes.len());
    for node in nodes {
        let (mark, is_join) = match &node.kind {
            NodeKind::Source(source) => (DeltaInput::of(&source.options), false),
            NodeKind::Operator(operator) => (
                common(node.inputs().map(|input| marks[input])),
                matches!(operator.spec, OperatorSpec::ChangelogJoin(_)),
            ),
            NodeKind::Sink(_) => (None, false),
        };
        marks.push(mark);
        numbers.push(mark.filter(|_| is_join).map(|mark| mark.join));
    }
    numbers
}

fn common(mut marks: impl Iterator<Item = Option<DeltaInput>>) -> Option<DeltaInput> {
    let first = marks.next()??;
    marks.all(|mark| mark == Some(first)).then_some(first)
}

fn tree_of(nodes: &[Node<'_>], index: usize, inputs: &mut Vec<SourceSpec>) -> DeltaNode {
    let operator = match &nodes[index].kind {
        NodeKind::Operator(operator) => operator,
        NodeKind::Source(source) => {
            let known = inputs.iter().position(|input| input.id == source.id);
            return DeltaNode::Input(known.unwrap_or_else(|| {
                inputs.push((*source).clone());
                inputs.len() - 1
            }));
        }
        NodeKind::Sink(_) => unreachable!("a sink feeds no node"),
    };
    let ports: Vec<_> = nodes[index].inputs().map(|input| tree_of(nodes, input, inputs)).collect();
    let mut operator = OperatorNode::clone(operator);
    if let OperatorSpec::ChangelogJoin(join) = &mut operator.spec {
        // A lookup follows the first key, and one that is unique on either side finds the fewest rows.
        let is_key = |port: usize, column| ports[port].is_key(column, inputs);
        join.on.sort_by_key(|(left, right)| !is_key(0, *left) && !is_key(1, *right));
    }
    DeltaNode::Operator(Box::new(operator), ports)
}

impl DeltaJoin {
    /// Returns each index that it may read: the relation, and the positions of the indexed columns.
    #[must_use]
    pub fn indexes(&self) -> Vec<(Arc<Definition>, Vec<usize>)> {
        let (mut indexes, mut nodes) = (Vec::new(), vec![&self.root]);
        while let Some(node) = nodes.pop() {
            let DeltaNode::Operator(operator, ports) = node else { continue };
            nodes.extend(ports);
            let OperatorSpec::ChangelogJoin(join) = &operator.spec else { continue };
            let keys: (Vec<_>, Vec<_>) = join.on.iter().copied().unzip();
            let origins = [self.lookups(&ports[0], keys.0), self.lookups(&ports[1], keys.1)];
            indexes.extend(origins.into_iter().flatten().filter_map(|(input, columns)| {
                let source = &self.inputs[input];
                let relation = ManagedScan::ticked_relation(&source.options)?;
                let index = relation.index_on(&source.schema, &columns)?;
                Some((relation, index))
            }));
        }
        indexes
    }

    /// Returns each input in which a lookup by some columns of a node may begin, with the columns there.
    fn lookups(&self, node: &DeltaNode, mut columns: Vec<usize>) -> Vec<(usize, Vec<usize>)> {
        let (operator, ports) = match node {
            DeltaNode::Input(input) => return vec![(*input, columns)],
            DeltaNode::Operator(operator, ports) => (operator, ports),
        };
        if let (OperatorSpec::Filter(filter), DeltaNode::Input(input)) = (&operator.spec, &ports[0])
        {
            let constants = self.constants(*input, &columns, filter);
            columns.extend(constants.into_iter().map(|(column, _)| column));
        }
        let descents = self.descents(operator, ports, &columns).into_iter();
        descents
            .flat_map(|descent| self.lookups(&ports[descent.port], descent.own_columns()))
            .collect()
    }

    /// Returns the ports of an operator in which a lookup by some output columns may continue. There are two
    /// if the columns come from both sides of a join, and the first are not the key of their relation.
    #[doc(hidden)]
    #[must_use]
    pub fn descents(
        &self,
        operator: &OperatorNode,
        ports: &[DeltaNode],
        columns: &[usize],
    ) -> Vec<Descent> {
        let Some(first) = Descent::of(operator, columns) else { return Vec::new() };
        let has_key = |(input, columns): (usize, Vec<usize>)| {
            self.key_prefix(input, &columns).is_some_and(|is_whole| is_whole)
        };
        let second = Descent::through(1 - first.port, operator, columns)
            .filter(|_| !ports[first.port].origin(first.own_columns()).is_some_and(has_key));
        [first].into_iter().chain(second).collect()
    }

    /// Returns the further columns to which a filter directly above an input gives one value. A lookup by
    /// `columns` adds them, unless it can use the order of the relation's key.
    #[doc(hidden)]
    #[must_use]
    pub fn constants(
        &self,
        input: usize,
        columns: &[usize],
        filter: &PhysicalExprRef,
    ) -> Vec<(usize, ScalarValue)> {
        let mut constants: BTreeMap<_, _> =
            split_conjunction(filter).into_iter().filter_map(constant_of).collect();
        constants.retain(|column, _| !columns.contains(column));
        if constants.is_empty() || self.key_prefix(input, columns).is_some() {
            return Vec::new();
        }
        constants.into_iter().collect()
    }

    /// If a lookup by some columns uses the order of an input's key, returns whether they are the whole key.
    fn key_prefix(&self, input: usize, columns: &[usize]) -> Option<bool> {
        let source = &self.inputs[input];
        let relation = ManagedScan::ticked_relation(&source.options)?;
        let index = relation.index_on(&source.schema, columns)?;
        relation.key.starts_with(&index).then_some(index.len() == relation.key.len())
    }
}

/// Returns the column and the value of a predicate such as `status = 'open'` or `NOT is_deleted`.
fn constant_of(predicate: &PhysicalExprRef) -> Option<(usize, ScalarValue)> {
    let column_of = |expr: &PhysicalExprRef| expr.downcast_ref::<Column>().map(Column::index);
    if let Some(not) = predicate.downcast_ref::<NotExpr>() {
        return Some((column_of(not.arg())?, false.into()));
    }
    let Some(binary) = predicate.downcast_ref::<BinaryExpr>() else {
        return Some((column_of(predicate)?, true.into()));
    };
    let value = binary.right().downcast_ref::<Literal>()?.value();
    let is_exact = !value.data_type().is_floating() && !value.data_type().is_nested();
    let column = column_of(binary.left()).filter(|_| *binary.op() == Operator::Eq && is_exact)?;
    Some((column, value.clone()))
}

impl DeltaNode {
    /// Returns the input in which rows with values in these columns are looked up, and its columns.
    fn origin(&self, columns: Vec<usize>) -> Option<(usize, Vec<usize>)> {
        match self {
            Self::Input(input) => Some((*input, columns)),
            Self::Operator(operator, ports) => {
                let descent = Descent::of(operator, &columns)?;
                ports[descent.port].origin(descent.own_columns())
            }
        }
    }

    /// Returns whether a column is the key of the relation that it comes from.
    fn is_key(&self, column: usize, inputs: &[SourceSpec]) -> bool {
        self.origin(vec![column]).is_some_and(|(input, columns)| {
            let name = inputs[input].schema.field(columns[0]).name().as_str();
            let relation = ManagedScan::ticked_relation(&inputs[input].options);
            relation.is_some_and(|relation| relation.key_names() == [name])
        })
    }
}

impl Descent {
    /// Chooses the port of the first of these output columns that is not computed, if there is one.
    #[must_use]
    pub fn of(operator: &OperatorNode, columns: &[usize]) -> Option<Self> {
        let (port, _) = columns.iter().find_map(|column| origin_of(operator, *column))?;
        Self::through(port, operator, columns)
    }

    /// Returns `None` if none of the columns comes from the port.
    fn through(port: usize, operator: &OperatorNode, columns: &[usize]) -> Option<Self> {
        let own = |(position, column): (usize, &usize)| {
            let (origin, column) = origin_of(operator, *column)?;
            (origin == port).then_some((position, column))
        };
        let columns: Vec<_> = columns.iter().enumerate().filter_map(own).collect();
        (!columns.is_empty()).then_some(Self { port, columns })
    }

    fn own_columns(&self) -> Vec<usize> {
        self.columns.iter().map(|(_, column)| *column).collect()
    }
}

/// Returns the port and the column whose values an output column has.
fn origin_of(operator: &OperatorNode, column: usize) -> Option<(usize, usize)> {
    let left = operator.inputs.first()?.fields().len();
    match &operator.spec {
        OperatorSpec::Filter(_) => Some((0, column)),
        OperatorSpec::Project(exprs) => Some((0, copied_column(&exprs[column], operator)?)),
        OperatorSpec::ChangelogJoin(join) => match join.join_type {
            JoinType::RightSemi | JoinType::RightAnti => Some((1, column)),
            _ if column < left => Some((0, column)),
            JoinType::LeftMark => None,
            _ => Some((1, column - left)),
        },
        _ => None,
    }
}

/// Returns the column that an expression copies, or widens from an integer to another exact number.
fn copied_column(expr: &PhysicalExprRef, operator: &OperatorNode) -> Option<usize> {
    let Some(cast) = expr.downcast_ref::<CastExpr>() else {
        return expr.downcast_ref::<Column>().map(Column::index);
    };
    let from = cast.expr().data_type(&operator.inputs[0]).ok()?;
    let is_exact =
        from.is_integer() && (cast.cast_type().is_integer() || cast.cast_type().is_decimal());
    copied_column(cast.expr(), operator).filter(|_| is_exact)
}
