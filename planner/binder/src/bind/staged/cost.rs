//! Finds the expressions that are too deep to be planned as one tree.
//!
//! There are two measures, both taken along the worst path from the root to a leaf. Points are the
//! logarithm of the planning time: three points double it. Height is the nesting of the protobuf
//! messages in which the expression is sent to workers.

use std::mem::{Discriminant, discriminant};
use std::ops::ControlFlow;

use rainstorm_parser::settings::Overflow;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    BinaryOperator, Expr, GroupByExpr, Query, Select, SelectItem, SetExpr, Value, VisitMut,
    VisitorMut,
};

use super::steps::{Split, Step, is_argument, split};
use crate::context::QueryContext;
use crate::resolve::is_unexpanded;

/// An expression with more points takes about a second to plan as one tree.
const POINTS_MAX: usize = 30;
/// The points of an operand that is copied once, or whose type is derived twice.
const DOUBLED: usize = 3;
/// The points of the first argument of COALESCE, to which both happen.
const COALESCED: usize = 5;
/// The decoder refuses more than 100 nested messages, and a literal has up to five.
const HEIGHT_MAX: usize = 95;

/// Builds the call that replaces an expression, from its steps and arguments.
type Replace<'a> = &'a dyn Fn(Vec<Step>, Vec<Expr>) -> Expr;

/// Replaces the deep expressions in a part of a statement.
pub(super) fn replace_deep(context: QueryContext<'_>, node: &mut impl VisitMut, by: Replace<'_>) {
    let _ =
        visit_mut(node, &mut Finder { context, replace: by, keys: Vec::new(), open: Vec::new() });
}

struct Finder<'a> {
    context: QueryContext<'a>,
    replace: Replace<'a>,
    /// The GROUP BY expressions of each enclosing query.
    keys: Vec<Vec<Expr>>,
    /// The enclosing expressions.
    open: Vec<Open>,
}

struct Open {
    /// The role of its operands.
    role: Role,
    operands: Vec<Cost>,
}

/// The position of an expression. Conjuncts and their comparisons stay visible, because they may be
/// join keys, time bounds or filters to push down.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// A whole expression, or an operand of its outermost ANDs.
    Conjunct,
    /// A side of a comparison that is a conjunct.
    Compared,
    /// A part of an expression that is staged as a whole or not at all.
    Inner,
}

#[derive(Clone, Default)]
struct Cost {
    points: usize,
    height: usize,
    shape: Option<Shape>,
    is_parenthesized: bool,
    reads_columns: bool,
}

/// The outermost operation. Nesting the same operation is cheaper than mixing operations.
#[derive(Clone, PartialEq, Eq)]
enum Shape {
    Case,
    Coalesce,
    Call(String),
    Operator(BinaryOperator),
    Other(Discriminant<Expr>),
}

impl Shape {
    fn of(expr: &Expr) -> Self {
        match expr {
            Expr::Case { .. } => Self::Case,
            Expr::BinaryOp { op, .. } => Self::Operator(op.clone()),
            Expr::Function(call) => match call.name.to_string().to_lowercase() {
                name if matches!(name.as_str(), "coalesce" | "ifnull" | "nvl") => Self::Coalesce,
                name => Self::Call(name),
            },
            other => Self::Other(discriminant(other)),
        }
    }
}

impl Finder<'_> {
    fn role(&self) -> Role {
        self.open.last().map_or(Role::Conjunct, |parent| parent.role)
    }

    fn role_of_operands(&self, expr: &Expr) -> Role {
        use BinaryOperator::{And, Eq, Gt, GtEq, Lt, LtEq};
        match (self.role(), expr) {
            _ if is_argument(self.context, expr) => Role::Conjunct,
            (role, Expr::Nested(_)) => role,
            (Role::Conjunct, Expr::BinaryOp { op: And, .. }) => Role::Conjunct,
            (Role::Conjunct, Expr::BinaryOp { op: Eq | Lt | LtEq | Gt | GtEq, .. }) => {
                Role::Compared
            }
            _ => Role::Inner,
        }
    }

    fn cost(&self, expr: &Expr, operands: &[Cost]) -> Cost {
        if let (Expr::Nested(_), [inner]) = (expr, operands) {
            return Cost { is_parenthesized: true, ..inner.clone() };
        }
        let shape = Shape::of(expr);
        let mut cost = Cost::default();
        for (index, operand) in operands.iter().enumerate() {
            let (points, height) = self.added(expr, &shape, index, operands);
            cost.points = cost.points.max(operand.points + points);
            cost.height = cost.height.max(operand.height + height);
            cost.reads_columns |= operand.reads_columns;
        }
        if is_unexpanded(self.context, expr) {
            cost.points += POINTS_MAX + 1;
        }
        Cost { shape: (!operands.is_empty()).then_some(shape), ..cost }
    }

    /// Returns the points and the height that an expression adds to those of one operand.
    fn added(&self, expr: &Expr, shape: &Shape, index: usize, operands: &[Cost]) -> (usize, usize) {
        let (operand, is_last) = (&operands[index], index + 1 == operands.len());
        let is_alike = operand.shape.as_ref() == Some(shape);
        // An implicit cast may come between different operations.
        let height = if is_alike || operand.shape.is_none() { 2 } else { 4 };
        let wraps = || self.context.session.settings.overflow() == Overflow::Wrap;
        match (expr, shape) {
            (Expr::Case { .. }, _) => added_by_case(expr, index, is_alike),
            (_, Shape::Coalesce) if is_last => (0, 3),
            (_, Shape::Coalesce) if index == 0 && is_alike => (0, 0),
            (_, Shape::Coalesce) => (if index == 0 { COALESCED } else { DOUBLED }, 5),
            (Expr::Between { .. }, _) if index == 0 => (DOUBLED, 4),
            (Expr::InList { .. }, _) if index == 0 => {
                // The operand is compared with each item that is not constant.
                let copies = 1 + operands[1..].iter().filter(|item| item.reads_columns).count();
                let doublings = copies.next_power_of_two().ilog2() as usize;
                (DOUBLED * if operand.points == 0 { doublings.min(1) } else { doublings }, 4)
            }
            (_, Shape::Call(name)) if name == "nvl2" => (DOUBLED, 4),
            (_, Shape::Call(name)) if name == "abs" && wraps() => (COALESCED, 5),
            (_, Shape::Operator(BinaryOperator::Divide))
                if operands[1].reads_columns && wraps() =>
            {
                (DOUBLED, 5)
            }
            // Chains of operators are flattened.
            (_, Shape::Operator(_)) if index == 0 && (is_alike || is_chain(operand)) => (0, 0),
            _ => (0, height),
        }
    }

    fn stage(&mut self, expr: &mut Expr) {
        let keys = self.keys.last().map_or(&[][..], Vec::as_slice);
        let whole = std::mem::replace(expr, Expr::value(Value::Null));
        let Split { steps, mut arguments } = split(self.context, whole, keys);
        // A key that is deep itself must look as it does in GROUP BY.
        let outer = std::mem::take(&mut self.open);
        let _ = visit_mut(&mut arguments, self);
        self.open = outer;
        *expr = (self.replace)(steps, arguments);
    }
}

fn is_chain(operand: &Cost) -> bool {
    matches!(operand.shape, Some(Shape::Operator(_))) && !operand.is_parenthesized
}

/// The predicate of a boolean CASE is copied. The type of a result is derived twice, unless the
/// result is a CASE too; that of ELSE is needed only if all other results are NULL.
fn added_by_case(case: &Expr, index: usize, is_case: bool) -> (usize, usize) {
    let Expr::Case { operand, conditions, .. } = case else { return (0, 0) };
    let Some(index) = index.checked_sub(usize::from(operand.is_some())) else { return (0, 3) };
    let derived = if is_case { 0 } else { DOUBLED };
    let is_null = |result: &Expr| matches!(result, Expr::Value(it) if it.value == Value::Null);
    if index == 2 * conditions.len() {
        (if conditions.iter().all(|when| is_null(&when.result)) { derived } else { 0 }, 3)
    } else if index % 2 == 1 {
        (derived, 4)
    } else {
        (if operand.is_none() { DOUBLED } else { 0 }, 3)
    }
}

/// Returns the expressions by which a SELECT groups, including those that it names by position or
/// by alias.
fn group_keys(select: &Select) -> Vec<Expr> {
    let GroupByExpr::Expressions(keys, _) = &select.group_by else { return Vec::new() };
    let (mut open, mut found): (Vec<&Expr>, _) = (keys.iter().collect(), Vec::new());
    while let Some(key) = open.pop() {
        match key {
            Expr::Nested(inner) => open.push(inner),
            Expr::GroupingSets(sets) | Expr::Cube(sets) | Expr::Rollup(sets) => {
                open.extend(sets.iter().flatten());
            }
            Expr::Value(_) | Expr::Identifier(_) => found.extend(selected(select, key).cloned()),
            other => found.push(other.clone()),
        }
    }
    found
}

fn selected<'a>(select: &'a Select, key: &Expr) -> Option<&'a Expr> {
    let position = key.to_string().parse::<usize>().ok();
    select.projection.iter().zip(1..).find_map(|(item, number)| {
        let SelectItem::ExprWithAlias { expr, alias } = item else { return None };
        let is_named = matches!(key, Expr::Identifier(name) if name.value == alias.value);
        (is_named || position == Some(number)).then_some(expr)
    })
}

impl VisitorMut for Finder<'_> {
    type Break = ();

    /// ORDER BY belongs to the query, and may repeat the keys of its SELECT.
    fn pre_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        self.keys.push(match &*query.body {
            SetExpr::Select(select) if query.order_by.is_some() => group_keys(select),
            _ => Vec::new(),
        });
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _: &mut Query) -> ControlFlow<()> {
        self.keys.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<()> {
        self.keys.push(group_keys(select));
        ControlFlow::Continue(())
    }

    fn post_visit_select(&mut self, _: &mut Select) -> ControlFlow<()> {
        self.keys.pop();
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        self.open.push(Open { role: self.role_of_operands(expr), operands: Vec::new() });
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let Some(own) = self.open.pop() else { return ControlFlow::Continue(()) };
        let cost = match own.role {
            Role::Inner => self.cost(expr, &own.operands),
            Role::Conjunct | Role::Compared => Cost { reads_columns: true, ..Cost::default() },
        };
        if self.role() != Role::Inner && (cost.points > POINTS_MAX || cost.height > HEIGHT_MAX) {
            self.stage(expr);
        } else if let Some(parent) = self.open.last_mut() {
            parent.operands.push(cost);
        }
        ControlFlow::Continue(())
    }
}
