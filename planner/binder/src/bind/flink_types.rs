//! Applies the lengths and precisions that only the Flink dialect gives to casts and literals.
//!
//! `TIME` is `TIME(0)`, binary types keep their lengths, and a TIMESTAMP literal has as many
//! fractional digits as it is written with.

use rainstorm_core::sql_type::{Length, SqlType};
use rainstorm_functions::BINARY_LENGTH;
use rainstorm_parser::parse::tree::interval;
use rainstorm_parser::parse::{call, sql_type_from_text};
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{DataType, Expr, Spanned, TypedString, Value, VisitMut};
use sqlparser::tokenizer::Span;

/// Wraps each such cast and literal in the function that enforces its type.
pub(super) fn apply_flink_types(node: &mut impl VisitMut) {
    change_expressions(node, |expr| {
        let enforced = match &*expr {
            Expr::TypedString(literal) => {
                written_digits(literal).and_then(|digits| truncated(expr, digits))
            }
            Expr::Cast { data_type, .. } => of_cast(expr, &data_type.to_string()),
            _ => None,
        };
        if let Some(enforced) = enforced {
            *expr = enforced;
        }
    });
}

fn of_cast(cast: &Expr, declared: &str) -> Option<Expr> {
    let with = |lengths: &[u64]| {
        let lengths = lengths.iter().map(|it| Expr::value(Value::Number(it.to_string(), false)));
        Some(call(
            BINARY_LENGTH,
            std::iter::once(cast.clone()).chain(lengths).collect(),
            cast.span(),
        ))
    };
    match sql_type_from_text(declared)?.1 {
        SqlType::Bytes(Length::Fixed(length)) => with(&[length; 2]),
        SqlType::Bytes(Length::Max(length)) => with(&[0, length]),
        SqlType::Time(_) => {
            let digits = ["TIME", "TIME(1)", "TIME(2)"].iter().position(|it| *it == declared)?;
            truncated(cast, digits as u32)
        }
        _ => None,
    }
}

/// Returns the number of fractional digits of a TIMESTAMP literal.
fn written_digits(literal: &TypedString) -> Option<u32> {
    let Value::SingleQuotedString(text) = &literal.value.value else { return None };
    let is_timestamp = matches!(literal.data_type, DataType::Timestamp(..) | DataType::Custom(..))
        && literal.data_type.to_string().starts_with("TIMESTAMP");
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    is_timestamp.then(|| fraction.bytes().take_while(u8::is_ascii_digit).count() as u32)
}

/// Rounds a time down as a cast to `TIMESTAMP(digits)` does. Returns `None` if an Arrow unit has
/// this precision.
fn truncated(time: &Expr, digits: u32) -> Option<Expr> {
    if digits > 9 || [3, 6, 9].contains(&digits) {
        return None;
    }
    let width = format!("{} nanoseconds", 10_u64.pow(9 - digits));
    let width = interval(&width, Span::empty(), None);
    Some(call("date_bin", vec![width, time.clone()], time.span()))
}
