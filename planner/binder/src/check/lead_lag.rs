//! Validates the default argument of LEAD and LAG.

use arrow::datatypes::DataType;
use datafusion::common::{DFSchema, ScalarValue};
use datafusion::error::Result;
use datafusion::logical_expr::type_coercion::binary::comparison_coercion;
use datafusion::logical_expr::{Expr, ExprSchemable};
use rainstorm_core::wording::type_sql;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

use super::constants::constant_value;

/// Rejects a default that the value's type cannot represent. DataFusion would cast it only when it
/// is first needed, and would truncate it.
///
/// # Errors
/// `Type`
pub(crate) fn check_default(name: &str, args: &[Expr], schema: &DFSchema) -> Result<()> {
    let [value, _, default] = args else { return Ok(()) };
    if !matches!(name, "lead" | "lag") {
        return Ok(());
    }
    let name = name.to_uppercase();
    let refused = |message: String, help: String| {
        Err(fail(SqlError::at(SqlErrorCode::Type, Span::empty(), message).with_help(help)))
    };
    let (to, from) = (value.get_type(schema)?, default.get_type(schema)?);
    let fits = match constant_value(default) {
        Some(constant) => constant.is_null() || keeps(&constant, &to),
        None if from.is_string() || to.is_string() => from.is_string() && to.is_string(),
        None => comparison_coercion(&from, &to).as_ref() == Some(&to),
    };
    if from == to || fits {
        return Ok(());
    }
    let (from, to) = (type_sql(&from), type_sql(&to));
    let message = format!("{name} returns {to}, but its default is {from}");
    refused(message, "cast both to the same type".to_owned())
}

/// Returns whether a constant keeps its value when it is cast to another type.
fn keeps(constant: &ScalarValue, to: &DataType) -> bool {
    let from = constant.data_type();
    let is_number =
        |data_type: &DataType| data_type.is_numeric() || *data_type == DataType::Boolean;
    if from.is_string() != to.is_string() && (is_number(&from) || is_number(to)) {
        return false;
    }
    let Ok(cast) = constant.cast_to(to) else { return false };
    // A time has many string forms, and nothing can be cast back to an untyped array.
    from.is_string() || cast.cast_to(&from).map_or(!is_number(&from), |back| back == *constant)
}
