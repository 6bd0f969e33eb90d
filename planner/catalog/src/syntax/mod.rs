//! What the catalog needs of the syntax trees in its definitions.
//!
//! - [`pin`]: the dialect and the time zone that a definition keeps
//! - [`tables`]: finds the names of tables and views in a query
//! - [`objects`]: finds the names of types and sequences
//! - [`print`]: prints an expression so that it parses again
//! - [`visit`]: traverses a tree

pub mod objects;
pub mod pin;
pub mod print;
pub mod tables;
pub mod visit;

use sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArgumentList, FunctionArguments, Ident,
    ObjectName,
};
use sqlparser::tokenizer::Span;

/// Builds a function call.
pub fn call(name: &str, arguments: Vec<Expr>, span: Span) -> Expr {
    let args = arguments.into_iter().map(|expr| FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)));
    Expr::Function(Function {
        name: ObjectName::from(vec![Ident::with_span(span, name)]),
        uses_odbc_syntax: false,
        parameters: FunctionArguments::None,
        args: FunctionArguments::List(FunctionArgumentList {
            duplicate_treatment: None,
            args: args.collect(),
            clauses: Vec::new(),
        }),
        filter: None,
        null_treatment: None,
        over: None,
        within_group: Vec::new(),
    })
}
