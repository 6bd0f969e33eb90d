//! Pins: the dialect and the time zone that a part of SQL keeps, wherever it is used.
//!
//! A pin is part of the syntax tree, so it is stored and shown with the definition that has it:
//!
//! ```sql
//! CREATE VIEW v WITH ('sql-dialect' = 'flink', 'local-time-zone' = 'UTC') AS SELECT …
//!
//! -- The expansion of a call f(a || b). The argument keeps the meaning that the caller gives it.
//! `in dialect`(CONCAT(`of caller`(a || b), 'x'), 'flink', 'UTC')
//! ```

use std::ops::ControlFlow;

use rainstorm_core::connector::DIALECT;
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_core::time::Zone;
use sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, ObjectNamePart,
    Query, Setting, Value,
};
use sqlparser::tokenizer::Span;

use super::call;
use super::visit::visit_expressions;

/// The option with a view's time zone.
pub const ZONE: &str = "local-time-zone";
/// The function that pins its first argument.
const PINNED: &str = "in dialect";
/// The function that exempts its argument from the nearest pin.
const OF_CALLER: &str = "of caller";

/// A dialect and a time zone. What has no value follows the enclosing SQL.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Pin {
    pub dialect: Option<Dialect>,
    pub zone: Option<Zone>,
}

impl Pin {
    /// The pin of a stored view or function that shows none.
    pub const IMPLICIT: Self = Self { dialect: Some(Dialect::Default), zone: Some(Zone::UTC) };

    /// Pins both the dialect and the time zone.
    pub fn of(semantics: Semantics) -> Self {
        Self { dialect: Some(semantics.dialect), zone: Some(semantics.zone) }
    }

    /// Returns the semantics inside the pin.
    pub fn within(self, outer: Semantics) -> Semantics {
        Semantics {
            dialect: self.dialect.unwrap_or(outer.dialect),
            zone: self.zone.unwrap_or(outer.zone),
            version: outer.version,
        }
    }

    /// Returns its options in CREATE VIEW.
    pub fn options(self) -> impl Iterator<Item = (&'static str, String)> {
        let dialect = self.dialect.map(|dialect| (DIALECT, dialect.name().to_owned()));
        dialect.into_iter().chain(self.zone.map(|zone| (ZONE, zone.to_string())))
    }

    /// Returns the pin of a view's query, if it has one.
    pub fn of_query(query: &Query) -> Option<Self> {
        let settings = query.settings.as_ref()?;
        let value = |key: &str| text_of(&settings.iter().find(|it| it.key.value == key)?.value);
        Some(Self {
            dialect: value(DIALECT).and_then(Dialect::named),
            zone: value(ZONE).and_then(|zone| zone.parse().ok()),
        })
    }

    /// Pins a view's query.
    pub fn attach(self, query: &mut Query) {
        let setting =
            |(key, value): (&str, _)| Setting { key: Ident::new(key), value: text(value) };
        query.settings = Some(self.options().map(setting).collect());
    }

    /// Pins an expression. The pin must have a dialect.
    pub fn wrap(self, expr: Expr) -> Expr {
        marker(PINNED, [expr].into_iter().chain(self.options().map(|(_, it)| text(it))).collect())
    }

    /// Returns the pin of an expression and the expression inside it, if it is pinned as a whole.
    pub fn of_expr(expr: &Expr) -> Option<(Self, &Expr)> {
        let (inner, dialect, zone) = match *arguments_of(expr, PINNED)?.as_slice() {
            [inner, dialect] => (inner, dialect, None),
            [inner, dialect, zone] => (inner, dialect, Some(text_of(zone)?.parse().ok()?)),
            _ => return None,
        };
        Some((Self { dialect: Some(Dialect::named(text_of(dialect)?)?), zone }, inner))
    }
}

/// Exempts an argument of a pinned function from the pin.
pub fn of_caller(argument: Expr) -> Expr {
    marker(OF_CALLER, vec![argument])
}

/// Returns the argument that [`of_caller`] has wrapped.
pub fn callers_argument(expr: &Expr) -> Option<&Expr> {
    arguments_of(expr, OF_CALLER).filter(|arguments| arguments.len() == 1)?.pop()
}

/// Returns whether a name is that of a function that expresses pins.
pub fn is_marker(name: &str) -> bool {
    [PINNED, OF_CALLER].contains(&name)
}

/// Returns whether any part of an expression is pinned.
pub fn has_pin(expr: &Expr) -> bool {
    let find = |part: &Expr| match Pin::of_expr(part) {
        Some(_) => ControlFlow::Break(()),
        None => ControlFlow::Continue(()),
    };
    visit_expressions(expr, find).is_break()
}

/// Returns whether a table's expression plainly means the same in both dialects: a column,
/// PROCTIME(), or one of these shifted by an interval.
pub fn needs_no_pin(expr: &Expr) -> bool {
    match expr {
        Expr::Identifier(_) | Expr::CompoundIdentifier(_) => true,
        Expr::Function(call) => call.name.to_string().eq_ignore_ascii_case("proctime"),
        Expr::BinaryOp { left, right, .. } => {
            matches!(**right, Expr::Interval(_)) && needs_no_pin(left)
        }
        _ => false,
    }
}

fn marker(name: &str, arguments: Vec<Expr>) -> Expr {
    let mut marker = call(name, arguments, Span::empty());
    if let Expr::Function(function) = &mut marker {
        function.name = ObjectName::from(vec![Ident::with_quote('`', name)]);
    }
    marker
}

fn arguments_of<'a>(expr: &'a Expr, marker: &str) -> Option<Vec<&'a Expr>> {
    let Expr::Function(call) = expr else { return None };
    let ([ObjectNamePart::Identifier(name)], FunctionArguments::List(list)) =
        (call.name.0.as_slice(), &call.args)
    else {
        return None;
    };
    let plain = |argument: &'a FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    };
    (name.value == marker).then(|| list.args.iter().map(plain).collect())?
}

fn text(value: String) -> Expr {
    Expr::value(Value::SingleQuotedString(value))
}

fn text_of(expr: &Expr) -> Option<&str> {
    let Expr::Value(value) = expr else { return None };
    match &value.value {
        Value::SingleQuotedString(text) => Some(text),
        _ => None,
    }
}
