//! Rewrites AT TIME ZONE, literals of instants, and the functions that read the local clock.

use datafusion::arrow::datatypes::{DataType, IntervalMonthDayNano, TimeUnit};
use datafusion::error::Result;
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_core::time::{Zone, instant_type};
use rainstorm_functions::{AS_INSTANT, AT_TIME_ZONE, WITH_TIME_ZONE};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::parse::interval::of_parts;
use rainstorm_parser::parse::{call, cast, is_instant_literal, named_type};
use rainstorm_parser::visit::change_expressions;
use sqlparser::ast::{Expr, Function, FunctionArguments, Spanned, TypedString, Value, VisitMut};

/// Rewrites the expressions in a part of a statement.
///
/// # Errors
/// If AT TIME ZONE names no zone.
pub(super) fn rewrite(node: &mut impl VisitMut, semantics: Semantics) -> Result<()> {
    if semantics.version < SemanticsVersion::V2 {
        return Ok(());
    }
    change_expressions(node, join_conversions);
    let mut result = Ok(());
    change_expressions(node, |expr| match expr {
        Expr::AtTimeZone { timestamp, time_zone } => match zone_of(time_zone) {
            Some(Ok(_)) => *expr = at_time_zone(timestamp, time_zone, semantics),
            Some(Err(error)) => result = Err(fail(error)),
            None => {}
        },
        Expr::TypedString(literal) if is_instant_literal(literal) => {
            *expr = instant_literal(literal, semantics);
        }
        Expr::Function(function) if semantics.zone != Zone::UTC => {
            if let Some(local) = local_clock(function) {
                *expr = local;
            }
        }
        _ => {}
    });
    result
}

/// Returns the zone that a string literal names.
fn zone_of(name: &Expr) -> Option<Result<Zone, SqlError>> {
    let Expr::Value(value) = name else { return None };
    let Value::SingleQuotedString(text) = &value.value else { return None };
    Some(text.parse::<Zone>().map_err(|error| {
        SqlError::at(SqlErrorCode::Type, value.span, error.to_string())
            .with_help("use a zone such as 'Europe/Berlin' or '+02:00'")
    }))
}

/// In a UTC session, a local time becomes a zoned timestamp, as it did in release 0.1.0.
fn at_time_zone(time: &Expr, zone: &Expr, semantics: Semantics) -> Expr {
    let function = if semantics.zone == Zone::UTC { WITH_TIME_ZONE } else { AT_TIME_ZONE };
    call(function, vec![time.clone(), zone.clone()], time.span())
}

/// Makes `t AT TIME ZONE 'UTC' AT TIME ZONE zone` convert from UTC to local time, even if `t` is an
/// instant already. Release 0.1.0 needed this form for every `t`.
fn join_conversions(expr: &mut Expr) {
    let Expr::AtTimeZone { timestamp: inner, .. } = expr else { return };
    let mut first = &mut **inner;
    while let Expr::Nested(nested) = first {
        first = nested;
    }
    if let Expr::AtTimeZone { timestamp, time_zone } = first
        && matches!(zone_of(time_zone), Some(Ok(Zone::UTC)))
    {
        let arguments = vec![(**timestamp).clone(), (**time_zone).clone()];
        *first = call(AS_INSTANT, arguments, timestamp.span());
    }
}

/// Returns LOCALTIMESTAMP, CURRENT_DATE and their like as a cast of the current instant.
fn local_clock(function: &Function) -> Option<Expr> {
    let data_type = match function.name.to_string().to_lowercase().as_str() {
        "localtimestamp" => DataType::Timestamp(TimeUnit::Millisecond, None),
        "current_date" | "today" => DataType::Date32,
        "current_time" | "localtime" => DataType::Time32(TimeUnit::Millisecond),
        _ => return None,
    };
    let has_arguments =
        matches!(&function.args, FunctionArguments::List(list) if !list.args.is_empty());
    (!has_arguments)
        .then(|| cast(call("now", Vec::new(), function.name.span()), named_type(&data_type)))
}

/// Gives a literal the precision that it is written with, at least milliseconds. Without an offset
/// it is local time, or UTC in the Flink dialect.
fn instant_literal(literal: &TypedString, semantics: Semantics) -> Expr {
    let text = literal.value.to_string();
    let fraction = text.split_once('.').map_or("", |(_, fraction)| fraction);
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count().min(9) as u32;
    let unit = match digits {
        0..=3 => TimeUnit::Millisecond,
        4..=6 => TimeUnit::Microsecond,
        _ => TimeUnit::Nanosecond,
    };
    let value = Expr::Value(literal.value.clone());
    if !semantics.is_flink() {
        return cast(value, named_type(&instant_type(unit)));
    }
    let utc = Expr::value(Value::SingleQuotedString(Zone::UTC.to_string()));
    let span = literal.value.span;
    // DATE_BIN records the precision, which a cast to STRING shows.
    let width = of_parts(IntervalMonthDayNano::new(0, 0, 10_i64.pow(9 - digits)), span);
    let time = cast(value, named_type(&DataType::Timestamp(unit, None)));
    let local = call("date_bin", vec![width, time], span);
    call(AT_TIME_ZONE, vec![local, utc], span)
}
