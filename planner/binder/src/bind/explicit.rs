//! Spells out syntax whose implicit form DataFusion binds incorrectly, such as the default OVER
//! frame.

use std::convert::Infallible;
use std::ops::ControlFlow;

use datafusion::logical_expr::Aggregate;
use rainstorm_functions::AS_WRITTEN;
use rainstorm_parser::parse::call;
use rainstorm_parser::visit::{change_expressions, visit_expressions, visit_mut};
use sqlparser::ast::{
    Expr, Function, GroupByExpr, Ident, NamedWindowExpr, Query, Select, SelectItem, Spanned,
    TableFactor, Value, VisitorMut, WindowType,
};

/// Adds the default frame, RANGE UNBOUNDED PRECEDING, to each ordered window. DataFusion would use
/// ROWS if it believes the sort key to be unique, as it wrongly does above UNNEST, and peers would
/// not be aggregated together. Also rewrites array literals in UNNEST to calls, because DataFusion
/// does not resolve lateral columns inside brackets.
pub(super) fn make_explicit(query: &mut Query) {
    let ControlFlow::Continue(()) = visit_mut(query, &mut Explicit);
}

/// Turns a key that has the name of DataFusion's grouping id into an expression: an aggregation by
/// grouping sets returns both.
fn hide_grouping_id(select: &mut Select) {
    let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return };
    let is_id = |expr: &Expr| {
        let name = match expr {
            Expr::Identifier(name) => Some(name),
            Expr::CompoundIdentifier(names) => names.last(),
            _ => None,
        };
        name.is_some_and(|name| name.value == Aggregate::INTERNAL_GROUPING_ID)
    };
    let is_set =
        |key: &Expr| matches!(key, Expr::GroupingSets(_) | Expr::Cube(_) | Expr::Rollup(_));
    let find =
        |key: &Expr| if is_id(key) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) };
    if !keys.iter().any(is_set) || visit_expressions(&*keys, find).is_continue() {
        return;
    }
    for item in &mut select.projection {
        if let SelectItem::UnnamedExpr(expr) = item
            && is_id(expr)
        {
            let alias = Ident::new(Aggregate::INTERNAL_GROUPING_ID);
            *item = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
        }
    }
    let hide = |expr: &mut Expr| {
        if is_id(expr) {
            let written = Expr::value(Value::SingleQuotedString("key".to_owned()));
            *expr = call(AS_WRITTEN, vec![expr.clone(), written], expr.span());
        }
    };
    change_expressions(keys, hide);
    change_expressions(&mut select.projection, hide);
    change_expressions(&mut select.having, hide);
}

/// Rewrites the empty key of `GROUP BY ()`. Beside other keys, it has no effect.
fn spell_out_empty_key(select: &mut Select) {
    let GroupByExpr::Expressions(keys, _) = &mut select.group_by else { return };
    let had_keys = !keys.is_empty();
    keys.retain(|key| !matches!(key, Expr::Tuple(values) if values.is_empty()));
    if had_keys && keys.is_empty() {
        keys.push(Expr::GroupingSets(vec![Vec::new()]));
    }
}

struct Explicit;

impl VisitorMut for Explicit {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
        spell_out_empty_key(select);
        hide_grouping_id(select);
        for window in &mut select.named_window {
            if let NamedWindowExpr::WindowSpec(spec) = &mut window.1
                && !spec.order_by.is_empty()
            {
                spec.window_frame.get_or_insert_default();
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Infallible> {
        if let TableFactor::UNNEST { array_exprs, .. } = table {
            change_expressions(array_exprs, |expr| {
                if let Expr::Array(array) = expr {
                    let span = array.span();
                    *expr = call("make_array", std::mem::take(&mut array.elem), span);
                }
            });
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::Function(Function { over: Some(WindowType::WindowSpec(spec)), .. }) = expr
            && !spec.order_by.is_empty()
        {
            spec.window_frame.get_or_insert_default();
        }
        ControlFlow::Continue(())
    }
}
