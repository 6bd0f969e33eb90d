//! The names of the internal functions that stand for SQL syntax.
//!
//! The planner replaces operators and casts with calls of these functions, and messages show the
//! calls as the user wrote them. `function` implements them; the names are here so that `wording`
//! does not depend on it. Shipped plans and operator ids contain the names, so they must not
//! change.

use datafusion::logical_expr::Operator;

/// `as_written(value, text)` returns `value`. `text` keeps a cast visible in the name that
/// DataFusion derives for the expression.
pub const AS_WRITTEN: &str = "as_written";

/// `join_key(value, substitute)` returns `value`. If a view skips the row's error, the key is `substitute`.
pub const JOIN_KEY: &str = "join_key";
/// `assign(value, typed NULL, table, column)` casts a value for INSERT, by the assignment rules of
/// the SQL standard. Fractions are rounded or truncated as by CAST. A value that does not fit is an
/// error that names the table and the column.
pub const ASSIGN: &str = "assign";
/// Like [`ASSIGN`], for floats that become decimals. It reads their shortest digits.
#[doc(hidden)]
pub const ASSIGN_V4: &str = "assign_v4";
/// `cast_v2(value, typed NULL, is_try, wraps, digits)` is a cast that also parses exponents in
/// decimals. The options are the fields of `Conversion`.
pub const CAST_V2: &str = "cast_v2";
/// Like [`CAST_V2`], by Flink's rules.
pub const FLINK_CAST: &str = "flink_cast";
/// `checked_chain('+-', a, b, c)` computes `a + b - c` from left to right, with overflow checks.
pub const CHECKED_CHAIN: &str = "checked_chain";
/// `checked_concat(strings…)` is `||` with a size check.
pub const CHECKED_CONCAT: &str = "checked_concat";
/// `decimal_chain_v2('*/', a, b, c)` computes `a * b / c` with the decimal types of version 2.
pub const DECIMAL_CHAIN_V2: &str = "decimal_chain_v2";
/// Like [`DECIMAL_CHAIN_V2`], with Flink's types.
pub const FLINK_DECIMAL_CHAIN: &str = "flink_decimal_chain";
/// The functions whose first argument lists the operators between the others.
pub(super) const CHAINS: [&str; 3] = [CHECKED_CHAIN, DECIMAL_CHAIN_V2, FLINK_DECIMAL_CHAIN];
/// `equal_floats(value)` replaces -0.0 with 0.0 and every NaN with the canonical NaN.
pub const EQUAL_FLOATS: &str = "equal_floats";
/// `equal_nans(value)` normalizes NaN only, for comparisons and for functions that return one of
/// their arguments. A computed NaN has the sign bit set and would sort below all numbers.
pub const EQUAL_NANS: &str = "equal_nans";
/// `interval_times(interval, integer)` multiplies each field of an interval.
pub const INTERVAL_TIMES: &str = "interval_times";
/// `rename_fields(value, typed NULL)` gives the fields of `value` the names that the type of the
/// NULL has at the same positions. Values and their types do not change.
pub const RENAME_FIELDS: &str = "rename_fields";
/// `sort_key(value, descending, nulls_first)` returns bytes, never NULL, that sort as the value
/// does in that order.
pub const SORT_KEY: &str = "sort_key";
/// `staged(description, steps, typed NULL, arguments…)` evaluates a deeply nested expression step
/// by step.
pub const STAGED: &str = "staged";
/// `to_coarser_time(value, typed NULL)` casts to the type of the NULL, rounding timestamps down
/// where they lose precision.
pub const TO_COARSER: &str = "to_coarser_time";
/// `cast_in_zone(value, typed NULL, zone)` casts to the type of the NULL. Instants are converted to
/// and from local time in the zone.
pub const CAST_IN_ZONE: &str = "cast_in_zone";
/// Like [`CAST_IN_ZONE`], for TRY_CAST.
pub const TRY_CAST_IN_ZONE: &str = "try_cast_in_zone";
/// `add_in_zone(instant, interval, zone)` adds months and days in the zone's calendar.
pub const ADD_IN_ZONE: &str = "add_in_zone";
/// `instant_near(local time, instant, zone)` converts a local time to an instant. A repeated local
/// time takes the offset of the second argument.
pub const INSTANT_NEAR: &str = "instant_near";
/// `at_time_zone(time, zone)` converts an instant to local time, and a local time to an instant.
pub const AT_TIME_ZONE: &str = "at_time_zone";
/// Like [`AT_TIME_ZONE`], but a local time becomes a zoned timestamp in nanoseconds.
pub const WITH_TIME_ZONE: &str = "with_time_zone";
/// `as_instant(time, zone)` converts a local time to an instant in nanoseconds. It keeps an instant.
pub const AS_INSTANT: &str = "as_instant";
/// The name of the function that returns 1 for `+I` and `+U`, and -1 for `-U` and `-D`. Any other
/// value is an error.
pub const CHANGE_WEIGHT: &str = "change_weight";
/// The SUM whose integer result wraps around on overflow. A setting selects it.
pub const WRAPPING_SUM: &str = "wrapping_sum";
/// The SUM that returns its full-width total. It is for partial results, which are not emitted.
pub const WIDE_SUM: &str = "wide_sum";
/// The SUM of a sliding frame of floats that rounds only its result.
pub const EXACT_SUM: &str = "exact_sum";
/// Like [`EXACT_SUM`], for AVG.
pub const EXACT_AVG: &str = "exact_avg";

pub const CHECKED_ADD: &str = "checked_add";
pub const CHECKED_SUBTRACT: &str = "checked_subtract";
pub const CHECKED_MULTIPLY: &str = "checked_multiply";
pub const CHECKED_DIVIDE: &str = "checked_divide";
pub const CHECKED_NEGATE: &str = "checked_negate";

/// The function for each `value op ANY(array)`.
pub const ANY_FUNCTIONS: &[(Operator, &str)] = &[
    (Operator::Eq, "eq_any"),
    (Operator::NotEq, "ne_any"),
    (Operator::Lt, "lt_any"),
    (Operator::LtEq, "le_any"),
    (Operator::Gt, "gt_any"),
    (Operator::GtEq, "ge_any"),
];

/// Returns the comparison operator of an ANY function, such as `=` for `eq_any`.
#[must_use]
pub fn operator_of(function: &str) -> Option<Operator> {
    ANY_FUNCTIONS.iter().find(|(_, name)| *name == function).map(|(op, _)| *op)
}

/// Returns the SQL name of an aggregate function: `sum` for the internal variants of SUM, and so on.
#[must_use]
pub fn aggregate_name(function: &str) -> &str {
    match function {
        WRAPPING_SUM | WIDE_SUM | EXACT_SUM => "sum",
        EXACT_AVG => "avg",
        other => other,
    }
}

/// Returns the operator that a checked arithmetic function stands for.
pub(super) fn arithmetic_operator(function: &str) -> Option<Operator> {
    match function {
        CHECKED_ADD => Some(Operator::Plus),
        CHECKED_SUBTRACT | CHECKED_NEGATE => Some(Operator::Minus),
        CHECKED_MULTIPLY => Some(Operator::Multiply),
        CHECKED_DIVIDE => Some(Operator::Divide),
        _ => None,
    }
}

/// Decodes one character of the first argument of [`CHECKED_CHAIN`].
pub const fn chain_operator(symbol: char) -> Option<Operator> {
    match symbol {
        '+' => Some(Operator::Plus),
        '-' => Some(Operator::Minus),
        '*' => Some(Operator::Multiply),
        '/' => Some(Operator::Divide),
        '%' => Some(Operator::Modulo),
        _ => None,
    }
}
