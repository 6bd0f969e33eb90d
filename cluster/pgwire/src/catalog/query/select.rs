//! Binds queries: SELECT, VALUES and UNION, with ORDER BY and LIMIT.

use std::collections::BTreeSet;

use rainstorm_planner::error::SqlErrorCode;
use rainstorm_sql_service::service::error::Result;
use sqlparser::ast::{
    Distinct, Expr as Ast, GroupByExpr, LimitClause, OrderByExpr, OrderByKind, Query, Select,
    SelectItem, SelectItemQualifiedWildcardKind, SetExpr, SetOperator, SetQuantifier, Value,
};

use super::super::datum::{BOOL, Datum, INT8, Row};
use super::super::error::{bad_data, invalid, unsupported};
use super::super::tables::TABLE_OID;
use super::expression::{self, bind_all, bind_as, name_of};
use super::from::Sources;
use super::scope::{
    Column, Env, Expr, Extra, Relation, Scope, common, compare, folded, no_column, parts, values,
};
use super::{extra, with};

const UNNAMED: &str = "?column?";

/// Binds a query. Its rows are computed from the environment of the query around it.
pub(super) fn bind(query: &Query, outer: &Scope<'_>) -> Result<Relation> {
    match &query.with {
        Some(tables) => with::bind(tables, query, outer),
        None => bind_body(query, outer),
    }
}

/// Binds what follows a query's WITH.
pub(super) fn bind_body(query: &Query, outer: &Scope<'_>) -> Result<Relation> {
    let keys = match query.order_by.as_ref().map(|order| &order.kind) {
        Some(OrderByKind::Expressions(keys)) => &keys[..],
        Some(OrderByKind::All(_)) => return Err(unsupported("ORDER BY ALL")),
        None => &[],
    };
    let [limit, offset] = bounds(query, outer)?;
    let (Relation { columns, rows }, places) = match &*query.body {
        SetExpr::Select(body) => select(body, keys, outer)?,
        body => {
            let relation = set(body, outer)?;
            let place = |key: &OrderByExpr| {
                output(&key.expr, &relation.columns)?
                    .ok_or_else(|| no_column(&key.expr.to_string()))
            };
            let places = keys.iter().map(place).collect::<Result<_>>()?;
            (relation, places)
        }
    };
    let (width, options) = (columns.len(), keys.iter().map(|key| key.options).collect::<Vec<_>>());
    Ok(Relation::new(columns, move |env| {
        let key = |row: &Row| places.iter().map(|place| row[*place].clone()).collect::<Vec<_>>();
        let rows = rows(env)?;
        env.context.hold(rows.len() * (1 + places.len()) * size_of::<Datum>())?;
        let mut rows: Vec<_> = rows.into_iter().map(|row| (key(&row), row)).collect();
        rows.sort_by(|left, right| compare(&left.0, &right.0, &options));
        let (offset, limit) = (count(offset.as_ref(), env)?, count(limit.as_ref(), env)?);
        let kept = rows.iter().skip(offset.unwrap_or(0)).take(limit.unwrap_or(usize::MAX));
        Ok(kept.map(|(_, row)| Row::from(&row[..width])).collect())
    }))
}

/// Binds LIMIT and OFFSET.
fn bounds(query: &Query, outer: &Scope<'_>) -> Result<[Option<Expr>; 2]> {
    let (limit, offset) = match (&query.limit_clause, &query.fetch) {
        (_, Some(fetch)) => return Err(unsupported(fetch)),
        (Some(LimitClause::LimitOffset { limit, offset, limit_by }), _) if limit_by.is_empty() => {
            (limit.as_ref(), offset.as_ref().map(|offset| &offset.value))
        }
        (Some(clause), _) => return Err(unsupported(clause.to_string().trim())),
        (None, _) => (None, None),
    };
    let scope = Scope::within(outer);
    let bind = |ast: Option<&Ast>| ast.map(|ast| bind_as(ast, INT8, &scope)).transpose();
    Ok([bind(limit)?, bind(offset)?])
}

fn count(bound: Option<&Expr>, outer: &Env<'_>) -> Result<Option<usize>> {
    let count = bound.map(|it| it.value(&outer.with(&[]))).transpose()?.and_then(|it| it.int());
    let count = count.map(usize::try_from).transpose();
    count.map_err(|_| bad_data("LIMIT and OFFSET must not be negative"))
}

/// Returns the result column that a key names, by its position or its name.
fn output(key: &Ast, columns: &[Column]) -> Result<Option<usize>> {
    match key {
        Ast::Value(value) if let Value::Number(digits, _) = &value.value => {
            let place = digits.parse::<usize>().ok().filter(|it| (1..=columns.len()).contains(it));
            let message = format!("position {digits} is not in the select list");
            place.map(|place| Some(place - 1)).ok_or(invalid(SqlErrorCode::UnknownColumn, message))
        }
        Ast::Identifier(name) => {
            let name = folded(name);
            let mut found = (0..columns.len()).filter(|it| columns[*it].name == name);
            match (found.next(), found.next()) {
                (place, None) => Ok(place),
                _ => Err(invalid(
                    SqlErrorCode::Ambiguous,
                    format!("ORDER BY \"{name}\" is ambiguous"),
                )),
            }
        }
        _ => Ok(None),
    }
}

pub(super) fn set(body: &SetExpr, outer: &Scope<'_>) -> Result<Relation> {
    match body {
        SetExpr::Select(body) => Ok(select(body, &[], outer)?.0),
        SetExpr::Query(query) => bind(query, outer),
        SetExpr::SetOperation { left, op: SetOperator::Union, set_quantifier, right } => {
            let is_distinct = match set_quantifier {
                SetQuantifier::All => false,
                SetQuantifier::Distinct | SetQuantifier::None => true,
                other => return Err(unsupported(format!("UNION {other}"))),
            };
            outer.context.nested(|| union(vec![set(left, outer)?, set(right, outer)?], is_distinct))
        }
        SetExpr::SetOperation { op, .. } => Err(unsupported(op)),
        SetExpr::Values(list) => {
            let scope = Scope::within(outer);
            let row = |row: &[Ast]| {
                let row = bind_all(row, &scope)?;
                let column = |(it, place): (&Expr, usize)| Column {
                    name: format!("column{place}"),
                    kind: it.kind,
                };
                let columns = row.iter().zip(1..).map(column).collect();
                Ok(Relation::new(columns, move |env| {
                    Ok(vec![values(&row, &env.with(&[]))?.into()])
                }))
            };
            union(list.rows.iter().map(|it| row(&it.content)).collect::<Result<_>>()?, false)
        }
        _ => Err(unsupported("this statement")),
    }
}

pub(super) fn union(inputs: Vec<Relation>, is_distinct: bool) -> Result<Relation> {
    let mut columns = inputs.first().map(|first| first.columns.clone()).unwrap_or_default();
    if inputs.iter().any(|input| input.columns.len() != columns.len()) {
        let message = "all rows of a UNION or of VALUES must have the same number of columns";
        return Err(invalid(SqlErrorCode::Parse, message));
    }
    for (index, column) in columns.iter_mut().enumerate() {
        column.kind = common(inputs.iter().map(|input| input.columns[index].kind))?;
    }
    Ok(Relation::new(columns.clone(), move |env| {
        let mut all = Vec::new();
        for Relation { columns: own, rows } in &inputs {
            for row in rows(env)? {
                env.context.hold(size_of_val(&row[..]))?;
                let row = row.iter().zip(own).zip(&columns);
                let row =
                    row.map(|((value, from), to)| env.context.cast(value, from.kind, to.kind));
                all.push(row.collect::<Result<Row>>()?);
            }
        }
        Ok(distinct(all, is_distinct))
    }))
}

fn distinct(mut rows: Vec<Row>, is_distinct: bool) -> Vec<Row> {
    let mut seen = BTreeSet::new();
    rows.retain(|row| !is_distinct || seen.insert(row.clone()));
    rows
}

/// Binds a SELECT, and returns the places of its sort keys. Keys that it does not select follow the
/// columns of its rows.
fn select(
    body: &Select,
    keys: &[OrderByExpr],
    outer: &Scope<'_>,
) -> Result<(Relation, Vec<usize>)> {
    let is_distinct = check(body)?;
    let mut scope = Scope::within(outer);
    let sources = Sources::bind(body, &mut scope)?;
    let group_keys = group_keys(body, &scope)?;
    let (mut groups, mut grouped) = (Vec::new(), Vec::new());
    for key in &group_keys {
        let (bound, used) = scope.tracked(|| expression::bind(key, &scope))?;
        let is_column = matches!(key, Ast::Identifier(_) | Ast::CompoundIdentifier(_));
        grouped.extend(used.into_iter().filter(|_| is_column));
        groups.push(bound);
    }
    scope.group_keys = group_keys;
    scope.allows_extras.set(true);
    let (columns, mut outputs) = projection(&body.projection, &scope)?;
    let having = body.having.as_ref().map(|it| bind_as(it, BOOL, &scope)).transpose()?;
    let mut places = Vec::new();
    for key in keys {
        let place = output(&key.expr, &columns)?;
        places.push(place.unwrap_or(outputs.len()));
        if place.is_none() {
            if is_distinct && !body.projection.iter().any(|it| item_of(it) == Some(&key.expr)) {
                let message = "with SELECT DISTINCT, the keys of ORDER BY must be selected";
                return Err(invalid(SqlErrorCode::UnknownColumn, message));
            }
            outputs.push(expression::bind(&key.expr, &scope)?);
        }
    }
    let extras = scope.extras.take();
    let aggregates = extras.iter().any(|it| matches!(it, Extra::Aggregate { .. }));
    let is_grouped = aggregates || having.is_some() || !groups.is_empty();
    if let Some(place) =
        scope.used.take().into_iter().find(|it| is_grouped && !grouped.contains(it))
    {
        let name = &scope.at(place).name;
        let message = format!("column \"{name}\" must be in GROUP BY or in an aggregate function");
        return Err(invalid(SqlErrorCode::UnknownColumn, message));
    }
    let relation = Relation::new(columns, move |outer| {
        let mut rows = sources.join(outer)?;
        if is_grouped {
            for row in
                extra::group(std::mem::take(&mut rows), &groups, &extras, &sources.blank(), outer)?
            {
                if having.as_ref().map_or(Ok(true), |having| having.holds(&outer.with(&row)))? {
                    rows.push(row);
                }
            }
        }
        let rows = extra::expand(extra::number(rows, &extras, outer)?, &extras, outer)?;
        let rows = rows.iter().map(|row| values(&outputs, &outer.with(row)).map(Row::from));
        Ok(distinct(rows.collect::<Result<_>>()?, is_distinct))
    });
    Ok((relation, places))
}

/// Refuses the clauses that would otherwise be ignored. Returns whether the SELECT is DISTINCT.
fn check(body: &Select) -> Result<bool> {
    let Select { top, into, lateral_views, prewhere, connect_by, qualify, .. } = body;
    let has_other = top.is_some() || into.is_some() || prewhere.is_some() || qualify.is_some();
    let lengths = [
        lateral_views.len(),
        connect_by.len(),
        body.named_window.len(),
        body.sort_by.len(),
        body.cluster_by.len(),
        body.distribute_by.len(),
    ];
    if has_other || lengths.iter().any(|length| *length > 0) {
        return Err(unsupported("a clause of this SELECT"));
    }
    match &body.distinct {
        Some(Distinct::On(_)) => Err(unsupported("DISTINCT ON")),
        distinct => Ok(*distinct == Some(Distinct::Distinct)),
    }
}

fn item_of(item: &SelectItem) -> Option<&Ast> {
    match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    }
}

/// Returns the expressions of GROUP BY, with positions and aliases replaced.
fn group_keys(body: &Select, scope: &Scope<'_>) -> Result<Vec<Ast>> {
    let keys = match &body.group_by {
        GroupByExpr::Expressions(keys, modifiers) if modifiers.is_empty() => keys,
        other => return Err(unsupported(other)),
    };
    let resolve = |key: &Ast| {
        let item = match key {
            Ast::Value(value) if let Value::Number(digits, _) = &value.value => {
                let items = digits.parse().ok().and_then(|place: usize| body.projection.get(..place));
                let items = items.filter(|items| items.iter().all(|it| item_of(it).is_some()));
                Some(items.and_then(<[_]>::last).ok_or_else(|| unsupported(format!("GROUP BY {key}")))?)
            }
            Ast::Identifier(name) if scope.tracked(|| scope.column(None, &folded(name))).is_err() => {
                body.projection.iter().find(|item| {
                    matches!(item, SelectItem::ExprWithAlias { alias, .. } if folded(alias) == folded(name))
                })
            }
            _ => None,
        };
        let key = item.and_then(item_of).unwrap_or(key);
        // A position may repeat a long expression.
        scope.context.hold(key.to_string().len() * size_of::<Ast>()).map(|()| key.clone())
    };
    keys.iter().map(resolve).collect()
}

fn projection(items: &[SelectItem], scope: &Scope<'_>) -> Result<(Vec<Column>, Vec<Expr>)> {
    let all_of = |qualifier: Option<&str>| {
        let named = |place| (scope.at(place).name.clone(), scope.read(0, place));
        let all: Vec<_> =
            scope.places(qualifier).map(named).filter(|it| it.0 != TABLE_OID).collect();
        scope.context.hold(all.iter().map(|it| it.0.len() + 2 * size_of::<Expr>()).sum())?;
        let name = qualifier.map_or("*".to_owned(), |name| format!("{name}.*"));
        if all.is_empty() { Err(no_column(&name)) } else { Ok(all) }
    };
    let mut all = Vec::new();
    for item in items {
        match item {
            SelectItem::UnnamedExpr(ast) => {
                all.push((
                    name_of(ast).unwrap_or(UNNAMED.to_owned()),
                    expression::bind(ast, scope)?,
                ));
            }
            SelectItem::ExprWithAlias { expr, alias } => {
                all.push((folded(alias), expression::bind(expr, scope)?));
            }
            SelectItem::Wildcard(_) if scope.sources.iter().any(|it| !it.merged.is_empty()) => {
                return Err(unsupported("* with USING"));
            }
            SelectItem::Wildcard(_) => all.extend(all_of(None)?),
            SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), _) => {
                all.extend(all_of(parts(name).last().map(String::as_str))?);
            }
            _ => return Err(unsupported(item)),
        }
    }
    Ok(all.into_iter().map(|(name, value)| (Column { name, kind: value.kind }, value)).unzip())
}
