//! Sorts, groups and deduplicates `jsonb` by its keys: in ORDER BY, GROUP BY, DISTINCT, windows and
//! set operations.
//!
//! DISTINCT and set operations become GROUP BY, which `normalize::jsonb_groups` completes.

use rainstorm_core::semantics::SemanticsVersion;
use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{
    Distinct, Expr, GroupByExpr, Ident, NamedWindowDefinition, NamedWindowExpr, OrderBy,
    OrderByKind, Query, Select, SelectItem, SetExpr, SetOperator, SetQuantifier, TableFactor,
    Value,
};

use super::{key_template, to_key};
use crate::resolve::Resolver;
use crate::resolve::postgres::query::nulls_last;
use crate::resolve::postgres::rows::{fields_of, is_constructor};
use crate::resolve::postgres::select::value_of;
use crate::resolve::postgres::template::literal;
use crate::resolve::scope::{Columns, OutputColumn, Scope};

impl Resolver<'_> {
    /// Translates the keys of ORDER BY or DISTINCT ON, in which a bare name is a selected column
    /// first. Returns for each the template of what it is sorted by, unless that is its value.
    fn translate_keys<'e>(
        &mut self,
        keys: impl Iterator<Item = &'e mut Expr>,
        selected: &Columns,
        scope: &Scope<'_>,
    ) -> Vec<Option<String>> {
        let template = |key: &mut Expr| {
            if self.has_exact_types() && is_constructor(key) {
                self.sort_key(key, scope);
                return None;
            }
            self.check_row_key(key, scope);
            let column = selected_column(key, selected).map(|(_, column)| column.kind.clone());
            let kind = self.translate(key, scope);
            let kind = column.unwrap_or(kind);
            self.enum_position(&kind)
                .or_else(|| key_template(&kind).filter(|_| self.has_key(&kind)))
        };
        keys.map(template).collect()
    }

    /// Translates and resolves ORDER BY. Returns the templates of its keys, which
    /// [`order_by_keys`](Self::order_by_keys) takes after all other rewrites.
    pub(in crate::resolve) fn sort_keys(
        &mut self,
        order_by: &mut OrderBy,
        selected: &Columns,
        scope: &Scope<'_>,
    ) -> Vec<Option<String>> {
        let templates = self.translate_keys(keys_of(order_by), selected, scope);
        self.names(order_by, scope);
        templates
    }

    /// Replaces the `jsonb` values and the enums in ORDER BY with their keys. `select` is the query's body, if it
    /// is a SELECT.
    pub(in crate::resolve) fn order_by_keys(
        &self,
        order_by: &mut OrderBy,
        templates: &[Option<String>],
        selected: &Columns,
        select: Option<&Select>,
    ) {
        // DISTINCT ON sorts the input, which lacks the selected names.
        let sorts_input = select.filter(|select| matches!(select.distinct, Some(Distinct::On(_))));
        let items = sorts_input.map_or(&[][..], |select| &select.projection[..]);
        replace_with_keys(self, keys_of(order_by), templates, selected, items);
    }

    /// Translates and resolves DISTINCT ON.
    pub(in crate::resolve) fn distinct_on(&mut self, select: &mut Select, scope: &Scope<'_>) {
        let Some(Distinct::On(keys)) = &mut select.distinct else { return };
        let templates = self.translate_keys(keys.iter_mut(), &scope.aliases, scope);
        self.names(keys, scope);
        replace_with_keys(self, keys.iter_mut(), &templates, &scope.aliases, &select.projection);
    }

    /// Translates and resolves GROUP BY, and adds the key of each `jsonb` value.
    pub(in crate::resolve) fn group_by(&mut self, select: &mut Select, scope: &Scope<'_>) {
        let GroupByExpr::Expressions(groups, _) = &mut select.group_by else { return };
        if self.has_exact_types() {
            // Grouping by a row is grouping by its fields.
            let fields = |group: Expr| match fields_of(&group) {
                fields
                    if is_constructor(&group)
                        && fields.iter().all(|field| literal(field).is_none()) =>
                {
                    fields.into_iter().cloned().collect()
                }
                _ => vec![group],
            };
            *groups = std::mem::take(groups).into_iter().flat_map(fields).collect();
        }
        let kinds: Vec<_> = groups.iter_mut().map(|group| self.translate(group, scope)).collect();
        self.names(groups, scope);
        let is_set =
            |group: &Expr| matches!(group, Expr::GroupingSets(_) | Expr::Rollup(_) | Expr::Cube(_));
        if groups.iter().any(is_set) {
            return;
        }
        let key_of = |(group, kind)| {
            let position = literal(group).and_then(|_| selected_column(group, &scope.aliases));
            let kind = position.map_or(kind, |(_, column)| &column.kind);
            if !self.has_key(kind) {
                return None;
            }
            let mut key = match position {
                Some((index, column)) => selected_value(index, column, &select.projection),
                None => group.clone(),
            };
            to_key(&mut key, kind);
            Some(key)
        };
        let keys: Vec<_> = groups.iter().zip(&kinds).filter_map(key_of).collect();
        groups.extend(keys);
    }

    /// Translates and resolves the WINDOW clause.
    pub(in crate::resolve) fn named_windows(&mut self, select: &mut Select, scope: &Scope<'_>) {
        for NamedWindowDefinition(_, window) in &mut select.named_window {
            let NamedWindowExpr::WindowSpec(window) = window else { continue };
            let order = window.order_by.iter_mut().map(|key| &mut key.expr);
            for key in window.partition_by.iter_mut().chain(order) {
                if self.has_exact_types() && is_constructor(key) {
                    self.sort_key(key, scope);
                    continue;
                }
                let kind = self.translate(key, scope);
                if self.has_key(&kind) {
                    to_key(key, &kind);
                }
                self.order_by_labels(&kind, [key]);
            }
            if self.is_postgres() && self.version() >= SemanticsVersion::V5 {
                window.order_by.iter_mut().for_each(nulls_last);
            }
            self.translate_all(&mut window.window_frame, scope);
        }
        self.names(&mut select.named_window, scope);
    }

    /// Turns a resolved SELECT DISTINCT with a `jsonb` column into a GROUP BY over its rows.
    pub(in crate::resolve) fn distinct_by_value(
        &self,
        select: &mut Select,
        order_by: Option<&mut OrderBy>,
        columns: &Columns,
    ) {
        if select.distinct != Some(Distinct::Distinct) || !self.has_jsonb(columns) {
            return;
        }
        if let Some(order_by) = order_by {
            // Only the selected columns exist outside.
            change_expressions(order_by, |part| {
                let Expr::CompoundIdentifier(names) = &*part else { return };
                let alias = select.projection.iter().find_map(|item| match item {
                    SelectItem::ExprWithAlias { expr, alias } if expr == part => Some(alias),
                    _ => None,
                });
                if let Some(name) = alias.or(names.last()) {
                    *part = Expr::Identifier(name.clone());
                }
            });
        }
        let rows = SetExpr::Select(Box::new(Select { distinct: None, ..select.clone() }));
        if let SetExpr::Select(grouped) = self.grouped(rows, columns, "") {
            *select = *grouped;
        }
    }

    /// Turns a resolved UNION, INTERSECT or EXCEPT with a `jsonb` column into a GROUP BY over the rows
    /// of both sides.
    pub(in crate::resolve) fn combine_by_value(&self, body: &mut SetExpr, columns: &Columns) {
        let SetExpr::SetOperation { op, set_quantifier, left, right } = body else { return };
        let is_distinct = matches!(set_quantifier, SetQuantifier::None | SetQuantifier::Distinct);
        if !is_distinct || !self.has_jsonb(columns) {
            return;
        }
        let having = match op {
            SetOperator::Union => "",
            SetOperator::Intersect => "HAVING min(`side of the row`) < max(`side of the row`)",
            SetOperator::Except | SetOperator::Minus => "HAVING max(`side of the row`) = 0",
        };
        for (number, side) in [left, right].into_iter().enumerate().filter(|_| !having.is_empty()) {
            let sql = format!("SELECT *, {number} AS `side of the row` FROM (SELECT 1) AS `side`");
            **side = over(&sql, (**side).clone());
        }
        (*op, *set_quantifier) = (SetOperator::Union, SetQuantifier::All);
        *body = self.grouped(body.clone(), columns, having);
    }

    fn has_jsonb(&self, columns: &Columns) -> bool {
        !columns.open && columns.list.iter().any(|column| self.has_key(&column.kind))
    }

    /// Groups rows by all their columns.
    fn grouped(&self, rows: SetExpr, columns: &Columns, having: &str) -> SetExpr {
        let sql = format!("SELECT 1 FROM (SELECT 1) AS `distinct rows` {having}");
        let mut grouped = over(&sql, rows);
        if let SetExpr::Select(select) = &mut grouped {
            let names = || columns.list.iter().map(name_of);
            let jsonb = columns.list.iter().filter(|column| self.has_key(&column.kind));
            let keys = jsonb.map(|column| {
                let mut key = name_of(column);
                to_key(&mut key, &column.kind);
                key
            });
            select.projection = names().map(SelectItem::UnnamedExpr).collect();
            select.group_by = GroupByExpr::Expressions(names().chain(keys).collect(), Vec::new());
        }
        grouped
    }
}

/// Returns the SELECT in `sql`, with `rows` as its derived table.
fn over(sql: &str, rows: SetExpr) -> SetExpr {
    let mut outer = snippet::query(sql);
    if let Some(inner) = derived_table(&mut outer) {
        *inner.body = rows;
    }
    *outer.body
}

pub(super) fn derived_table(query: &mut Query) -> Option<&mut Query> {
    let SetExpr::Select(select) = &mut *query.body else { return None };
    match &mut select.from.first_mut()?.relation {
        TableFactor::Derived { subquery, .. } => Some(subquery),
        _ => None,
    }
}

fn keys_of(order_by: &mut OrderBy) -> impl Iterator<Item = &mut Expr> {
    let keys = match &mut order_by.kind {
        OrderByKind::Expressions(keys) => &mut keys[..],
        OrderByKind::All(_) => &mut [],
    };
    keys.iter_mut().map(|key| &mut key.expr)
}

/// Returns the selected column that a key names or numbers, and its index.
fn selected_column<'c>(key: &Expr, selected: &'c Columns) -> Option<(usize, &'c OutputColumn)> {
    let index = match key {
        Expr::Identifier(name) => {
            let name = &selected.find(&name.value).one()?.name;
            selected.list.iter().position(|column| column.name == *name)?
        }
        Expr::Value(value) if !selected.open => match &value.value {
            Value::Number(digits, _) => digits.parse::<usize>().ok()?.checked_sub(1)?,
            _ => return None,
        },
        _ => return None,
    };
    Some((index, selected.list.get(index)?))
}

/// Replaces the `jsonb` values with their keys. A selected column becomes its expression in `items`.
fn replace_with_keys<'e>(
    resolver: &Resolver<'_>,
    values: impl Iterator<Item = &'e mut Expr>,
    templates: &[Option<String>],
    selected: &Columns,
    items: &[SelectItem],
) {
    for (value, template) in values.zip(templates) {
        let Some(template) = template else { continue };
        if let Some((index, column)) = selected_column(value, selected) {
            *value = selected_value(index, column, items);
        }
        *value = resolver.filled(template, std::slice::from_ref(value));
    }
}

/// Returns the expression of a selected column, or its name if `items` do not show it.
fn selected_value(index: usize, column: &OutputColumn, items: &[SelectItem]) -> Expr {
    let named = items.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value == column.name => Some(expr),
        _ => None,
    });
    let value = named.or_else(|| items.iter().map_while(value_of).nth(index));
    value.cloned().unwrap_or_else(|| name_of(column))
}

fn name_of(column: &OutputColumn) -> Expr {
    Expr::Identifier(Ident::with_quote('`', &column.name))
}
