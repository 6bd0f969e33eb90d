//! Casts to numbers and to BOOLEAN.

use std::fmt::Write;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BooleanArray, Decimal128Array, Float32Array, Float64Array,
    Int64Array, StringViewArray,
};
use arrow::compute::cast;
use arrow::datatypes::{
    DataType, Decimal128Type, Float64Type, Int8Type, Int16Type, Int32Type, Int64Type,
};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;
use rainstorm_core::condition::Condition;
use rainstorm_core::semantics::Dialect;
use rainstorm_core::wording::type_sql;

use super::{Conversion, parsing};

/// The most digits that a DOUBLE always represents exactly.
const EXACT_DIGITS: u8 = 15;

/// Returns whether Flink converts a type to a number or a boolean differently than Arrow.
pub(super) fn differs(from: &DataType, to: &DataType, wraps: bool) -> bool {
    match (from, to) {
        _ if from.is_string() => to.is_numeric() || *to == DataType::Boolean,
        (DataType::Decimal128(..), DataType::Boolean) => true,
        (DataType::Decimal128(precision, _), DataType::Float64) => *precision > EXACT_DIGITS,
        (_, DataType::Decimal128(..)) => from.is_floating() || *from == DataType::Boolean,
        _ if from.is_integer() && from.primitive_width() <= to.primitive_width() => false,
        _ => wraps && from.is_numeric() && to.is_signed_integer(),
    }
}

/// Converts values of types for which [`Conversion::differs`].
pub(super) fn convert(
    values: &ArrayRef,
    to: &DataType,
    conversion: Conversion,
) -> Result<ArrayRef, ArrowError> {
    let converted = if values.data_type().is_string() {
        parsed(cast(values, &DataType::Utf8View)?.as_string_view(), to, conversion.dialect)?
    } else {
        of_numbers(values, to)?
    };
    if conversion.is_try || converted.null_count() == values.null_count() {
        return Ok(converted);
    }
    let row = (0..values.len()).find(|row| values.is_valid(*row) && converted.is_null(*row));
    let value = array_value_to_string(values, row.unwrap_or_default())?;
    let to = type_sql(to);
    Err(if values.data_type().is_string() {
        Condition::InvalidText.arrow_error(format!("cannot cast '{value}' to {to}"))
    } else {
        Condition::OutOfRange.arrow_error(format!("cannot cast {value} to {to}"))
    })
}

/// Parses strings. Those that are invalid become NULL.
fn parsed(
    texts: &StringViewArray,
    to: &DataType,
    dialect: Dialect,
) -> Result<ArrayRef, ArrowError> {
    fn each<T, A: FromIterator<Option<T>>>(
        texts: &StringViewArray,
        parse: impl Fn(&str) -> Option<T>,
    ) -> A {
        texts.iter().map(|text| parse(text?)).collect()
    }
    Ok(match to {
        DataType::Boolean => Arc::new(each::<_, BooleanArray>(texts, parsing::boolean)),
        DataType::Float32 => Arc::new(each::<_, Float32Array>(texts, parsing::float::<f32>)),
        DataType::Float64 => Arc::new(each::<_, Float64Array>(texts, parsing::float::<f64>)),
        DataType::Decimal128(precision, scale) => {
            let mut numbers: Decimal128Array =
                each(texts, |text| parsing::decimal(text, *precision, *scale));
            if dialect == Dialect::Default && numbers.null_count() > texts.null_count() {
                // The default dialect also accepts whatever Arrow does.
                let lenient = cast(texts, to)?;
                let pairs = numbers.iter().zip(lenient.as_primitive::<Decimal128Type>());
                numbers = pairs.map(|(number, lenient)| number.or(lenient)).collect();
            }
            Arc::new(numbers.with_data_type(to.clone()))
        }
        _ => cast(&each::<_, Int64Array>(texts, parsing::integer), to)?,
    })
}

/// Converts numbers or booleans. Those that do not fit a DECIMAL become NULL.
fn of_numbers(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let mut text = String::new();
    Ok(match (values.data_type(), to) {
        (DataType::Boolean, _) => cast(&cast(values, &DataType::Int8)?, to)?,
        (_, DataType::Boolean) => cast(&cast(values, &DataType::Float64)?, to)?,
        // Both directions go through the decimal digits, so that each rounds only once.
        (DataType::Decimal128(_, scale), DataType::Float64) => {
            let numbers = values.as_primitive::<Decimal128Type>().iter().map(|number| {
                text.clear();
                write!(text, "{}e{}", number?, -scale).ok()?;
                text.parse::<f64>().ok()
            });
            Arc::new(numbers.collect::<Float64Array>())
        }
        (_, DataType::Decimal128(precision, scale)) => {
            let doubles = cast(values, &DataType::Float64)?;
            let numbers = doubles.as_primitive::<Float64Type>().iter().map(|number| {
                text.clear();
                write!(text, "{:e}", number?).ok()?;
                parsing::decimal(&text, *precision, *scale)
            });
            Arc::new(numbers.collect::<Decimal128Array>().with_data_type(to.clone()))
        }
        _ => wrapped(values, to)?,
    })
}

/// Converts numbers to integers as Java does: a float saturates at the range of INT or BIGINT, and
/// the high bits of an integer are dropped.
fn wrapped(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let wide: Int64Array = match values.data_type() {
        DataType::Decimal128(_, scale) => {
            let unit = 10_i128.pow(scale.unsigned_abs().into());
            values.as_primitive::<Decimal128Type>().unary(|number| (number / unit) as i64)
        }
        from if from.is_floating() => {
            let doubles = cast(values, &DataType::Float64)?;
            doubles.as_primitive::<Float64Type>().unary(|number| match to {
                DataType::Int64 => number as i64,
                _ => i64::from(number as i32),
            })
        }
        _ => cast(values, &DataType::Int64)?.as_primitive::<Int64Type>().clone(),
    };
    Ok(match to {
        DataType::Int8 => Arc::new(wide.unary::<_, Int8Type>(|number| number as i8)),
        DataType::Int16 => Arc::new(wide.unary::<_, Int16Type>(|number| number as i16)),
        DataType::Int32 => Arc::new(wide.unary::<_, Int32Type>(|number| number as i32)),
        _ => Arc::new(wide),
    })
}
