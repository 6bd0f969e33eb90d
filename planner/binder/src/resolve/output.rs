//! Names the columns of a SELECT list and expands its wildcards.

use std::collections::BTreeSet;

use arrow::datatypes::{DataType, FieldRef};
use rainstorm_parser::passwords::Passwords;
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{
    Expr, Ident, LimitClause, ObjectNamePart, OrderBy, OrderByKind, Query, SelectItem,
    SelectItemQualifiedWildcardKind, Spanned, Value, WildcardAdditionalOptions,
};

use super::expression::plain_arguments;
use super::names::find_field;
use super::scope::{Columns, Match, Scope};
use super::star;

/// Makes column names unique, as Flink does: the second `k` becomes `k0`. Item `i` begins at column
/// `starts[i]`. Columns from wildcards always keep their names.
pub(super) fn name_apart(items: &mut [SelectItem], starts: &[usize], columns: &mut Columns) {
    let mut taken: BTreeSet<String> = columns.names().map(str::to_owned).collect();
    if taken.len() == columns.list.len() {
        return;
    }
    // Take the last item that begins here, because earlier ones may have no columns.
    let item_at = |index: usize| starts.iter().rposition(|start| *start == index);
    let is_wildcard = |items: &[SelectItem], index: usize| match item_at(index) {
        Some(item) => {
            !matches!(items[item], SelectItem::UnnamedExpr(_) | SelectItem::ExprWithAlias { .. })
        }
        None => true,
    };
    let of_wildcards = columns.list.iter().enumerate();
    let mut seen: BTreeSet<String> = of_wildcards
        .filter(|(index, _)| is_wildcard(items, *index))
        .map(|(_, column)| column.name.clone())
        .collect();
    for (index, column) in columns.list.iter_mut().enumerate() {
        if seen.insert(column.name.clone()) {
            continue;
        }
        let item = item_at(index);
        let (expr, quote) = match item.map(|item| &items[item]) {
            Some(SelectItem::UnnamedExpr(expr)) => (expr.clone(), Some('`')),
            Some(SelectItem::ExprWithAlias { expr, alias }) => (expr.clone(), alias.quote_style),
            _ => continue,
        };
        let mut names = (0_u64..).map(|number| format!("{}{number}", column.name));
        let Some(name) = names.find(|name| !taken.contains(name)) else { continue };
        let alias = Ident { quote_style: quote, ..Ident::new(name.clone()) };
        items[item.unwrap_or_default()] = SelectItem::ExprWithAlias { expr, alias };
        taken.insert(name.clone());
        seen.insert(name.clone());
        column.repeated_name = Some(std::mem::replace(&mut column.name, name));
    }
}

/// Formats an expression as the user wrote it.
pub(super) fn written(expr: &Expr) -> String {
    let mut expr = expr.clone();
    change_expressions(&mut expr, |part| {
        if let Some(map) = map_written(part) {
            *part = Expr::Identifier(Ident::new(map));
        }
    });
    let text = expr.to_string();
    // The hint of a table in a subquery is formatted as `WITH (…)`, and may have a password.
    if text.contains(" WITH (") { Passwords::find(&text).masked() } else { text }
}

/// Formats `MAP[key, value, …]`, which is parsed as a call with arrays of keys and of values.
fn map_written(expr: &Expr) -> Option<String> {
    let call_of = |expr: &Expr, wanted: &str| match expr {
        Expr::Function(call) if call.name.to_string() == wanted => plain_arguments(&call.args),
        _ => None,
    };
    let sides = call_of(expr, "map")?;
    let [keys, values] = sides.as_slice() else { return None };
    let (keys, values) = (call_of(keys, "make_array")?, call_of(values, "make_array")?);
    let entries = keys.iter().zip(&values).map(|(key, value)| format!("{key}, {value}"));
    Some(format!("MAP[{}]", entries.collect::<Vec<_>>().join(", ")))
}

/// Replaces ORDER BY expressions that SELECT DISTINCT also selects with their aliases. After
/// DISTINCT only the selected columns exist.
pub(super) fn order_by_selected(items: &[SelectItem], order_by: &mut OrderBy) {
    let OrderByKind::Expressions(by) = &mut order_by.kind else { return };
    for by in by {
        if matches!(by.expr, Expr::Identifier(_) | Expr::CompoundIdentifier(_) | Expr::Value(_)) {
            continue;
        }
        let wanted = by.expr.to_string();
        let name = items.iter().find_map(|item| match item {
            SelectItem::ExprWithAlias { expr, alias } if expr.to_string() == wanted => Some(alias),
            _ => None,
        });
        if let Some(name) = name {
            let name = Ident::with_quote('`', name.value.clone());
            by.expr = Expr::Identifier(Ident { span: by.expr.span(), ..name });
        }
    }
}

/// Returns the name of the nested field that an expression selects.
pub(super) fn field_name(expr: &Expr, scope: &Scope<'_>) -> Option<String> {
    let Expr::CompoundIdentifier(names) = expr else { return None };
    let [first, rest @ ..] = names.as_slice() else { return None };
    let of_relation = scope.chain().any(|scope| scope.relation(&first.value).is_some());
    let is_field = rest.len() > usize::from(of_relation);
    rest.last().filter(|_| is_field).map(|name| name.value.clone())
}

/// Expands `column.*` to the column's fields, and a wildcard over several relations to qualified
/// columns, whose names may repeat. Other items are unchanged.
pub(super) fn written_out(item: SelectItem, scope: &Scope<'_>) -> Vec<SelectItem> {
    let items = match &item {
        SelectItem::Wildcard(options) => star::written_out(options.wildcard_token.0.span, scope),
        SelectItem::QualifiedWildcard(
            SelectItemQualifiedWildcardKind::ObjectName(name),
            options,
        ) => {
            let path: Vec<Ident> =
                name.0.iter().filter_map(ObjectNamePart::as_ident).cloned().collect();
            match path.as_slice() {
                [ident] if let Some(relation) = scope.relation(&ident.value) => {
                    (scope.relations.len() > 1 || relation.columns.has_hidden())
                        .then(|| star::of_one(relation, name.span()))
                        .flatten()
                }
                _ => (fields_of(&path, scope).or_else(|| of_outer(&path, scope)))
                    .or_else(|| for_binding(path, options, scope)),
            }
        }
        _ => None,
    };
    items.unwrap_or_else(|| vec![item])
}

/// Expands `relation.*` for a relation of an enclosing query, which DataFusion does not look for.
fn of_outer(path: &[Ident], scope: &Scope<'_>) -> Option<Vec<SelectItem>> {
    let [name] = path else { return None };
    star::of_one(scope.chain().find_map(|scope| scope.relation(&name.value))?, name.span)
}

/// Rewrites FETCH FIRST n ROWS ONLY to LIMIT n.
pub(super) fn fetch_as_limit(query: &mut Query) {
    let Some(fetch) = query.fetch.take() else { return };
    let one = || Expr::value(Value::Number("1".to_owned(), false));
    let rows = Some(fetch.quantity.unwrap_or_else(one));
    match &mut query.limit_clause {
        Some(LimitClause::LimitOffset { limit, .. }) => *limit = rows,
        // A query with both LIMIT and FETCH is rejected elsewhere.
        Some(LimitClause::OffsetCommaLimit { .. }) => {}
        None => {
            let clause =
                LimitClause::LimitOffset { limit: rows, offset: None, limit_by: Vec::new() };
            query.limit_clause = Some(clause);
        }
    }
}

/// Returns the fields of `[relation.]column[.field…]`, if it is known to be a ROW.
fn fields_of(path: &[Ident], scope: &Scope<'_>) -> Option<Vec<SelectItem>> {
    let (column, inner) = match path {
        [first, column, inner @ ..] if let Some(relation) = scope.relation(&first.value) => {
            (relation.columns.find(&column.value).one()?, inner)
        }
        [column, inner @ ..] => (scope.find(&column.value).one()?, inner),
        [] => return None,
    };
    let data_type = inner.iter().try_fold(column.data_type.clone()?, |row, name| match row {
        DataType::Struct(fields) => Some(find_field(&fields, &name.value)?.1),
        _ => None,
    });
    let DataType::Struct(fields) = data_type? else { return None };
    let span = path.last()?.span;
    let field = |field: &FieldRef| {
        let field = Ident { value: field.name().clone(), quote_style: Some('`'), span };
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier([path, &[field]].concat()))
    };
    Some(fields.iter().map(field).collect())
}

/// Turns `path.*` into `expression.*`, which binding expands, if the path may name a column.
fn for_binding(
    path: Vec<Ident>,
    options: &WildcardAdditionalOptions,
    scope: &Scope<'_>,
) -> Option<Vec<SelectItem>> {
    let row = match path.as_slice() {
        [name] => {
            let is_relation = scope.chain().any(|scope| scope.relation(&name.value).is_some());
            let may_be_column = scope.is_open() || !matches!(scope.find(&name.value), Match::None);
            (may_be_column && !is_relation).then(|| Expr::Identifier(name.clone()))?
        }
        _ => Expr::CompoundIdentifier(path),
    };
    let kind = SelectItemQualifiedWildcardKind::Expr(row);
    Some(vec![SelectItem::QualifiedWildcard(kind, options.clone())])
}
