//! Conversions of single columns.

use std::sync::Arc;

use arrow::array::{
    ArrayRef, AsArray, Float32Array, Float64Array, PrimitiveArray, TimestampMillisecondArray,
};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Field, Float32Type, Float64Type, TimeUnit, TimestampMicrosecondType,
    TimestampMillisecondType, TimestampNanosecondType, TimestampSecondType,
};

use crate::{Error, Result};

/// Normalises zeros and NaNs, so that equal floats have equal bytes as well as equal hashes.
pub fn normalise(column: &ArrayRef) -> ArrayRef {
    match column.data_type() {
        DataType::Float64 => {
            let column: Float64Array = column
                .as_primitive::<Float64Type>()
                .unary(|value| if value.is_nan() { f64::NAN } else { value + 0.0 });
            Arc::new(column)
        }
        DataType::Float32 => {
            let column: Float32Array = column
                .as_primitive::<Float32Type>()
                .unary(|value| if value.is_nan() { f32::NAN } else { value + 0.0 });
            Arc::new(column)
        }
        _ => Arc::clone(column),
    }
}

/// Returns a timestamp column in milliseconds, rounded down. Milliseconds are not copied.
///
/// # Errors
/// `Internal` if the column is not a timestamp.
pub fn milliseconds(column: &ArrayRef) -> Result<TimestampMillisecondArray> {
    let DataType::Timestamp(unit, _) = column.data_type() else {
        return Err(Error::Internal(format!(
            "the event time has type {}, not a timestamp",
            column.data_type()
        )));
    };
    let times: PrimitiveArray<TimestampMillisecondType> = match unit {
        TimeUnit::Second => column
            .as_primitive::<TimestampSecondType>()
            .unary(|seconds: i64| seconds.saturating_mul(1_000)),
        TimeUnit::Millisecond => column.as_primitive().clone(),
        TimeUnit::Microsecond => column
            .as_primitive::<TimestampMicrosecondType>()
            .unary(|micros: i64| micros.div_euclid(1_000)),
        TimeUnit::Nanosecond => column
            .as_primitive::<TimestampNanosecondType>()
            .unary(|nanos: i64| nanos.div_euclid(1_000_000)),
    };
    Ok(times)
}

/// Casts a column to the type of `field`. Usually it already has that type, but nested types can
/// differ in their field names.
pub fn cast_to_field(column: ArrayRef, field: &Field) -> Result<ArrayRef> {
    if column.data_type() == field.data_type() {
        return Ok(column);
    }
    cast(&column, field.data_type()).map_err(|error| {
        Error::compute(format!("cast {} to its declared type", field.name()), error)
    })
}
