//! Adds and removes the spaces that pad a `char(n)`.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray as _, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use arrow::error::ArrowError;
use datafusion::common::{Result, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF};
use rainstorm_core::sql_type::map_arrow_leaf;

use crate::nested::map_leaves;
use crate::postgres::row::check_size;
use crate::udf::SimpleUdf;

/// `postgres_padded(value, length)` pads a string, or the strings of an array, with spaces.
pub const PADDED: &str = "postgres_padded";
/// `postgres_trimmed(value)` removes their trailing spaces.
pub const TRIMMED: &str = "postgres_trimmed";

pub(super) fn functions() -> Vec<Arc<ScalarUDF>> {
    let padded = |args: &ScalarFunctionArgs| {
        let length = modifier(args)? as usize;
        check_size(length)?;
        map_texts(&args.args[0].to_array(args.number_rows)?, &|text| {
            let missing = length.saturating_sub(text.chars().count());
            Ok((text.to_owned() + &" ".repeat(missing)).into())
        })
    };
    let trimmed = |args: &ScalarFunctionArgs| {
        let values = args.args[0].to_array(args.number_rows)?;
        map_texts(&values, &|text| Ok(text.trim_end_matches(' ').into()))
    };
    vec![
        SimpleUdf::coercing(PADDED, takes_texts, first_type, padded).udf(),
        SimpleUdf::coercing(TRIMMED, takes_texts, first_type, trimmed).udf(),
    ]
}

/// Takes strings or an array of them, and then any modifier.
pub(super) fn takes_texts(found: &[DataType]) -> Option<Vec<DataType>> {
    let (texts, modifiers) = found.split_first()?;
    Some([&[as_texts(texts)], modifiers].concat())
}

fn as_texts(data_type: &DataType) -> DataType {
    map_arrow_leaf(data_type, &|_| DataType::Utf8View)
}

pub(super) fn first_type(found: &[DataType]) -> DataType {
    found[0].clone()
}

/// Returns the constant length or number of digits that follows the value in a call.
pub(super) fn modifier(args: &ScalarFunctionArgs) -> Result<u64> {
    let value = match args.args.get(1) {
        Some(ColumnarValue::Scalar(value)) => value.cast_to(&DataType::UInt64)?,
        _ => ScalarValue::Null,
    };
    let ScalarValue::UInt64(Some(modifier)) = value else {
        return exec_err!("the length or the precision of a type must be a constant");
    };
    Ok(modifier)
}

/// Changes strings, or the strings of arrays.
pub(super) fn map_texts(
    values: &ArrayRef,
    change: &dyn Fn(&str) -> Result<Cow<'_, str>>,
) -> Result<ArrayRef> {
    let of_leaves = |values: &ArrayRef, to: &DataType| -> Result<ArrayRef, ArrowError> {
        let mut changed = StringViewBuilder::with_capacity(values.len());
        for text in cast(values, to)?.as_string_view() {
            changed.append_option(text.map(change).transpose()?);
        }
        Ok(Arc::new(changed.finish()))
    };
    Ok(map_leaves(&without_unused(values)?, &as_texts(values.data_type()), &of_leaves)?)
}

/// Drops the elements that a slice of arrays shares with other rows, because they may be invalid.
fn without_unused(values: &ArrayRef) -> Result<ArrayRef> {
    if !values.data_type().is_nested() {
        return Ok(Arc::clone(values));
    }
    let rows = arrow::array::UInt32Array::from_iter_values(0..values.len() as u32);
    Ok(arrow::compute::take(values, &rows, None)?)
}
