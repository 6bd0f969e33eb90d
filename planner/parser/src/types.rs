//! SQL types as declared, with the lengths and precisions that Arrow's types do not record.

use datafusion::common::ScalarValue;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, lit};
use rainstorm_functions::Registry;

#[doc(hidden)]
pub use rainstorm_catalog::{input_function, text_sql};
pub use rainstorm_core::wording::{identifier_sql, type_sql};

/// Returns the length in `VARCHAR(n)` or `CHAR(n)`, and the function that enforces it.
#[doc(hidden)]
pub fn character_limit(text: &str) -> Option<(&'static str, u64)> {
    let (name, length) = text.strip_suffix(')')?.split_once('(')?;
    let function = match name {
        "VARCHAR" => "left",
        "CHAR" => "rpad",
        _ => return None,
    };
    Some((function, length.parse().ok()?))
}

/// Returns the length in a declared type such as `CHAR(3)` or `VARBINARY(3)`.
#[doc(hidden)]
pub fn declared_length(text: &str) -> Option<u64> {
    let (name, length) = text.strip_suffix(')')?.split_once('(')?;
    let has_length = matches!(name, "CHAR" | "VARCHAR" | "BINARY" | "VARBINARY");
    has_length.then(|| length.parse().ok()).flatten()
}

/// Returns the resolution of a declared timestamp type in nanoseconds, if it is coarser than that
/// of its Arrow type.
#[doc(hidden)]
pub fn coarser_unit(text: &str) -> Option<u64> {
    let digits = text
        .strip_suffix(')')?
        .split_once('(')
        .filter(|(name, _)| matches!(*name, "TIMESTAMP" | "TIMESTAMP_LTZ"));
    let digits = digits?.1.parse::<u32>().ok()?;
    (digits % 3 != 0 || digits == 0).then(|| 10_u64.pow(9 - digits.min(9)))
}

/// Truncates a value to the precision of a column declared as `TIMESTAMP(n)`. Values of other types
/// are unchanged.
///
/// # Errors
/// If the registry lacks `date_bin`.
#[doc(hidden)]
pub fn with_declared_digits(value: Expr, declared: &str, functions: &Registry) -> Result<Expr> {
    let Some(unit) = coarser_unit(declared) else { return Ok(value) };
    let width = ScalarValue::new_interval_mdn(0, 0, unit.cast_signed());
    Ok(functions.udf("date_bin")?.call(vec![lit(width), value]))
}
