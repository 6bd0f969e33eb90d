//! Casts function results to SQL types.
//!
//! Some of DataFusion's functions return Arrow types that no table column can have, such as
//! unsigned integers or times in nanoseconds. Rainstorm casts their results to the closest SQL
//! type.

mod aggregate;
mod scalar;
mod window;

use std::sync::Arc;

use arrow::array::{Array, ArrayRef};
use arrow::compute::{CastOptions, cast_with_options};
use arrow::datatypes::{DataType, Field, FieldRef, TimeUnit};
use arrow::error::ArrowError;
use datafusion::logical_expr::{AggregateUDF, ScalarUDF, WindowUDF};

pub(crate) use aggregate::sql_aggregate;
pub(crate) use scalar::sql_scalar;
pub(crate) use window::sql_window;

/// Scalar functions that return such types.
const SCALARS: &[&str] = &[
    "array_dims",
    "array_length",
    "array_ndims",
    "array_position",
    "array_positions",
    "cardinality",
    "make_time",
    "to_time",
];

/// Aggregate functions that return such types.
const AGGREGATES: &[&str] = &["approx_distinct", "regr_count"];

/// Window functions that return such types.
const WINDOWS: &[&str] = &["dense_rank", "ntile", "rank", "row_number"];

/// Window functions that return one value for many rows.
const REPEATING_WINDOWS: &[&str] = &["first_value", "last_value", "nth_value"];

/// Wraps a scalar function if its result needs the cast.
pub(crate) fn wrap_scalar(udf: Arc<ScalarUDF>) -> Arc<ScalarUDF> {
    if SCALARS.contains(&udf.name()) { sql_scalar(udf) } else { udf }
}

/// Wraps an aggregate function if its result needs the cast.
pub(crate) fn wrap_aggregate(udf: Arc<AggregateUDF>) -> Arc<AggregateUDF> {
    if AGGREGATES.contains(&udf.name()) { sql_aggregate(udf) } else { udf }
}

/// Wraps a window function if its results need the cast, or must count against the memory limit.
pub(crate) fn wrap_window(udf: Arc<WindowUDF>) -> Arc<WindowUDF> {
    let is_needed = WINDOWS.contains(&udf.name()) || REPEATING_WINDOWS.contains(&udf.name());
    if is_needed { sql_window(udf) } else { udf }
}

/// Returns the Arrow type that represents the SQL type closest to `data_type`.
#[must_use]
pub fn sql_type(data_type: &DataType) -> DataType {
    match data_type {
        DataType::UInt8 => DataType::Int16,
        DataType::UInt16 => DataType::Int32,
        DataType::UInt32 | DataType::UInt64 => DataType::Int64,
        DataType::Float16 => DataType::Float32,
        DataType::Utf8 | DataType::LargeUtf8 => DataType::Utf8View,
        DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
            DataType::Binary
        }
        DataType::Decimal32(precision, scale) | DataType::Decimal64(precision, scale) => {
            DataType::Decimal128(*precision, *scale)
        }
        DataType::Date64 => DataType::Timestamp(TimeUnit::Millisecond, None),
        DataType::Time32(_) | DataType::Time64(_) => DataType::Time32(TimeUnit::Millisecond),
        DataType::Timestamp(TimeUnit::Second, None) => {
            DataType::Timestamp(TimeUnit::Millisecond, None)
        }
        DataType::Timestamp(unit, Some(_)) => rainstorm_core::time::instant_type(*unit),
        DataType::Dictionary(_, values) => sql_type(values),
        DataType::List(item) | DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
            DataType::List(sql_field(item))
        }
        DataType::Struct(fields) => DataType::Struct(fields.iter().map(sql_field).collect()),
        DataType::Map(entries, sorted) => DataType::Map(sql_field(entries), *sorted),
        other => other.clone(),
    }
}

fn sql_field(field: &FieldRef) -> FieldRef {
    let data_type = sql_type(field.data_type());
    Arc::new(Field::clone(field).with_data_type(data_type))
}

/// Casts values to their planned type.
///
/// # Errors
/// A value does not fit, such as a count beyond BIGINT.
fn cast_to_planned(values: &ArrayRef, planned: &DataType) -> Result<ArrayRef, ArrowError> {
    if values.data_type() == planned {
        return Ok(Arc::clone(values));
    }
    cast_with_options(values, planned, &CastOptions { safe: false, ..CastOptions::default() })
}
