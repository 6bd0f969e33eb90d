//! Tells the rows of a relation from the NULLs with which an outer join pads it.
//!
//! The whole row of the padding is NULL, but a matched row of NULLs is not. If a query can see the
//! difference, the relation gets a further column, its *marker*:
//!
//! ```text
//! SELECT count(b.*) FROM a LEFT JOIN b ON …
//!   =>  SELECT count(CASE WHEN b.marker IS NOT NULL THEN TRUE END)
//!       FROM a LEFT JOIN (SELECT *, TRUE AS marker FROM b) AS b ON …
//! ```

use std::ops::{ControlFlow, Range};

use rainstorm_functions::Registry;
use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{
    BinaryOperator, CaseWhen, ExceptSelectItem, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArguments, GroupByExpr, Ident, Join, JoinOperator, OrderBy, Query, Select, SelectItem,
    SetExpr, TableAlias, TableFactor, TableVersion, TableWithJoins, Value, Visit,
};

use super::functions::binary;
use crate::inspect::free_name;
use crate::resolve::scope::{KeyOwner, RelationScope, Scope};

/// Notes which relations a join pads. Those of its left side are at `left` in the scope, and those of
/// its right side follow.
pub(in crate::resolve) fn note_padding(join: &Join, left: Range<usize>, scope: &mut Scope<'_>) {
    let (pads_left, pads_right) = match join.join_operator {
        JoinOperator::Left(_) | JoinOperator::LeftOuter(_) => (false, true),
        JoinOperator::Right(_) | JoinOperator::RightOuter(_) => (true, false),
        JoinOperator::FullOuter(_) => (true, true),
        // The parser marks ASOF LEFT JOIN in this way.
        JoinOperator::AsOf { .. } => (false, join.global),
        _ => (false, false),
    };
    let is_versioned = matches!(join.join_operator, JoinOperator::AsOf { .. })
        || matches!(
            join.relation,
            TableFactor::Table { version: Some(TableVersion::ForSystemTimeAsOf(_)), .. }
        );
    for relation in &mut scope.relations[left.end..] {
        relation.is_padded |= pads_right;
        relation.is_versioned |= is_versioned;
    }
    for relation in &mut scope.relations[left] {
        relation.is_padded |= pads_left;
    }
}

impl RelationScope {
    /// Returns the name of the marker, if an outer join may pad the relation.
    pub(in crate::resolve) fn marker(&self) -> Option<String> {
        let qualifier = self.qualifier.as_ref().filter(|_| self.is_padded)?;
        let is_taken = |name: &str| self.columns.find(name).one().is_some();
        Some(free_name(format!("{qualifier} is matched"), is_taken))
    }

    /// Returns the test that a row is not padding, if an outer join may pad the relation. Resolving
    /// the names in the test requests the marker.
    pub(in crate::resolve) fn is_matched(&self) -> Option<Expr> {
        let (qualifier, marker) = (self.qualifier.as_ref()?, self.marker()?);
        let has_value = |name: &str| Expr::IsNotNull(Box::new(column(qualifier, name)));
        if let Some(key) =
            self.columns.list.iter().find(|column| column.key == Some(KeyOwner::Cluster))
        {
            return Some(has_value(&key.name));
        }
        // Such a join needs the table itself. It finds a row by a key or a time, which is not NULL.
        if self.is_versioned && !self.columns.open {
            let tests = self.columns.names().map(has_value);
            return tests.reduce(|left, right| binary(left, BinaryOperator::Or, right));
        }
        Some(has_value(&marker))
    }
}

/// Returns an expression that is NULL unless a row is matched.
pub(in crate::resolve) fn if_matched(is_matched: Expr, value: Expr) -> Expr {
    let mut case = snippet::parse_expression("CASE WHEN TRUE THEN 1 END");
    if let Expr::Case { conditions, .. } = &mut case {
        conditions[0] = CaseWhen { condition: is_matched, result: value };
    }
    case
}

/// Makes `COUNT(relation.*)` skip the padding. DataFusion would count all rows.
pub(in crate::resolve) fn count_matched(call: &mut Function, scope: &Scope<'_>) {
    if let FunctionArguments::List(list) = &mut call.args
        && let [FunctionArg::Unnamed(argument)] = &mut list.args[..]
        && call.name.to_string().eq_ignore_ascii_case("count")
        && let Some(is_matched) = starred(argument, scope).and_then(RelationScope::is_matched)
    {
        *argument =
            FunctionArgExpr::Expr(if_matched(is_matched, Expr::value(Value::Boolean(true))));
    }
}

/// Returns the relation of an argument `relation.*`.
pub(in crate::resolve) fn starred<'s>(
    argument: &FunctionArgExpr,
    scope: &'s Scope<'_>,
) -> Option<&'s RelationScope> {
    let FunctionArgExpr::QualifiedWildcard(name) = argument else { return None };
    let name = name.0.last()?.as_ident()?;
    scope.chain().find_map(|scope| scope.relation(&name.value))
}

fn column(qualifier: &str, name: &str) -> Expr {
    Expr::CompoundIdentifier([qualifier, name].map(|name| Ident::with_quote('`', name)).into())
}

/// Adds the requested markers to the FROM clause of a resolved SELECT.
pub(in crate::resolve) fn add_markers(
    select: &mut Select,
    order_by: Option<&OrderBy>,
    scope: &Scope<'_>,
    functions: &Registry,
) {
    let mut factors = Vec::new();
    select.from.iter_mut().for_each(|tables| collect_factors(tables, &mut factors));
    let mut markers = Vec::new();
    for (factor, relation) in factors.into_iter().zip(&scope.relations) {
        if relation.needs_marker.get()
            && let Some((qualifier, marker)) = relation.qualifier.as_ref().zip(relation.marker())
        {
            add_marker(factor, qualifier, &marker);
            markers.push((qualifier, marker));
        }
    }
    for (qualifier, marker) in markers {
        select.projection.iter_mut().for_each(|item| hide(item, qualifier, &marker));
        group_by_marker(select, order_by, column(qualifier, &marker), functions);
    }
}

/// Makes the inside of `(joins) AS name` a subquery, if one of its relations needs a marker.
pub(in crate::resolve) fn add_nested_markers(
    tables: &mut TableWithJoins,
    inner: &Scope<'_>,
    functions: &Registry,
) {
    if inner.relations.iter().any(|relation| relation.needs_marker.get()) {
        let subquery =
            select_all(tables.clone(), |select| add_markers(select, None, inner, functions));
        let relation = TableFactor::Derived { lateral: false, subquery, alias: None, sample: None };
        *tables = TableWithJoins { relation, joins: Vec::new() };
    }
}

/// Collects the relations of a FROM item, in the order that they have in their scope.
fn collect_factors<'t>(tables: &'t mut TableWithJoins, factors: &mut Vec<&'t mut TableFactor>) {
    let joined = tables.joins.iter_mut().map(|join| &mut join.relation);
    for factor in std::iter::once(&mut tables.relation).chain(joined) {
        if !matches!(factor, TableFactor::NestedJoin { alias: None, .. }) {
            factors.push(factor);
        } else if let TableFactor::NestedJoin { table_with_joins, .. } = factor {
            collect_factors(table_with_joins, factors);
        }
    }
}

fn select_all(from: TableWithJoins, change: impl FnOnce(&mut Select)) -> Box<Query> {
    let mut query = snippet::query("SELECT *");
    if let SetExpr::Select(select) = &mut *query.body {
        select.from = vec![from];
        change(select);
    }
    query
}

fn add_marker(factor: &mut TableFactor, qualifier: &str, marker: &str) {
    let mut relation = factor.clone();
    let lateral = match &mut relation {
        TableFactor::Derived { lateral, .. } => std::mem::take(lateral),
        TableFactor::UNNEST { array_exprs, .. } => {
            let is_name = |part: &Expr| match part {
                Expr::Identifier(_) | Expr::CompoundIdentifier(_) => ControlFlow::Break(()),
                _ => ControlFlow::Continue(()),
            };
            visit_expressions(array_exprs, is_name).is_break()
        }
        _ => false,
    };
    let subquery = select_all(TableWithJoins { relation, joins: Vec::new() }, |select| {
        let expr = Expr::value(Value::Boolean(true));
        let alias = Ident::with_quote('`', marker);
        select.projection.push(SelectItem::ExprWithAlias { expr, alias });
    });
    let name = Ident::with_quote('`', qualifier);
    let alias = Some(TableAlias { explicit: true, name, columns: Vec::new(), at: None });
    *factor = TableFactor::Derived { lateral, subquery, alias, sample: None };
}

/// Excludes a marker from a wildcard that binding expands.
fn hide(item: &mut SelectItem, qualifier: &str, marker: &str) {
    use sqlparser::ast::SelectItemQualifiedWildcardKind::ObjectName;
    let options = match item {
        SelectItem::Wildcard(options) => options,
        SelectItem::QualifiedWildcard(ObjectName(name), options)
            if name.0[0].as_ident().is_some_and(|name| name.value == qualifier) =>
        {
            options
        }
        _ => return,
    };
    let marker = Ident::with_quote('`', marker);
    if let Some(except) = &mut options.opt_except {
        except.additional_elements.push(marker);
    } else {
        options.opt_except =
            Some(ExceptSelectItem { first_element: marker, additional_elements: Vec::new() });
    }
}

/// Adds a marker to GROUP BY if the groups use it, as when a row is selected whose columns are keys.
fn group_by_marker(
    select: &mut Select,
    order_by: Option<&OrderBy>,
    marker: Expr,
    functions: &Registry,
) {
    let uses = ungrouped_uses(&select.projection, &marker, functions)
        + ungrouped_uses(&select.having, &marker, functions)
        + order_by.map_or(0, |order_by| ungrouped_uses(order_by, &marker, functions));
    if let GroupByExpr::Expressions(keys, _) = &mut select.group_by
        && !keys.is_empty()
        && uses > 0
        && ungrouped_uses(keys, &marker, functions) == 0
    {
        keys.push(marker);
    }
}

/// Counts the occurrences of a column outside of aggregate functions.
fn ungrouped_uses(node: &impl Visit, column: &Expr, functions: &Registry) -> isize {
    let mut count = 0;
    let _ = visit_expressions(node, |part| {
        count += isize::from(part == column);
        if let Expr::Function(call) = part
            && call.over.is_none()
            && functions.aggregate(&call.name.to_string()).is_some()
        {
            count -= ungrouped_uses(call, column, functions);
        }
        ControlFlow::<()>::Continue(())
    });
    count
}
