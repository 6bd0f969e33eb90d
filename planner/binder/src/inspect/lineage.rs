//! Computes a measure of a column, such as its size, from the expressions that define it in a plan.

use std::cell::RefCell;
use std::collections::HashMap;

use datafusion::common::Column;
use datafusion::logical_expr::{Expr, LogicalPlan};

/// A measure of expressions. The default value is the measure of a table's column.
pub trait Measure: Copy + Default {
    /// Measures the expression that computes a column, given the measures of the columns in it.
    fn of_definition(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self;

    /// Combines the measures of two alternative definitions of a column, as in a UNION.
    fn either(self, other: Self) -> Self;

    /// Returns the expressions that define a column of a node other than a projection, if the
    /// measure looks at them.
    fn other_definitions(_node: &LogicalPlan, _index: usize) -> Vec<&Expr> {
        Vec::new()
    }

    /// Returns whether the measure propagates through a node.
    fn passes(_node: &LogicalPlan) -> bool {
        true
    }
}

/// Measures the columns that one node reads. Each column below it is measured once.
pub struct Lineage<'a, M> {
    node: &'a LogicalPlan,
    known: RefCell<HashMap<(*const LogicalPlan, usize), M>>,
}

impl<'a, M: Measure> Lineage<'a, M> {
    pub fn below(node: &'a LogicalPlan) -> Self {
        Self { node, known: RefCell::default() }
    }

    /// Measures a column of the node's inputs.
    pub fn column(&self, column: &Column) -> M {
        self.of_input(self.node, column)
    }

    fn of_input(&self, node: &LogicalPlan, column: &Column) -> M {
        let measured = node.inputs().into_iter().find_map(|input| {
            Some(self.of_output(input, input.schema().maybe_index_of_column(column)?))
        });
        measured.unwrap_or_default()
    }

    fn of_output(&self, node: &LogicalPlan, index: usize) -> M {
        let key = (std::ptr::from_ref(node), index);
        if let Some(known) = self.known.borrow().get(&key) {
            return *known;
        }
        let defined = |expr: &Expr| M::of_definition(expr, &|it| self.of_input(node, it));
        let others = M::other_definitions(node, index);
        let measure = match node {
            _ if !M::passes(node) => M::default(),
            _ if !others.is_empty() => {
                others.into_iter().map(defined).fold(M::default(), M::either)
            }
            LogicalPlan::Projection(projection) => defined(&projection.expr[index]),
            LogicalPlan::Aggregate(it) => it.group_expr.get(index).map_or_default(defined),
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) => {
                let inputs = node.inputs().into_iter();
                inputs.map(|input| self.of_output(input, index)).fold(M::default(), M::either)
            }
            _ => self.of_input(node, &Column::from(node.schema().qualified_field(index))),
        };
        self.known.borrow_mut().insert(key, measure);
        measure
    }
}
