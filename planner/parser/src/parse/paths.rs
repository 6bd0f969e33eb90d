//! Gives positions to names in single quotes, as in `FROM 'file.csv'`. sqlparser records none.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use sqlparser::ast::{
    Expr, Ident, ObjectName, ObjectNamePart, ValueWithSpan, VisitMut, VisitorMut,
};
use sqlparser::tokenizer::{Location, Span, Token, TokenWithSpan};

use super::tokens::is_word;
use crate::visit::visit_mut;

/// The strings of a statement that may be names of tables, by their beginning.
pub(super) struct Paths(BTreeMap<Location, (String, Span)>);

impl Paths {
    pub(super) fn among(tokens: &[TokenWithSpan]) -> Self {
        let mut strings = BTreeMap::new();
        for (before, token) in tokens.iter().zip(tokens.iter().skip(1)) {
            let Token::SingleQuotedString(text) = &token.token else { continue };
            let is_keyword = ["FROM", "JOIN", "TABLE"].into_iter().any(|it| is_word(before, it));
            if is_keyword || matches!(before.token, Token::Comma | Token::LParen) {
                strings.insert(token.span.start, (text.clone(), token.span));
            }
        }
        Self(strings)
    }

    /// Gives the names in a query their positions. Queries must be passed in source order.
    pub(super) fn place(&mut self, query: &mut impl VisitMut) {
        if !self.0.is_empty() {
            let _ = visit_mut(&mut *query, &mut Literals(&mut *self));
        }
        if !self.0.is_empty() {
            let _ = visit_mut(query, self);
        }
    }

    fn place_name(&mut self, name: &mut Ident) {
        if name.quote_style != Some('\'') || name.span.start.line > 0 {
            return;
        }
        let found = self.0.values().find(|(text, _)| *text == name.value).map(|(_, span)| *span);
        if let Some(span) = found {
            self.0.remove(&span.start);
            name.span = span;
        }
    }
}

impl VisitorMut for Paths {
    type Break = ();

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<()> {
        if let [ObjectNamePart::Identifier(name)] = name.0.as_mut_slice() {
            self.place_name(name);
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Identifier(name) = expr {
            self.place_name(name);
        }
        ControlFlow::Continue(())
    }
}

/// Removes the strings that are values.
struct Literals<'a>(&'a mut Paths);

impl VisitorMut for Literals<'_> {
    type Break = ();

    fn pre_visit_value(&mut self, value: &mut ValueWithSpan) -> ControlFlow<()> {
        let Paths(strings) = &mut *self.0;
        strings.remove(&value.span.start);
        ControlFlow::Continue(())
    }
}
