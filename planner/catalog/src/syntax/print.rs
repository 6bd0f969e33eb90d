//! Prints an expression so that parsing the text gives the same expression.
//!
//! sqlparser takes a quote that follows a backslash or another quote for one that is already
//! escaped, and does not double it. It prints doubled quotes as they are, so they are doubled here.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Ident, Value, ValueWithSpan, VisitorMut};

use super::visit::visit_mut;

/// Returns the SQL of an expression.
pub fn expression_sql(expr: &Expr) -> String {
    let text = expr.to_string();
    let is_ambiguous = |pair: &[u8]| matches!(pair, [before, quote @ (b'\'' | b'"' | b'`')] if before == quote || *before == b'\\');
    if !text.as_bytes().windows(2).any(is_ambiguous) {
        return text;
    }
    let mut escaped = expr.clone();
    let _ = visit_mut(&mut escaped, &mut DoubleQuotes);
    escaped.to_string()
}

struct DoubleQuotes;

fn double(text: &mut String, quote: char) {
    *text = text.replace(quote, &String::from_iter([quote; 2]));
}

impl VisitorMut for DoubleQuotes {
    type Break = ();

    fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<()> {
        if let Value::SingleQuotedString(text) = &mut value.value {
            double(text, '\'');
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        let names = match expr {
            Expr::Identifier(name) => std::slice::from_mut(name),
            Expr::CompoundIdentifier(names) => names.as_mut_slice(),
            _ => &mut [],
        };
        for Ident { value, quote_style, .. } in names {
            if let Some(quote) = quote_style {
                double(value, *quote);
            }
        }
        ControlFlow::Continue(())
    }
}
