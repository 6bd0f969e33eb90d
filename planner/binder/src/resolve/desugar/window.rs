//! Expands windows that extend a named window: `OVER (w ORDER BY …)` and
//! `WINDOW w2 AS (w1 ROWS …)`.
//!
//! DataFusion supports named windows, but ignores the base of a window that extends one. It also finds a
//! named window only for the calls in the select list, so other calls get a copy of theirs.

use std::ops::ControlFlow;

use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::visit::visit_mut;
use sqlparser::ast::{
    Distinct, Expr, Function, Ident, NamedWindowDefinition, NamedWindowExpr, OrderBy, Query,
    Select, VisitorMut, WindowSpec, WindowType,
};

/// Copies the inherited parts into each window that extends a named one.
///
/// # Errors
/// All unknown window names, and all parts that both a window and its base define.
pub(in crate::resolve) fn expand(
    select: &mut Select,
    order_by: Option<&mut OrderBy>,
) -> Vec<SqlError> {
    let mut windows = Windows::default();
    for NamedWindowDefinition(name, definition) in &mut select.named_window {
        if let NamedWindowExpr::NamedWindow(other) = definition {
            let spec = windows.find(other).cloned().map_err(|error| windows.errors.push(error));
            let Ok(spec) = spec else { continue };
            *definition = NamedWindowExpr::WindowSpec(spec);
        }
        if let NamedWindowExpr::WindowSpec(spec) = definition {
            windows.expand(spec);
            windows.known.push((name.clone(), spec.clone()));
        }
    }
    let _ = visit_mut(&mut select.projection, &mut windows);
    windows.is_past_select_list = true;
    if let Some(Distinct::On(keys)) = &mut select.distinct {
        let _ = visit_mut(keys, &mut windows);
    }
    let _ = visit_mut(&mut select.qualify, &mut windows);
    let _ = visit_mut(&mut select.sort_by, &mut windows);
    if let Some(order_by) = order_by {
        let _ = visit_mut(order_by, &mut windows);
    }
    windows.errors
}

/// The named windows of a SELECT.
#[derive(Default)]
struct Windows {
    known: Vec<(Ident, WindowSpec)>,
    /// The calls over a named window in the select list.
    selected: Vec<Function>,
    is_past_select_list: bool,
    /// The number of enclosing subqueries, which have their own windows.
    depth: usize,
    errors: Vec<SqlError>,
}

impl Windows {
    fn find(&self, name: &Ident) -> Result<&WindowSpec, SqlError> {
        let known = self.known.iter().find(|(known, _)| known.value == name.value);
        known.map(|(_, spec)| spec).ok_or_else(|| {
            let message = format!("there is no window '{}'", name.value);
            SqlError::at(SqlErrorCode::InvalidStatement, name.span, message)
        })
    }

    /// Records a call of the select list, or gives a call that is not selected a copy of its named window.
    fn note_named(&mut self, call: &mut Function) {
        if !self.is_past_select_list {
            self.selected.push(call.clone());
        } else if let Some(WindowType::NamedWindow(name)) = &call.over
            && !self.selected.contains(call)
        {
            match self.find(name).cloned() {
                Ok(spec) => call.over = Some(WindowType::WindowSpec(spec)),
                Err(error) => self.errors.push(error),
            }
        }
    }

    fn expand(&mut self, spec: &mut WindowSpec) {
        let Some(name) = spec.window_name.take() else { return };
        let merged = self.find(&name).and_then(|base| merge(&name, base, spec));
        self.errors.extend(merged.err());
    }
}

/// Adds the inherited parts to a window, as the SQL standard defines: the partitioning, and the
/// order if the window has none.
fn merge(name: &Ident, base: &WindowSpec, spec: &mut WindowSpec) -> Result<(), SqlError> {
    let refuse = |what: &str| {
        let message = format!("window '{}' {what}", name.value);
        Err(SqlError::at(SqlErrorCode::InvalidStatement, name.span, message))
    };
    if !spec.partition_by.is_empty() {
        return refuse("defines the partitioning; PARTITION BY cannot be overridden");
    }
    if !spec.order_by.is_empty() && !base.order_by.is_empty() {
        return refuse("already has an ORDER BY");
    }
    if base.window_frame.is_some() {
        return refuse("has a frame and cannot be extended; write OVER without parentheses");
    }
    spec.partition_by.clone_from(&base.partition_by);
    if spec.order_by.is_empty() {
        spec.order_by.clone_from(&base.order_by);
    }
    Ok(())
}

impl VisitorMut for Windows {
    type Break = ();

    fn pre_visit_query(&mut self, _query: &mut Query) -> ControlFlow<()> {
        self.depth += 1;
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, _query: &mut Query) -> ControlFlow<()> {
        self.depth -= 1;
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if self.depth == 0
            && let Expr::Function(call) = expr
        {
            match &mut call.over {
                Some(WindowType::WindowSpec(spec)) => self.expand(spec),
                Some(WindowType::NamedWindow(_)) => self.note_named(call),
                None => {}
            }
        }
        ControlFlow::Continue(())
    }
}
