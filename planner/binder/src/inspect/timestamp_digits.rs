//! Infers the declared precision of timestamps, which Arrow's types round up to 3, 6 or 9 digits.
//!
//! A cast, a literal or a column of another precision is rounded down by a call of DATE_BIN. The
//! precision passes through the expressions that return or shift their operands.

use datafusion::common::{Column, ScalarValue};
use datafusion::logical_expr::{BinaryExpr, Expr, LogicalPlan};
use rainstorm_functions::{AS_WRITTEN, AT_TIME_ZONE, CAST_IN_ZONE, INSTANT_NEAR, sql_name};

use super::Measure;

/// The most fractional digits that a timestamp is declared with; `None` for NULL or if unknown.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct TimestampDigits(pub(crate) Option<u8>);

/// The measure of a timestamp that has all the digits of its unit.
const ALL: TimestampDigits = TimestampDigits(Some(9));

impl Measure for TimestampDigits {
    fn of_definition(expr: &Expr, column: &dyn Fn(&Column) -> Self) -> Self {
        let of = |expr: &Expr| Self::of_definition(expr, column);
        let of_call = |name: &str, args: &[Expr]| match (sql_name(name), args) {
            ("date_bin", [width, time, ..]) => digits_of_width(width).unwrap_or_else(|| of(time)),
            ("date_trunc" | "flink_floor_time" | "flink_ceil_time", [_, time, ..]) => of(time),
            (AT_TIME_ZONE, [time, _]) | (INSTANT_NEAR, [_, time, _]) => of(time),
            // An array of instants becomes one of local times before it is cast to a string.
            (CAST_IN_ZONE, [times, Expr::Literal(ScalarValue::List(_), _), _]) => of(times),
            ("coalesce" | "nvl" | "ifnull" | "greatest" | "least" | "make_array", _) => {
                args.iter().map(of).fold(Self::default(), Self::either)
            }
            (
                AS_WRITTEN | "nullif" | "min" | "max" | "first_value" | "last_value" | "lag"
                | "lead" | "array_element" | "element",
                [time, ..],
            ) => of(time),
            _ => ALL,
        };
        match expr {
            Expr::Alias(alias) => of(&alias.expr),
            Expr::Column(name) => Self(column(name).0.or(ALL.0)),
            Expr::Literal(value, _) if value.is_null() => Self::default(),
            Expr::BinaryExpr(BinaryExpr { left, right, .. }) => {
                let is_interval =
                    matches!(**left, Expr::Literal(ScalarValue::IntervalMonthDayNano(_), _));
                of(if is_interval { right } else { left })
            }
            Expr::Case(case) => {
                let results = case.when_then_expr.iter().map(|(_, then)| then);
                results.chain(&case.else_expr).map(|it| of(it)).fold(Self::default(), Self::either)
            }
            Expr::ScalarFunction(call) => of_call(call.name(), &call.args),
            Expr::AggregateFunction(call) => of_call(call.func.name(), &call.params.args),
            Expr::WindowFunction(call) => of_call(call.fun.name(), &call.params.args),
            _ => ALL,
        }
    }

    fn either(self, other: Self) -> Self {
        Self(self.0.max(other.0))
    }

    fn other_definitions(node: &LogicalPlan, index: usize) -> Vec<&Expr> {
        let calls = match node {
            LogicalPlan::Values(values) => {
                return values.values.iter().map(|row| &row[index]).collect();
            }
            LogicalPlan::Aggregate(aggregate) => &aggregate.aggr_expr,
            LogicalPlan::Window(window) => &window.window_expr,
            _ => return Vec::new(),
        };
        // The calls are the last columns.
        let call = (index + calls.len()).checked_sub(node.schema().fields().len());
        call.map(|call| &calls[call]).into_iter().collect()
    }
}

/// Returns the digits that remain after rounding to a second or to a power of ten below it.
fn digits_of_width(width: &Expr) -> Option<TimestampDigits> {
    let Expr::Literal(ScalarValue::IntervalMonthDayNano(Some(width)), _) = width else {
        return None;
    };
    let digits = (0..9).find(|digits| width.nanoseconds == 10_i64.pow(9 - u32::from(*digits)));
    digits.filter(|_| width.months == 0 && width.days == 0).map(|it| TimestampDigits(Some(it)))
}
