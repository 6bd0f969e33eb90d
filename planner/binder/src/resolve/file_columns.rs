//! The metadata of a path's files, such as `file.name`. A path has these columns only in a SELECT that
//! names one, and `*` leaves them out.

use std::ops::ControlFlow;

use rainstorm_catalog::TableDefinition;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{Expr, Ident, JoinConstraint, OrderBy, Select, TableFactor};

use super::relation::constraint;
use super::scope::{Columns, Scope};
use crate::infer::{FILE_PREFIX, FileColumns, default_alias};

const FILE: &str = "file";

/// Decides whether the paths in the FROM clause of a SELECT have the columns.
pub(super) fn wanted_by(select: &mut Select, order_by: Option<&OrderBy>) -> FileColumns {
    let mut joins = select.from.iter_mut().flat_map(|from| &mut from.joins);
    if joins
        .any(|join| matches!(constraint(&mut join.join_operator), Some(JoinConstraint::Natural)))
    {
        return FileColumns::Omitted;
    }
    if !rainstorm_parser::hint::inputs(select).any(|input| may_have_path(input)) {
        return FileColumns::Omitted;
    }
    let has_namesake = rainstorm_parser::hint::inputs(select).any(|input| is_named_file(input));
    let is_mention = |expr: &Expr| {
        let is_dotted = |name: &Ident| name.value.to_lowercase().starts_with(FILE_PREFIX);
        let is_mention = match expr {
            Expr::Identifier(name) => is_dotted(name),
            Expr::CompoundIdentifier(names) => match &names[..] {
                [first, _] if is_file(first) => !has_namesake,
                [_, middle, _] => is_file(middle),
                names => names.last().is_some_and(is_dotted),
            },
            _ => false,
        };
        if is_mention { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    };
    let is_in_order = order_by.is_some_and(|order| visit_expressions(order, is_mention).is_break());
    if is_in_order || visit_expressions(select, is_mention).is_break() {
        FileColumns::Offered
    } else {
        FileColumns::Omitted
    }
}

fn is_file(name: &Ident) -> bool {
    name.value.eq_ignore_ascii_case(FILE)
}

fn may_have_path(input: &TableFactor) -> bool {
    match input {
        TableFactor::Table { name, args: None, .. } => name
            .0
            .iter()
            .filter_map(|part| part.as_ident())
            .any(|name| name.quote_style == Some('\'')),
        TableFactor::Derived { .. } | TableFactor::UNNEST { .. } => false,
        _ => true,
    }
}

fn is_named_file(input: &TableFactor) -> bool {
    match input {
        TableFactor::Table { alias: Some(alias), .. }
        | TableFactor::Derived { alias: Some(alias), .. } => is_file(&alias.name),
        TableFactor::Table { name, .. } => (name.0.last().and_then(|part| part.as_ident()))
            .is_some_and(|name| default_alias(&name.value).eq_ignore_ascii_case(FILE)),
        _ => false,
    }
}

/// Returns the columns of a path's table.
pub(super) fn of_path(table: &TableDefinition) -> Columns {
    let mut columns = Columns::of_schema(&table.schema());
    for (column, declared) in columns.list.iter_mut().zip(&table.columns) {
        column.is_hidden = declared.is_virtual() && declared.name.starts_with(FILE_PREFIX);
        if declared.sql_type.is_logical() {
            column.kind = declared.sql_type.clone();
        }
    }
    columns
}

/// Rewrites `[relation.]file.name` to the column that it means, if the scope has it.
pub(super) fn join_name(expr: &mut Expr, scope: &Scope<'_>) -> bool {
    let Expr::CompoundIdentifier(names) = expr else { return false };
    let (relation, file, key) = match &names[..] {
        [file, key] if scope.relation(&file.value).is_none() => (None, file, key),
        [relation, file, key] => (Some(relation.clone()), file, key),
        _ => return false,
    };
    if !is_file(file) {
        return false;
    }
    let name = format!("{FILE_PREFIX}{}", key.value.to_lowercase());
    let is_offered =
        |columns: &Columns| columns.exact(&name).is_some_and(|column| column.is_hidden);
    if !scope.relations.iter().any(|relation| is_offered(&relation.columns)) {
        return false;
    }
    let column = Ident::with_quote_and_span('`', file.span.union(&key.span), name);
    *expr = match relation {
        Some(relation) => Expr::CompoundIdentifier(vec![relation, column]),
        None => Expr::Identifier(column),
    };
    true
}
