//! Rewrites the syntax for dates and times: FLOOR and CEIL to a unit, TIMESTAMPADD and OVERLAPS.
//!
//! The results may be stored as SQL. Where the dialects differ, they therefore name functions that
//! mean the same in both.

use std::ops::ControlFlow;

use rainstorm_core::semantics::Dialect;
use rainstorm_functions::{EXACT_INTERVAL, FLINK_CEIL, FLINK_FLOOR};
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest, unsupported};
use rainstorm_parser::parse::call;
use rainstorm_parser::parse::interval::multiply;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast::{
    BinaryOperator, CeilFloorKind, DateTimeField, Expr, Spanned, UnaryOperator, Value,
    ValueWithSpan,
};
use sqlparser::tokenizer::Span;

use super::functions::{binary, conditional, interval, text};

/// Units of TIMESTAMPADD that are shorter than a day.
const CLOCK_UNITS: &[&str] = &["MILLISECOND", "SECOND", "MINUTE", "HOUR"];
/// The other units of TIMESTAMPADD.
const CALENDAR_UNITS: &[&str] = &["DAY", "WEEK", "MONTH", "QUARTER", "YEAR"];

/// Rewrites `FLOOR(time TO unit)` and `CEIL(time TO unit)`.
pub(in crate::resolve) fn rewrite_rounding(expr: &Expr, dialect: Dialect) -> Option<Expr> {
    use DateTimeField::{Century, Decade, Millenium, Millennium, NoDateTime};
    let (Expr::Floor { expr: time, field: CeilFloorKind::DateTimeField(field) }
    | Expr::Ceil { expr: time, field: CeilFloorKind::DateTimeField(field) }) = expr
    else {
        return None;
    };
    if *field == NoDateTime {
        return None;
    }
    let is_floor = matches!(expr, Expr::Floor { .. });
    let unit = field.to_string().to_lowercase();
    let arguments = vec![text(&unit, Span::empty()), (**time).clone()];
    if dialect == Dialect::Flink || matches!(field, Decade | Century | Millennium | Millenium) {
        return Some(call(if is_floor { FLINK_FLOOR } else { FLINK_CEIL }, arguments, time.span()));
    }
    let floor = call("date_trunc", arguments, Span::empty());
    if is_floor {
        return Some(floor);
    }
    let next = binary(floor.clone(), BinaryOperator::Plus, one(&unit, Span::empty()));
    let is_whole = binary(floor, BinaryOperator::Eq, (**time).clone());
    Some(conditional(is_whole, (**time).clone(), next))
}

/// Returns an interval of one unit. Arrow has no quarters.
fn one(unit: &str, span: Span) -> Expr {
    let is_quarter = unit.eq_ignore_ascii_case("quarter");
    interval(&if is_quarter { "3 months".to_owned() } else { format!("1 {unit}") }, span)
}

/// Rewrites `TIMESTAMPADD(unit, number, time)` to the addition of an interval.
pub(super) fn timestamp_add(
    [unit, number, time]: [Expr; 3],
    span: Span,
    dialect: Dialect,
) -> Result<Expr, SqlError> {
    let Expr::Value(ValueWithSpan { value: Value::SingleQuotedString(written), .. }) = unit else {
        let message = "TIMESTAMPADD takes a unit such as SECOND";
        return Err(SqlError::at(SqlErrorCode::Type, span, message));
    };
    let upper = written.to_uppercase();
    let unit = upper.trim_start_matches("SQL_TSI_");
    let units = [CLOCK_UNITS, CALENDAR_UNITS].concat();
    if !units.contains(&unit) {
        let message = format!("TIMESTAMPADD does not know the unit {written}");
        let error = SqlError::at(SqlErrorCode::Type, span, message);
        let error = error.with_help(format!("it takes {}", units.join(", ")));
        return Err(error.with_suggestion(suggest(&written, units.iter().copied())));
    }
    let (op, magnitude) = match number {
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => (BinaryOperator::Minus, *expr),
        other => (BinaryOperator::Plus, other),
    };
    let length = match magnitude {
        Expr::Value(ValueWithSpan { value: Value::Number(digits, _), .. }) if unit != "QUARTER" => {
            interval(&format!("{digits} {unit}"), span)
        }
        factor => {
            let is_literal =
                matches!(&factor, Expr::Value(it) if matches!(it.value, Value::Number(..)));
            let left = Box::new(if is_literal { factor } else { Expr::Nested(factor.into()) });
            let right = Box::new(one(unit, span));
            let product = Expr::BinaryOp { left, op: BinaryOperator::Multiply, right };
            multiply(&product).unwrap_or(product)
        }
    };
    if dialect == Dialect::Flink && CLOCK_UNITS.contains(&unit) {
        return Ok(binary(time, op, call(EXACT_INTERVAL, vec![length], span)));
    }
    Ok(binary(time, op, length))
}

/// Rewrites the periods of `(a, b) OVERLAPS (c, d)` to rows, because DataFusion binds only tuples of
/// columns and literals. The binder expands the predicate once it knows the types.
pub(in crate::resolve) fn rewrite_overlaps(expr: &Expr) -> Option<Result<Expr, SqlError>> {
    let Expr::BinaryOp { left, op: BinaryOperator::Overlaps, right } = expr else { return None };
    // The expansion copies its operands, so nesting would make it exponential.
    let find = |part: &Expr| match part {
        Expr::BinaryOp { op: BinaryOperator::Overlaps, .. } => ControlFlow::Break(()),
        _ => ControlFlow::Continue(()),
    };
    if [left, right].iter().any(|period| visit_expressions(&***period, find).is_break()) {
        let error = unsupported(expr.span(), "OVERLAPS within OVERLAPS is not supported");
        return Some(Err(error.with_help("compute the inner one in a subquery")));
    }
    let row = |period: &Expr| match period {
        Expr::Tuple(bounds) => Box::new(call("row", bounds.clone(), period.span())),
        other => Box::new(other.clone()),
    };
    Some(Ok(Expr::BinaryOp { left: row(left), op: BinaryOperator::Overlaps, right: row(right) }))
}
