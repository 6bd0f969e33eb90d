//! The frame of OVER where none is written.

use std::convert::Infallible;
use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Function, NamedWindowExpr, Query, Select, VisitorMut, WindowType};

use crate::visit::visit_mut;

/// Writes RANGE UNBOUNDED PRECEDING behind each ORDER BY. DataFusion makes it ROWS where it takes a
/// column for a key, as it does above UNNEST, and rows that are equal would not count together.
pub(super) fn write_out(query: &mut Query) {
    let ControlFlow::Continue(()) = visit_mut(query, &mut Frames);
}

struct Frames;

impl VisitorMut for Frames {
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

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Infallible> {
        if let Expr::Function(Function { over: Some(WindowType::WindowSpec(spec)), .. }) = expr
            && !spec.order_by.is_empty()
        {
            spec.window_frame.get_or_insert_default();
        }
        ControlFlow::Continue(())
    }
}
