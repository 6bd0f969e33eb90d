//! Rewrites legacy group windows to windowing table functions.
//!
//! ```text
//! FROM t                             FROM TABLE(TUMBLE(TABLE t, DESCRIPTOR(ts), i))
//! GROUP BY k, TUMBLE(ts, i)    =>    GROUP BY k, window_start, window_end
//! ```
//!
//! `TUMBLE_START` and the other auxiliary functions become window columns. Arroyo's
//! `GROUP BY tumble(i)` means the same over the table's only event-time column.

mod auxiliary;

use std::ops::ControlFlow;

use datafusion::error::{DataFusionError, Result};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail, unsupported};
use rainstorm_parser::hint;
use rainstorm_parser::parse::snippet;
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgOperator, FunctionArguments,
    GroupByExpr, Ident, Query, Select, SelectItem, SetExpr, Spanned, TableFactor, TableWithJoins,
    VisitorMut,
};
use sqlparser::tokenizer::Span;

use self::auxiliary::WindowColumns;
use super::window_table::{GROUPED, KEYS, RENAMED, RENAMED_COLUMNS, UNSELECTED, argument_names};

/// Rewrites every SELECT of a query. `names` are those of the window columns.
pub(super) fn rewrite(query: &mut Query, names: Names) -> Result<()> {
    match visit_mut(query, &mut GroupWindows(names)) {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(error) => Err(error),
    }
}

/// The names of a window's start, end and time.
pub(super) type Names = [&'static str; 3];

struct GroupWindows(Names);

impl VisitorMut for GroupWindows {
    type Break = DataFusionError;

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<Self::Break> {
        let window = match rewrite_body(&mut query.body, self.0) {
            Err(error) => return ControlFlow::Break(error),
            Ok(window) => window,
        };
        visit_mut(&mut query.order_by, &mut WindowColumns::of(window.as_ref(), self.0))
    }
}

/// Rewrites the SELECTs of a query's body. Returns the window if the body is a single SELECT.
fn rewrite_body(body: &mut SetExpr, names: Names) -> Result<Option<Function>> {
    match body {
        SetExpr::Select(select) => rewrite_select(select, names),
        SetExpr::SetOperation { left, right, .. } => {
            rewrite_body(left, names)?;
            rewrite_body(right, names)?;
            Ok(None)
        }
        // Nested queries are visited separately.
        _ => Ok(None),
    }
}

fn rewrite_select(select: &mut Select, names: Names) -> Result<Option<Function>> {
    let window = take_window(select)?;
    let mut columns = WindowColumns::of(window.as_ref(), names);
    break_with(visit_mut(&mut select.projection, &mut columns))?;
    break_with(visit_mut(&mut select.having, &mut columns))?;
    let mut asked = columns.asked;
    // Auxiliary functions in any other clause belong to no window.
    break_with(visit_mut(select, &mut WindowColumns::of(None, names)))?;
    let Some(call) = window else { return Ok(None) };
    let count = if asked.is_empty() { 2 } else { 3 };
    let keys = match &select.group_by {
        GroupByExpr::Expressions(keys, _) if kind(&call) == Some("SESSION") => keys.clone(),
        _ => Vec::new(),
    };
    // A row that WHERE drops must not extend a session.
    let is_filtered = kind(&call) == Some("SESSION") && select.selection.is_some();
    if is_filtered || !matches!(select.from.as_slice(), [from] if from.joins.is_empty()) {
        select.from = vec![TableWithJoins { relation: take_rows(select), joins: Vec::new() }];
        asked.push(Ident::new(UNSELECTED));
    }
    asked.extend((names == RENAMED_COLUMNS).then(|| Ident::new(RENAMED)));
    wrap(&mut select.from[0].relation, &call, asked, keys)?;
    if let GroupByExpr::Expressions(keys, _) = &mut select.group_by {
        keys.extend(names.into_iter().take(count).map(|name| Expr::Identifier(Ident::new(name))));
    }
    Ok(Some(call))
}

/// Removes the window from a SELECT's GROUP BY and returns it.
fn take_window(select: &mut Select) -> Result<Option<Function>> {
    let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return Ok(None) };
    for key in keys.iter_mut() {
        if let Some(call) = aliased_window(key, &select.projection) {
            *key = call;
        }
    }
    let Some(place) = keys.iter().position(is_window) else { return Ok(None) };
    let Expr::Function(call) = keys.remove(place) else { return Ok(None) };
    if keys.iter().any(is_window) {
        return Err(fail(unsupported(call.name.span(), "GROUP BY two windows is not supported")));
    }
    Ok(Some(call))
}

fn is_window(key: &Expr) -> bool {
    matches!(key, Expr::Function(call) if kind(call).is_some())
}

/// Resolves an alias in GROUP BY to its window: `SELECT tumble(…) AS w … GROUP BY w`.
fn aliased_window(key: &Expr, items: &[SelectItem]) -> Option<Expr> {
    let Expr::Identifier(name) = key else { return None };
    items.iter().find_map(|item| match item {
        SelectItem::ExprWithAlias { expr, alias } if alias.value == name.value => {
            is_window(expr).then(|| expr.clone())
        }
        _ => None,
    })
}

fn break_with(flow: ControlFlow<DataFusionError>) -> Result<()> {
    match flow {
        ControlFlow::Continue(()) => Ok(()),
        ControlFlow::Break(error) => Err(error),
    }
}

/// Combines FROM and WHERE into one derived table.
fn take_rows(select: &mut Select) -> TableFactor {
    let mut subquery = snippet::query("SELECT 1");
    if let SetExpr::Select(rows) = &mut *subquery.body {
        (rows.from, rows.selection) = (std::mem::take(&mut select.from), select.selection.take());
    }
    TableFactor::Derived { lateral: false, subquery, alias: None, sample: None }
}

/// Wraps a table in a windowing function and keeps its alias. `asked` names further marker
/// arguments, and `keys` are the partition keys of sessions.
fn wrap(
    relation: &mut TableFactor,
    call: &Function,
    asked: Vec<Ident>,
    keys: Vec<Expr>,
) -> Result<()> {
    let (data, alias) = match relation {
        TableFactor::Table { name, alias, args: None, version: None, with_hints, .. } => {
            let names = name.0.iter().filter_map(|part| part.as_ident().cloned()).collect();
            let table = Expr::CompoundIdentifier(names);
            (hint::argument(table, std::mem::take(with_hints)), alias.take())
        }
        TableFactor::Derived { subquery, alias, lateral: false, .. } => {
            (Expr::Subquery(subquery.clone()), alias.take())
        }
        _ => {
            let message = format!("GROUP BY {} over this FROM is not supported", call.name);
            return Err(fail(unsupported(call.name.span(), message)));
        }
    };
    let mut call = call.clone();
    let FunctionArguments::List(list) = &mut call.args else { return Ok(()) };
    let written = std::mem::take(&mut list.args);
    list.args.push(named(Ident::new("DATA"), data));
    list.args.extend(by_name(&call.name.to_string(), call.name.span(), written)?);
    let marks = std::iter::once(Ident::new(GROUPED)).chain(asked);
    list.args.extend(marks.map(|mark| named(mark.clone(), Expr::Identifier(mark))));
    if !keys.is_empty() {
        list.args.push(named(Ident::new(KEYS), Expr::Tuple(keys)));
    }
    *relation = TableFactor::TableFunction { expr: Expr::Function(call), alias };
    Ok(())
}

/// Names the arguments of a group window: the optional time column and the intervals.
fn by_name(function: &str, span: Span, written: Vec<FunctionArg>) -> Result<Vec<FunctionArg>> {
    let is_length = |arg: &FunctionArg| {
        matches!(arg, FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Interval(_))))
    };
    let function = function.to_uppercase();
    let skipped = if written.first().is_some_and(is_length) { 2 } else { 1 };
    let names = argument_names(&function).get(skipped..).unwrap_or_default();
    if written.len() > names.len() {
        let message = format!("{function} takes {} arguments, not {}", names.len(), written.len());
        let error = SqlError::at(SqlErrorCode::InvalidStatement, span, message);
        return Err(fail(
            error.with_help(format!("the arguments are {function}({})", names.join(", "))),
        ));
    }
    let arguments = written.into_iter().zip(names).map(|(argument, name)| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => named(Ident::new(*name), expr),
        other => other,
    });
    Ok(arguments.collect())
}

fn named(name: Ident, expr: Expr) -> FunctionArg {
    let (arg, operator) = (FunctionArgExpr::Expr(expr), FunctionArgOperator::RightArrow);
    FunctionArg::Named { name, arg, operator }
}

fn kind(call: &Function) -> Option<&'static str> {
    let name = call.name.to_string().to_uppercase();
    ["TUMBLE", "HOP", "CUMULATE", "SESSION"].into_iter().find(|known| *known == name)
}
