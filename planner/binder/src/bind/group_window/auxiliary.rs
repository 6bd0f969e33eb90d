//! Rewrites `TUMBLE_START(…)` and the other auxiliary functions to the columns of the group window.

use std::ops::ControlFlow;

use datafusion::error::DataFusionError;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::parse::interval::length_ms;
use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, Spanned, Value,
    VisitorMut,
};
use sqlparser::tokenizer::Span;

use super::{Names, kind};
use crate::bind::window_table::{PROCTIME, ROWTIME};

/// Replaces auxiliary functions with the window's columns.
pub(super) struct WindowColumns<'a> {
    /// The window in GROUP BY.
    window: Option<&'a Function>,
    /// The kinds of time (ROWTIME or PROCTIME) that the query asks for, with their positions.
    pub(super) asked: Vec<Ident>,
    names: Names,
}

impl<'a> WindowColumns<'a> {
    pub(super) fn of(window: Option<&'a Function>, names: Names) -> Self {
        Self { window, asked: Vec::new(), names }
    }
}

impl VisitorMut for WindowColumns<'_> {
    type Break = DataFusionError;

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Self::Break> {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        let span = call.name.span();
        if let Some((function, part)) = parts(call) {
            if let Err(error) = self.check(call, function) {
                return ControlFlow::Break(fail(error));
            }
            let (column, asked) = part.column(self.names);
            self.asked.extend(asked.map(|asked| Ident::with_span(span, asked)));
            *expr = Expr::Identifier(Ident::new(column));
        } else if self.window.is_some_and(|window| kind(call) == kind(window) && same(call, window))
        {
            *expr = whole_window(call, self.names);
        }
        ControlFlow::Continue(())
    }
}

impl WindowColumns<'_> {
    /// Rejects a call that refers to a different window than the one in GROUP BY.
    fn check(&self, call: &Function, function: &'static str) -> Result<(), SqlError> {
        let wrong = |message: String, help: String| {
            let span = call.name.span();
            Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).with_help(help))
        };
        match self.window {
            Some(window) if kind(window) == Some(function) && same(call, window) => Ok(()),
            Some(window) => wrong(
                format!("{call} does not match the window in GROUP BY"),
                format!("the query groups by {window}"),
            ),
            None => wrong(
                format!("{} requires GROUP BY {function}(…)", call.name),
                format!("add GROUP BY {function}{}", call.args),
            ),
        }
    }
}

/// A part of a window.
#[derive(Clone, Copy)]
enum Part {
    Start,
    End,
    RowTime,
    ProcTime,
}

impl Part {
    /// Returns the window column, and the kind of time attribute that the call requires.
    fn column(self, [start, end, time]: Names) -> (&'static str, Option<&'static str>) {
        match self {
            Self::Start => (start, None),
            Self::End => (end, None),
            Self::RowTime => (time, Some(ROWTIME)),
            Self::ProcTime => (time, Some(PROCTIME)),
        }
    }
}

/// Returns the window and the part that a function names.
fn parts(call: &Function) -> Option<(&'static str, Part)> {
    let name = call.name.to_string().to_uppercase();
    let (function, part) = name.split_once('_')?;
    let function =
        ["TUMBLE", "HOP", "CUMULATE", "SESSION"].into_iter().find(|known| *known == function)?;
    let part = match part {
        "START" => Part::Start,
        "END" => Part::End,
        "ROWTIME" => Part::RowTime,
        "PROCTIME" => Part::ProcTime,
        _ => return None,
    };
    Some((function, part))
}

/// Returns whether two calls denote the same window. They must have the same time column, if both
/// name one, and equal intervals, however these are written.
fn same(call: &Function, other: &Function) -> bool {
    let (Some((time, lengths)), Some((other_time, other_lengths))) =
        (arguments(call), arguments(other))
    else {
        return false;
    };
    let same_time = time.is_none() || other_time.is_none() || time == other_time;
    same_time && lengths == other_lengths
}

/// An argument after the time column.
#[derive(PartialEq, Eq)]
enum Length {
    Milliseconds(i64),
    Written(String),
}

/// Returns a window's unqualified time column and its other arguments.
fn arguments(call: &Function) -> Option<(Option<String>, Vec<Length>)> {
    let FunctionArguments::List(list) = &call.args else { return None };
    let mut time = None;
    let mut lengths = Vec::new();
    for (place, argument) in list.args.iter().enumerate() {
        match argument {
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Identifier(name))) if place == 0 => {
                time = Some(name.value.clone());
            }
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::CompoundIdentifier(names)))
                if place == 0 =>
            {
                time = names.last().map(|name| name.value.clone());
            }
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Interval(interval))) => {
                let length = length_ms(interval).map(Length::Milliseconds);
                lengths.push(length.unwrap_or_else(|| Length::Written(interval.to_string())));
            }
            other => lengths.push(Length::Written(other.to_string())),
        }
    }
    Some((time, lengths))
}

/// Returns the window itself, `tumble(…)` in a SELECT list, as a row of its start and end.
fn whole_window(call: &Function, [start, end, _]: Names) -> Expr {
    let text = |text: &str| {
        Expr::Value(Value::SingleQuotedString(text.to_owned()).with_span(Span::empty()))
    };
    let column = |name: &str| Expr::Identifier(Ident::new(name));
    let parts = [text("start"), column(start), text("end"), column(end)];
    let mut row = call.clone();
    row.name = vec![Ident::with_span(call.name.span(), "named_struct")].into();
    if let FunctionArguments::List(list) = &mut row.args {
        let unnamed = |expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr));
        list.args = parts.into_iter().map(unnamed).collect();
    }
    Expr::Function(row)
}
