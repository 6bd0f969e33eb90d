//! JSON_VALUE: `json_value(document, path [, on_empty, default, on_error, default])`. The defaults
//! have the type of the result.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, BooleanArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::compute::kernels::zip::zip;
use arrow::datatypes::DataType;
use datafusion::common::exec_err;
use datafusion::error::Result;
use datafusion::logical_expr::{ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::json::number::{is_normalized, write_normalized, write_plain};
use rainstorm_core::json::scan::Kind;
use rainstorm_core::json::string::unquoted;
use rainstorm_core::wording::{shortened, type_sql};

use super::lookup::{Absence, check_path, for_each_value};
use super::{TEXT, as_text, clause};
use crate::udf::SimpleUdf;

const ON_EMPTY: usize = 2;
const ON_ERROR: usize = 4;

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    vec![
        SimpleUdf::coercing("json_value", coerce, returns, json_value)
            .checking(1, check_path)
            .udf(),
    ]
}

fn coerce(found: &[DataType]) -> Option<Vec<DataType>> {
    match found {
        [_, _] => found.iter().map(as_text).collect(),
        [document, path, _, result, _, _] => {
            let result = as_text(result).unwrap_or_else(|| result.clone());
            Some(vec![as_text(document)?, as_text(path)?, TEXT, result.clone(), TEXT, result])
        }
        _ => None,
    }
}

fn returns(types: &[DataType]) -> DataType {
    types.get(ON_EMPTY + 1).filter(|it| as_text(it).is_none()).cloned().unwrap_or(TEXT)
}

fn json_value(args: &ScalarFunctionArgs) -> Result<ArrayRef> {
    let (rows, wanted) = (args.number_rows, args.return_type());
    let fails_on_empty = clause(args, ON_EMPTY, "NULL")? == "ERROR";
    let fails_on_error = clause(args, ON_ERROR, "NULL")? == "ERROR";
    let (mut is_empty, mut is_error) = (vec![false; rows], vec![false; rows]);
    let (mut texts, mut buffer) = (StringViewBuilder::with_capacity(rows), String::new());
    for_each_value(args, |row, value, mode| {
        let value = value.filter(|value| !matches!(value, Ok("null")));
        let is_lax = mode.is_lax && !mode.is_standard;
        let text = value.map(|value| scalar_text(value?, is_lax, wanted, &mut buffer));
        match text {
            Some(Err(it @ Absence::Empty)) if fails_on_empty => return Err(it.failure(args, row)),
            Some(Err(it @ Absence::Error(_))) if fails_on_error => {
                return Err(it.failure(args, row));
            }
            Some(Err(Absence::Empty)) => is_empty[row] = true,
            Some(Err(Absence::Error(_))) => is_error[row] = true,
            Some(Ok(_)) | None => {}
        }
        texts.append_option(text.and_then(Result::ok));
        Ok(())
    })?;
    let texts = texts.finish();
    let values = cast(&texts, wanted)?;
    if values.null_count() > texts.null_count() {
        for row in (0..rows).filter(|row| values.is_null(*row) && texts.is_valid(*row)) {
            if fails_on_error {
                let text = shortened(texts.value(row));
                return exec_err!("the JSON value '{text}' is not a valid {}", type_sql(wanted));
            }
            is_error[row] = true;
        }
    }
    with_default(args, ON_ERROR, is_error, with_default(args, ON_EMPTY, is_empty, values)?)
}

/// Returns the text of a scalar, in a form that Arrow can cast to the type `wanted`.
#[inline]
fn scalar_text<'a>(
    value: &'a str,
    is_lax: bool,
    wanted: &DataType,
    buffer: &'a mut String,
) -> Result<&'a str, Absence> {
    const MISMATCH: Absence = Absence::Error("has a value of another type at the path");
    match Kind::of(value) {
        Kind::Array | Kind::Object => {
            Err(Absence::by_mode(is_lax, "has an array or object at the path"))
        }
        // Arrow takes a string without digits for a decimal zero.
        Kind::String if wanted.is_decimal() => Some(unquoted(value, buffer))
            .filter(|text| text.bytes().any(|byte| byte.is_ascii_digit()))
            .ok_or(MISMATCH),
        Kind::String => Ok(unquoted(value, buffer)),
        Kind::Number if wanted.is_temporal() => Err(MISMATCH),
        Kind::Number if !wanted.is_floating() => Ok(number_text(value, wanted, buffer)),
        Kind::Number | Kind::Boolean | Kind::Null => Ok(value),
    }
}

fn number_text<'a>(number: &'a str, wanted: &DataType, buffer: &'a mut String) -> &'a str {
    let mut text = number;
    if !is_normalized(number) {
        buffer.clear();
        let write = if wanted.is_numeric() { write_plain } else { write_normalized };
        write(number, buffer);
        text = buffer;
    }
    // Arrow rejects long fractions. Rounding needs only one digit more than the scale.
    if let DataType::Decimal128(_, scale) = wanted
        && let Some(point) = text.find('.').filter(|_| !text.contains(['e', 'E']))
    {
        return text.get(..point + 2 + usize::from(scale.unsigned_abs())).unwrap_or(text);
    }
    // `1.0` is an integer too.
    if wanted.is_integer() && text.ends_with('0') {
        return text.trim_end_matches('0').strip_suffix('.').unwrap_or(text);
    }
    text
}

/// Applies the DEFAULT of the clause at `index` to some rows.
fn with_default(
    args: &ScalarFunctionArgs,
    index: usize,
    applies: Vec<bool>,
    values: ArrayRef,
) -> Result<ArrayRef> {
    if clause(args, index, "NULL")? != "DEFAULT" || !applies.contains(&true) {
        return Ok(values);
    }
    let defaults = args.args[index + 1].to_array(args.number_rows)?;
    Ok(zip(&BooleanArray::from(applies), &defaults, &values)?)
}
