//! Constructors for nodes of sqlparser's syntax tree.

pub use rainstorm_catalog::syntax::call;
use sqlparser::ast::{
    CastKind, DataType as SqlType, DateTimeField, Expr, Ident, Interval, ObjectName, Value,
};
use sqlparser::tokenizer::Span;

use crate::types::type_sql;

/// Builds a CAST.
pub fn cast(expr: Expr, data_type: SqlType) -> Expr {
    Expr::Cast { kind: CastKind::Cast, expr: Box::new(expr), data_type, array: false, format: None }
}

/// Builds an interval literal.
pub fn interval(text: &str, span: Span, unit: Option<DateTimeField>) -> Expr {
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
pub fn named_type(data_type: &arrow::datatypes::DataType) -> SqlType {
    custom_type(type_sql(data_type))
}

/// Wraps the name of a type as a custom sqlparser type.
pub fn custom_type(text: String) -> SqlType {
    SqlType::Custom(ObjectName::from(vec![Ident::new(text)]), Vec::new())
}

/// Returns whether an expression is the literal TRUE.
pub fn is_true(expr: &Expr) -> bool {
    matches!(expr, Expr::Value(literal) if literal.value == Value::Boolean(true))
}
