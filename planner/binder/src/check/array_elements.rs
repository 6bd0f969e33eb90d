//! Rejects an array of strings that a function would combine or compare with numbers. DataFusion
//! would convert the elements, so that `'007'` silently became 7.

use arrow::datatypes::DataType;
use datafusion::common::DFSchema;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable};
use rainstorm_core::wording::type_sql;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};

use super::types::span_of;

/// Checks a call of the function with this SQL name.
///
/// # Errors
/// `Type`, if an array has strings where another array or an element has numbers.
pub(crate) fn check_array_elements(function: &str, args: &[Expr], schema: &DFSchema) -> Result<()> {
    let types = args.iter().map(|arg| arg.get_type(schema)).collect::<Result<Vec<_>>>();
    // Other type errors are reported by a later check.
    let Ok(types) = types else { return Ok(()) };
    let related = || (0..types.len()).filter(|index| holds_elements(function, *index));
    let is_converted = |index: &usize| {
        let own = &types[*index];
        matches!(own, DataType::List(_)) && related().any(|other| meets_number(own, &types[other]))
    };
    let Some(index) = related().find(is_converted) else { return Ok(()) };
    let names: Vec<String> = types.iter().map(type_sql).collect();
    let message = format!("{} does not take ({})", function.to_uppercase(), names.join(", "));
    let error = SqlError::at(SqlErrorCode::Type, span_of(&args[index]), message);
    Err(fail(error.with_help("cast the numbers to strings, or the strings to numbers")))
}

/// Returns whether an argument is an array or an element that shares its type with another one.
fn holds_elements(function: &str, index: usize) -> bool {
    match function.strip_prefix("array_") {
        Some("concat" | "except" | "has_all" | "has_any" | "intersect" | "union") => true,
        Some(
            "append" | "has" | "position" | "positions" | "prepend" | "remove" | "remove_all"
            | "remove_n",
        ) => index < 2,
        Some("replace" | "replace_all" | "replace_n") => index < 3,
        Some("resize") => index != 1,
        _ => false,
    }
}

/// Returns whether the first type has a string where the second has a number.
fn meets_number(own: &DataType, other: &DataType) -> bool {
    match (own, other) {
        (DataType::List(item), other) => meets_number(item.data_type(), other),
        (own, DataType::List(item)) => meets_number(own, item.data_type()),
        (DataType::Map(own, _), DataType::Map(other, _)) => {
            meets_number(own.data_type(), other.data_type())
        }
        (DataType::Struct(own), DataType::Struct(other)) => own
            .iter()
            .zip(other)
            .any(|(own, other)| meets_number(own.data_type(), other.data_type())),
        (own, other) => own.is_string() && other.is_numeric(),
    }
}
