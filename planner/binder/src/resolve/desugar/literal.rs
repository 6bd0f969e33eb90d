//! Rewrites literals and casts to which DataFusion would give a different type than Flink does.

use arrow::datatypes::{DataType, TimeUnit};
use rainstorm_core::sql_type::{Length, SqlType};
use rainstorm_parser::parse::{call, cast, named_type, sql_type_from_text};
use sqlparser::ast::{
    CastKind, DataType as TypeName, Expr, TimezoneInfo, TypedString, UnaryOperator, Value,
};
use sqlparser::tokenizer::Span;

use super::functions::interval;

/// Rewrites a literal or cast, if it needs a different type than DataFusion would give it.
pub(in crate::resolve) fn rewrite_literal(expr: &Expr) -> Option<Expr> {
    match expr {
        Expr::Value(value) => match &value.value {
            // A number with an exponent is a DOUBLE. With only a decimal point it is a DECIMAL.
            Value::Number(digits, _) if digits.contains(['e', 'E']) => {
                Some(cast(text(digits, value.span), named_type(&DataType::Float64)))
            }
            // DataFusion would parse it as an unsigned integer.
            Value::Number(digits, _) if is_beyond_bigint(digits) => {
                let precision = digits.len() as u8;
                Some(cast(
                    text(digits, value.span),
                    named_type(&DataType::Decimal128(precision, 0)),
                ))
            }
            Value::UnicodeStringLiteral(characters) => Some(text(characters, value.span)),
            _ => None,
        },
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => least_bigint(expr),
        Expr::TypedString(literal) => with_digits(literal).map(Expr::TypedString),
        Expr::Cast { kind: CastKind::Cast | CastKind::TryCast, data_type, .. } => {
            limited(expr, data_type).or_else(|| truncated(expr, data_type))
        }
        _ => None,
    }
}

fn is_beyond_bigint(digits: &str) -> bool {
    digits.parse::<i64>().is_err() && digits.parse::<u64>().is_ok()
}

/// Rewrites the minimum BIGINT, whose digits without the sign exceed BIGINT.
fn least_bigint(digits: &Expr) -> Option<Expr> {
    let Expr::Cast { expr, .. } = digits else { return None };
    let Expr::Value(value) = expr.as_ref() else { return None };
    let Value::SingleQuotedString(text) = &value.value else { return None };
    let number = Value::Number(text.clone(), false).with_span(value.span);
    let is_least = *text == i64::MIN.unsigned_abs().to_string();
    let expr = Box::new(Expr::Value(number));
    is_least.then_some(Expr::UnaryOp { op: UnaryOperator::Minus, expr })
}

/// Gives a TIMESTAMP literal the precision that it is written with, at least milliseconds.
fn with_digits(literal: &TypedString) -> Option<TypedString> {
    if !matches!(literal.data_type, TypeName::Timestamp(None, TimezoneInfo::None)) {
        return None;
    }
    let Value::SingleQuotedString(text) = &literal.value.value else { return None };
    let digits = text
        .split_once('.')
        .map_or(0, |(_, fraction)| fraction.chars().take_while(char::is_ascii_digit).count());
    let unit = match digits {
        0..=3 => TimeUnit::Millisecond,
        4..=6 => TimeUnit::Microsecond,
        _ => TimeUnit::Nanosecond,
    };
    Some(TypedString { data_type: named_type(&DataType::Timestamp(unit, None)), ..literal.clone() })
}

/// Truncates a string to the length of `VARCHAR(n)`. `CHAR(n)` also pads it.
fn limited(expr: &Expr, data_type: &TypeName) -> Option<Expr> {
    let (function, length) = match own_type(data_type)? {
        SqlType::Varchar(Length::Max(length)) => ("left", length),
        SqlType::Varchar(Length::Fixed(length)) => ("rpad", length),
        _ => return None,
    };
    let string = named_type(&DataType::Utf8View);
    let mut whole = expr.clone();
    if let Expr::Cast { data_type, .. } = &mut whole {
        *data_type = string.clone();
    }
    let length = Expr::Value(Value::Number(length.to_string(), false).with_span(Span::empty()));
    Some(cast(call(function, vec![whole, length], Span::empty()), string))
}

/// Truncates a time to the precision of TIMESTAMP(n).
fn truncated(expr: &Expr, data_type: &TypeName) -> Option<Expr> {
    let unit = own_type(data_type)?.coarser_unit()?;
    let width = interval(&format!("{unit} nanoseconds"), Span::empty());
    Some(call("date_bin", vec![width, expr.clone()], Span::empty()))
}

fn own_type(data_type: &TypeName) -> Option<SqlType> {
    sql_type_from_text(&data_type.to_string()).map(|(_, sql_type)| sql_type)
}

fn text(value: &str, span: Span) -> Expr {
    Expr::Value(Value::SingleQuotedString(value.to_owned()).with_span(span))
}
