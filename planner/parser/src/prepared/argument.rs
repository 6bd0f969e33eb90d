//! Converts the arguments of EXECUTE to the values of parameters.

use arrow::array::{Array, AsArray as _};
use arrow::datatypes::{DataType, IntervalMonthDayNanoType, IntervalUnit};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;

use super::{Value, ValueType};

impl Value {
    /// Returns the SQL that converts an expression to the type of this value.
    #[doc(hidden)]
    #[must_use]
    pub fn conversion_of(&self, expression: &str) -> String {
        let name = |kind: ValueType| if kind == ValueType::Float { "REAL" } else { kind.name() };
        match self {
            // No cast keeps all digits or units. The text of the result is converted instead.
            Self::Scalar(ValueType::Unknown | ValueType::Decimal | ValueType::Interval, _)
            | Self::Array(ValueType::Decimal | ValueType::Interval, _) => format!("({expression})"),
            Self::Scalar(kind, _) => format!("CAST({expression} AS {})", name(*kind)),
            Self::Array(kind, _) => format!("CAST({expression} AS ARRAY<{}>)", name(*kind)),
        }
    }

    /// Returns the NULL of a type, unless no parameter can have that type.
    #[doc(hidden)]
    pub fn null_of(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::List(element) => Self::Array(ValueType::of(element.data_type())?, None),
            scalar => Self::Scalar(ValueType::of(scalar)?, None),
        })
    }

    /// Returns a value of the same type with the first element of an array.
    #[doc(hidden)]
    pub fn with_first_of(&self, values: &dyn Array) -> Result<Self, ArrowError> {
        Ok(match self {
            Self::Scalar(kind, _) => Self::Scalar(*kind, text_of(values, 0)?),
            Self::Array(kind, _) if values.logical_null_count() > 0 => Self::Array(*kind, None),
            Self::Array(kind, _) => {
                let lists = values.as_list_opt::<i32>();
                let missing = || ArrowError::CastError("expected an array".to_owned());
                let elements = lists.ok_or_else(missing)?.value(0);
                let texts = (0..elements.len()).map(|index| text_of(&elements, index));
                Self::Array(*kind, Some(texts.collect::<Result<_, _>>()?))
            }
        })
    }
}

impl ValueType {
    fn of(data_type: &DataType) -> Option<Self> {
        Some(match data_type {
            DataType::Null => Self::Unknown,
            DataType::Boolean => Self::Boolean,
            DataType::Int8 | DataType::Int16 => Self::SmallInt,
            DataType::Int32 => Self::Int,
            integer if integer.is_integer() => Self::BigInt,
            DataType::Float32 => Self::Float,
            DataType::Float64 => Self::Double,
            DataType::Decimal128(..) | DataType::Decimal256(..) => Self::Decimal,
            string if string.is_string() => Self::String,
            DataType::Binary | DataType::BinaryView => Self::Bytes,
            DataType::Date32 => Self::Date,
            DataType::Time32(_) | DataType::Time64(_) => Self::Time,
            DataType::Timestamp(_, None) => Self::Timestamp,
            DataType::Timestamp(_, Some(_)) => Self::Instant,
            DataType::Interval(_) | DataType::Duration(_) => Self::Interval,
            _ => return None,
        })
    }
}

fn text_of(values: &dyn Array, index: usize) -> Result<Option<String>, ArrowError> {
    if values.logical_nulls().is_some_and(|nulls| nulls.is_null(index)) {
        return Ok(None);
    }
    Ok(Some(match values.data_type() {
        DataType::Interval(_) | DataType::Duration(_) => {
            let to = DataType::Interval(IntervalUnit::MonthDayNano);
            let intervals = arrow::compute::cast(values, &to)?;
            let value = intervals.as_primitive::<IntervalMonthDayNanoType>().value(index);
            let micros = value.nanoseconds / 1000;
            format!("{} months {} days {micros} microseconds", value.months, value.days)
        }
        DataType::Timestamp(..) => array_value_to_string(values, index)?.replacen('T', " ", 1),
        _ => array_value_to_string(values, index)?,
    }))
}
