//! What DataFusion binds rightly only where it is written out.

use std::convert::Infallible;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Function, NamedWindowExpr, Query, Select, Spanned, TableFactor, VisitorMut, WindowType,
};

use crate::parse::call;
use crate::visit::{change_expressions, visit_mut};

/// Writes RANGE UNBOUNDED PRECEDING behind each ORDER BY. DataFusion makes it ROWS where it takes a
/// column for a key, as it does above UNNEST, and rows that are equal would not count together.
/// Writes arrays in UNNEST as calls: between brackets it knows no columns of the tables before.
pub(super) fn write_out(query: &mut Query) {
    let ControlFlow::Continue(()) = visit_mut(query, &mut Explicit);
}

struct Explicit;

impl VisitorMut for Explicit {
    type Break = Infallible;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Infallible> {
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
