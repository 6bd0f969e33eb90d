//! Flink's casts to DATE, TIME and TIMESTAMP.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Int64Array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, TimeUnit};
use arrow::error::ArrowError;
use rainstorm_core::condition::Condition;
use rainstorm_core::wording::type_sql;

use crate::internal::floor_cast::floor_cast;
use crate::scalar::datetime::java_pattern::Style;
use crate::scalar::datetime::parsing::StandardForm;

/// Returns whether Flink converts between two types differently than Arrow.
pub(super) fn differs(from: &DataType, to: &DataType) -> bool {
    match to {
        DataType::Date32 | DataType::Time32(_) => from.is_string(),
        DataType::Timestamp(_, None) => from.is_string() || matches!(from, DataType::Time32(_)),
        _ => false,
    }
}

/// Converts values for which [`differs`] holds. If `is_try`, an invalid string becomes NULL.
pub(super) fn convert(
    values: &ArrayRef,
    to: &DataType,
    is_try: bool,
) -> Result<ArrayRef, ArrowError> {
    if let DataType::Time32(unit) = values.data_type() {
        // The date is 1970-01-01.
        let counts = cast(values, &DataType::Int64)?;
        return floor_cast(&cast(&counts, &DataType::Timestamp(*unit, None))?, to);
    }
    let (form, unit) = match to {
        DataType::Timestamp(unit, _) => (StandardForm::timestamp(Style::JavaTime)?, *unit),
        DataType::Time32(unit) => (StandardForm::time()?, *unit),
        _ => (StandardForm::date()?, TimeUnit::Second),
    };
    let parse = |text: Option<&str>| {
        let count = text.and_then(|text| form.parse(text)?.count(unit));
        match text {
            Some(text) if count.is_none() && !is_try => {
                let message = format!("cannot cast '{text}' to {}", type_sql(to));
                Err(Condition::InvalidTime.arrow_error(message))
            }
            _ => Ok(count),
        }
    };
    let texts = cast(values, &DataType::Utf8View)?;
    let counts = texts.as_string_view().iter().map(parse).collect::<Result<Int64Array, _>>()?;
    let counts: ArrayRef = Arc::new(counts);
    cast(&cast(&counts, &DataType::Timestamp(unit, None))?, to)
}
