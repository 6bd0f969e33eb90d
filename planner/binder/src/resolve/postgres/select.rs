//! PostgreSQL's rules for the names in GROUP BY and ORDER BY of a resolved SELECT.

use std::ops::ControlFlow;

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, OrderBy, OrderByKind, Select, SelectItem, SetExpr,
    TableFactor,
};

use super::template::number;
use crate::resolve::scope::{KeyOwner, RelationScope, Scope};

/// Adds the columns that depend on a grouped primary key to GROUP BY, if the query uses them.
pub(in crate::resolve) fn group_by_dependents(
    select: &mut Select,
    order_by: Option<&OrderBy>,
    scope: &Scope<'_>,
    version: SemanticsVersion,
) {
    let GroupByExpr::Expressions(keys, _) = &select.group_by else { return };
    let selected = |key: &Expr| (1..).zip(&select.projection).find(|(at, _)| number(at) == *key);
    let keys: Vec<_> =
        keys.iter().map(|key| selected(key).and_then(|it| value_of(it.1)).unwrap_or(key)).collect();
    let mut added = Vec::new();
    for relation in scope.relations.iter().filter(|it| it.qualifier.is_some()) {
        let is_grouped = |name: &str| keys.iter().any(|key| is_column(key, relation, name));
        let mut key = relation
            .columns
            .list
            .iter()
            .filter(|column| {
                column.key.is_some_and(|owner| {
                    owner == KeyOwner::Cluster || version >= SemanticsVersion::V5
                })
            })
            .peekable();
        if key.peek().is_none() || !key.all(|column| is_grouped(&column.name)) {
            continue;
        }
        let is_used = |name: &str| {
            let find = |part: &Expr| {
                if is_column(part, relation, name) {
                    ControlFlow::Break(())
                } else {
                    ControlFlow::Continue(())
                }
            };
            select.projection.iter().any(|item| value_of(item).is_none())
                || visit_expressions(&select.projection, find).is_break()
                || visit_expressions(&select.having, find).is_break()
                || order_by.is_some_and(|order_by| visit_expressions(order_by, find).is_break())
        };
        let dependents = relation.columns.names().filter(|name| !is_grouped(name) && is_used(name));
        added.extend(dependents.filter_map(|name| qualified(relation, name)));
    }
    if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
        keys.extend(added);
    }
}

/// Makes a name inside a key of ORDER BY mean a column of the input, even if a selected column has
/// that name. Such a key is computed in a subquery, where the two do not meet.
pub(in crate::resolve) fn order_by_input(
    select: &mut Select,
    order_by: &mut OrderBy,
    scope: &Scope<'_>,
) {
    let OrderByKind::Expressions(keys) = &mut order_by.kind else { return };
    let Some(names) = select.projection.iter().map(name_of).collect::<Option<Vec<_>>>() else {
        return;
    };
    let hides = |name: &Ident| {
        let is_alias = |item: &SelectItem| matches!(item, SelectItem::ExprWithAlias { alias, .. } if alias.value == name.value);
        select.projection.iter().any(is_alias)
            && scope.relations.iter().any(|it| it.columns.exact(&name.value).is_some())
    };
    let is_hidden = |part: &Expr| match part {
        Expr::Identifier(name) if hides(name) => ControlFlow::Break(()),
        Expr::CompoundIdentifier(names) if names.last().is_some_and(hides) => {
            ControlFlow::Break(())
        }
        _ => ControlFlow::Continue(()),
    };
    let is_output = |key: &Expr| {
        matches!(key, Expr::Value(_))
            || matches!(key, Expr::Identifier(name) if names.iter().any(|it| it.value == name.value))
    };
    for key in keys.iter_mut().filter(|key| !is_output(&key.expr)) {
        if let Some(at) =
            select.projection.iter().position(|item| value_of(item) == Some(&key.expr))
        {
            key.expr = Expr::Identifier(names[at].clone());
        }
    }
    let meets = |key: &Expr| !is_output(key) && visit_expressions(key, is_hidden).is_break();
    if select.distinct.is_some() || !keys.iter().any(|key| meets(&key.expr)) {
        return;
    }
    for (key, number) in keys.iter_mut().filter(|key| !is_output(&key.expr)).zip(1..) {
        let alias = Ident::with_quote('`', format!("sort key {number}"));
        let expr = std::mem::replace(&mut key.expr, Expr::Identifier(alias.clone()));
        select.projection.push(SelectItem::ExprWithAlias { expr, alias });
    }
    let items = names.into_iter().map(|name| SelectItem::UnnamedExpr(Expr::Identifier(name)));
    select_from_itself(select, "SELECT 1 FROM (SELECT 1) AS `sorted rows`", items.collect());
}

/// Lets an item beside UNNEST have the name of a column that is used. DataFusion would put both into one
/// projection, so the item gets its name in an outer query.
pub(in crate::resolve) fn unnest_apart(select: &mut Select) {
    let has = |expr: &Expr, test: &dyn Fn(&Expr) -> bool| {
        visit_expressions(expr, |part| {
            if test(part) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
        .is_break()
    };
    let is_unnest = |part: &Expr| matches!(part, Expr::Function(call) if call.name.to_string().eq_ignore_ascii_case("unnest"));
    let (unnested, plain): (Vec<_>, Vec<_>) =
        select.projection.iter().filter_map(value_of).partition(|expr| has(expr, &is_unnest));
    let is_grouped =
        !matches!(&select.group_by, GroupByExpr::Expressions(keys, _) if keys.is_empty());
    if unnested.is_empty() || is_grouped || matches!(select.distinct, Some(Distinct::On(_))) {
        return;
    }
    let hides = |item: &SelectItem| {
        let SelectItem::ExprWithAlias { expr, alias } = item else { return false };
        let is_named = |part: &Expr| match part {
            Expr::Identifier(name) => name.value == alias.value,
            Expr::CompoundIdentifier(names) => {
                names.last().is_some_and(|name| name.value == alias.value)
            }
            _ => false,
        };
        !is_named(expr) && plain.contains(&expr) && plain.iter().any(|other| has(other, &is_named))
    };
    let names = select.projection.iter().map(name_of).collect::<Option<Vec<_>>>();
    let Some(names) = names.filter(|_| select.projection.iter().any(hides)) else { return };
    let mut items = Vec::new();
    for (number, (item, alias)) in select.projection.iter_mut().zip(names).enumerate() {
        let (Some(expr), inner) =
            (value_of(item).cloned(), Ident::with_quote('`', format!("item {number}")))
        else {
            continue;
        };
        items.push(SelectItem::ExprWithAlias { expr: Expr::Identifier(inner.clone()), alias });
        *item = SelectItem::ExprWithAlias { expr, alias: inner };
    }
    select_from_itself(select, "SELECT 1 FROM (SELECT 1) AS `unnested rows`", items);
}

/// Makes a SELECT the subquery of a template, which selects `items`.
fn select_from_itself(select: &mut Select, template: &str, items: Vec<SelectItem>) {
    let mut outer = snippet::query(template);
    if let SetExpr::Select(outer) = &mut *outer.body
        && let TableFactor::Derived { subquery, .. } = &mut outer.from[0].relation
        && let SetExpr::Select(inner) = &mut *subquery.body
    {
        std::mem::swap(select, inner);
        outer.projection = items;
        std::mem::swap(select, outer);
    }
}

pub(super) fn value_of(item: &SelectItem) -> Option<&Expr> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

fn name_of(item: &SelectItem) -> Option<Ident> {
    let name = match item {
        SelectItem::ExprWithAlias { alias: name, .. }
        | SelectItem::UnnamedExpr(Expr::Identifier(name)) => name,
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(names)) => names.last()?,
        _ => return None,
    };
    Some(Ident::with_quote('`', &name.value))
}

fn is_column(expr: &Expr, relation: &RelationScope, column: &str) -> bool {
    match expr {
        Expr::Identifier(name) => name.value == column,
        Expr::CompoundIdentifier(names) => {
            matches!(&names[..], [first, name] if Some(&first.value) == relation.qualifier.as_ref() && name.value == column)
        }
        _ => false,
    }
}

fn qualified(relation: &RelationScope, column: &str) -> Option<Expr> {
    let names = [relation.qualifier.as_deref()?, column].map(|name| Ident::with_quote('`', name));
    Some(Expr::CompoundIdentifier(names.into()))
}
