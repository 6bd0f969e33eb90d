//! Builds syntax trees for the planner's own rewrites from SQL templates.

use std::ops::ControlFlow;

use sqlparser::ast::{Expr, Query, SetExpr, Value, VisitorMut};
use sqlparser::dialect::GenericDialect;
use sqlparser::parser::Parser;
use sqlparser::tokenizer::Tokenizer;

use crate::visit::visit_mut;

/// Parses a query.
pub fn query(text: &str) -> Box<Query> {
    parser(text).parse_query().expect("our own SQL is right")
}

/// Returns `VALUES` with one row.
pub fn one_row(values: Vec<Expr>) -> Box<Query> {
    let mut row = query("VALUES (0)");
    if let SetExpr::Values(rows) = &mut *row.body {
        rows.rows[0].content = values;
    }
    row
}

/// Parses an expression, and substitutes `values` for `$0`, `$1` and so on, and `rows` for
/// `VALUES (0)`.
pub fn expression(text: &str, values: &[Expr], rows: Option<&Query>) -> Expr {
    let mut expr = parse_expression(text);
    let _ = visit_mut(&mut expr, &mut Parts { values, rows });
    expr
}

/// Parses an expression.
pub fn parse_expression(text: &str) -> Expr {
    parser(text).parse_expr().expect("our own SQL is right")
}

/// The tokens get no positions, because those would be mistaken for positions in the script.
fn parser(text: &str) -> Parser<'static> {
    let tokens = Tokenizer::new(&GenericDialect, text).tokenize().expect("our own SQL is right");
    Parser::new(&GenericDialect).with_tokens(tokens)
}

struct Parts<'a> {
    values: &'a [Expr],
    rows: Option<&'a Query>,
}

impl VisitorMut for Parts<'_> {
    type Break = ();

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<()> {
        if let Expr::Value(value) = expr
            && let Value::Placeholder(name) = &value.value
            && let Ok(index) = name[1..].parse::<usize>()
        {
            *expr = Expr::Nested(Box::new(self.values[index].clone()));
        }
        ControlFlow::Continue(())
    }

    fn post_visit_query(&mut self, query: &mut Query) -> ControlFlow<()> {
        if let (SetExpr::Values(_), Some(rows)) = (&*query.body, self.rows) {
            query.clone_from(rows);
        }
        ControlFlow::Continue(())
    }
}
