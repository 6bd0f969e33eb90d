//! Constructors for nodes of sqlparser's syntax tree.

use sqlparser::ast::{
    CastKind, DataType as SqlType, DateTimeField, Expr, Function, FunctionArg, FunctionArgExpr,
    FunctionArgumentList, FunctionArguments, Ident, Interval, ObjectName, Value,
};
use sqlparser::tokenizer::Span;

use crate::types::type_sql;

/// Builds a function call.
pub(crate) fn call(name: &str, arguments: Vec<Expr>, span: Span) -> Expr {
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

/// Builds a CAST.
pub(crate) fn cast(expr: Expr, data_type: SqlType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}

/// Builds an interval literal.
pub(crate) fn interval(text: &str, span: Span, unit: Option<DateTimeField>) -> Expr {
    let value = Value::SingleQuotedString(text.to_owned()).with_span(span);
    Expr::Interval(Interval {
        value: Box::new(Expr::Value(value)),
        leading_field: unit,
        leading_precision: None,
        last_field: None,
        fractional_seconds_precision: None,
    })
}

/// Converts an Arrow type to a sqlparser type.
pub(crate) fn named_type(data_type: &arrow::datatypes::DataType) -> SqlType {
    custom_type(type_sql(data_type))
}

/// Wraps the name of a type as a custom sqlparser type.
pub(crate) fn custom_type(text: String) -> SqlType {
    SqlType::Custom(ObjectName::from(vec![Ident::new(text)]), Vec::new())
}

/// Returns whether an expression is the literal TRUE.
pub(crate) fn is_true(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(literal) if literal.value == Value::Boolean(true))
}
