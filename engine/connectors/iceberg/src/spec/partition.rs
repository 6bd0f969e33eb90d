//! Partition specs and their transforms.

use std::fmt;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BinaryArray, Int32Array, StringViewArray, new_null_array};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Int32Type, Int64Type};
use arrow::error::ArrowError;
use murmur3::murmur3_32_of_slice;
use rainstorm_core::time::calendar::civil_from_days;
use rainstorm_formats::{adapt, decimal_bytes};
use serde::{Deserialize, Serialize};

use super::datum::Datum;
use super::schema::{FieldId, Type};

/// The id of the first partition field of a table.
pub(crate) const FIRST_PARTITION_FIELD: FieldId = 1000;

/// A value for each field of a spec.
pub(crate) type Partition = Vec<Option<Datum>>;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct PartitionSpec {
    #[serde(rename = "spec-id")]
    pub(crate) id: i32,
    pub(crate) fields: Vec<PartitionField>,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) struct PartitionField {
    /// Zero, which no field has, for a transform of several columns.
    #[serde(default)]
    pub(crate) source_id: FieldId,
    #[serde(default)]
    pub(crate) field_id: FieldId,
    pub(crate) name: String,
    pub(crate) transform: Transform,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "String", into = "String")]
pub(crate) enum Transform {
    Identity,
    Bucket(i32),
    Truncate(i32),
    Year,
    Month,
    Day,
    Hour,
    Void,
    Unknown(String),
}

impl Transform {
    /// Returns the type of the results, or `None` if the transform does not apply to `source`.
    pub(crate) fn result_type(&self, source: &Type) -> Option<Type> {
        use Type as T;
        match (self, source) {
            (_, T::Struct(_) | T::List(_) | T::Map(_) | T::Other(_)) => None,
            (Self::Identity | Self::Void, _)
            | (Self::Truncate(_), T::Int | T::Long | T::Decimal { .. } | T::String | T::Binary) => {
                Some(source.clone())
            }
            (Self::Bucket(_), T::Boolean | T::Float | T::Double) => None,
            (Self::Bucket(_), _)
            | (Self::Year | Self::Month, T::Date | T::Timestamp { .. })
            | (Self::Hour, T::Timestamp { .. }) => Some(T::Int),
            (Self::Day, T::Date | T::Timestamp { .. }) => Some(T::Date),
            _ => None,
        }
    }

    /// Transforms values that have the [Arrow type](Type::to_arrow) of `source`.
    pub(crate) fn apply(&self, values: &ArrayRef, source: &Type) -> Result<ArrayRef, ArrowError> {
        let unfit = || ArrowError::ComputeError(format!("cannot partition a {source} by {self}"));
        let result = self.result_type(source).ok_or_else(unfit)?.to_arrow();
        let per_day = if *source == Type::Date { 1 } else { 86_400_000_000 };
        let civil = |time: i64| civil_from_days(time.div_euclid(per_day));
        match self {
            Self::Identity => Ok(Arc::clone(values)),
            Self::Void | Self::Unknown(_) => Ok(new_null_array(&result, values.len())),
            Self::Bucket(count) => bucket(values, source, *count),
            Self::Truncate(width) => truncate(values, source, *width),
            Self::Year => map_numbers(values, source, |time| civil(time).0 - 1970),
            Self::Month => map_numbers(values, source, |time| {
                let (year, month, _) = civil(time);
                (year - 1970) * 12 + i64::from(month) - 1
            }),
            Self::Day => map_numbers(values, source, |time| time.div_euclid(per_day)),
            Self::Hour => map_numbers(values, source, |time| time.div_euclid(per_day / 24)),
        }
    }
}

/// Maps integers, days or microseconds to integers.
fn map_numbers(
    values: &ArrayRef,
    source: &Type,
    map: impl Fn(i64) -> i64,
) -> Result<ArrayRef, ArrowError> {
    let has_nanos = matches!(source, Type::Timestamp { has_nanos: true, .. });
    let numbers = cast(values, &DataType::Int64)?;
    let map = |number: i64| map(if has_nanos { number.div_euclid(1000) } else { number }) as i32;
    Ok(Arc::new(numbers.as_primitive::<Int64Type>().unary::<_, Int32Type>(map)))
}

fn bucket(values: &ArrayRef, source: &Type, count: i32) -> Result<ArrayRef, ArrowError> {
    let of_bytes = |bytes: &[u8]| (murmur3_32_of_slice(bytes, 0) as i32 & i32::MAX) % count;
    let buckets: Int32Array = match source {
        Type::Decimal { .. } => (values.as_primitive::<Decimal128Type>())
            .unary(|number| of_bytes(decimal_bytes::shortest(&number.to_be_bytes()))),
        Type::String | Type::Uuid | Type::Fixed(_) | Type::Binary => {
            let values = cast(values, &DataType::Binary)?;
            values.as_binary::<i32>().iter().map(|bytes| bytes.map(of_bytes)).collect()
        }
        _ => return map_numbers(values, source, |number| of_bytes(&number.to_le_bytes()).into()),
    };
    Ok(Arc::new(buckets))
}

fn truncate(values: &ArrayRef, source: &Type, width: i32) -> Result<ArrayRef, ArrowError> {
    let length = width as usize;
    Ok(match source {
        Type::String => {
            let end = |text: &str| text.char_indices().nth(length).map_or(text.len(), |it| it.0);
            let texts = values.as_string_view().iter();
            Arc::new(texts.map(|text| Some(&text?[..end(text?)])).collect::<StringViewArray>())
        }
        Type::Binary => {
            let all = values.as_binary::<i32>().iter();
            Arc::new(all.map(|bytes| bytes?.get(..length).or(bytes)).collect::<BinaryArray>())
        }
        Type::Decimal { .. } => {
            let cut = |number: i128| number.wrapping_sub(number.rem_euclid(width.into()));
            let numbers = values.as_primitive::<Decimal128Type>().unary::<_, Decimal128Type>(cut);
            Arc::new(numbers.with_data_type(source.to_arrow()))
        }
        // The lowest numbers wrap around, as in other engines.
        Type::Int => {
            map_numbers(values, source, |number| number - number.rem_euclid(width.into()))?
        }
        _ => {
            let cut = |number: i64| number.wrapping_sub(number.rem_euclid(width.into()));
            let numbers = adapt(values, &DataType::Int64)?;
            Arc::new(numbers.as_primitive::<Int64Type>().unary::<_, Int64Type>(cut))
        }
    })
}

impl fmt::Display for Transform {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Identity => "identity",
            Self::Bucket(count) => return write!(f, "bucket[{count}]"),
            Self::Truncate(width) => return write!(f, "truncate[{width}]"),
            Self::Year => "year",
            Self::Month => "month",
            Self::Day => "day",
            Self::Hour => "hour",
            Self::Void => "void",
            Self::Unknown(name) => name,
        })
    }
}

impl From<String> for Transform {
    fn from(name: String) -> Self {
        let number = name.split(['[', ']']).nth(1).and_then(|number| number.parse().ok());
        let number = number.filter(|number| *number > 0).unwrap_or(1);
        let plain = [Self::Identity, Self::Year, Self::Month, Self::Day, Self::Hour, Self::Void];
        let mut known = plain.into_iter().chain([Self::Bucket(number), Self::Truncate(number)]);
        known.find(|transform| transform.to_string() == name).unwrap_or(Self::Unknown(name))
    }
}

impl From<Transform> for String {
    fn from(transform: Transform) -> Self {
        transform.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::spec::datum::default_value;

    fn apply(transform: &str, kind: &str, value: &str) -> Datum {
        let kind = Type::try_from(serde_json::json!(kind)).unwrap();
        let values = default_value(Some(&value.into()), &kind).unwrap();
        let results = Transform::from(transform.to_owned()).apply(&values, &kind).unwrap();
        Datum::at(&results, 0).unwrap().unwrap()
    }

    #[test]
    fn buckets_have_the_hashes_of_the_specification() {
        for (kind, value, hash) in [
            ("int", "34", 2_017_239_379),
            ("decimal(4,2)", "14.20", -500_754_589),
            ("date", "2017-11-16", -653_330_422),
            ("time", "22:31:08", -662_762_989),
            ("timestamp", "2017-11-16T22:31:08", -2_047_944_441),
            ("timestamp_ns", "2017-11-16T22:31:08.000001001", -1_207_196_810),
            ("string", "iceberg", 1_210_000_089),
            ("uuid", "f79c3e09-677c-4bbd-a479-3f349cb785e7", 1_488_055_340),
            ("binary", "00010203", -188_683_207),
        ] {
            let expected = Datum::Integer((hash & i32::MAX).into());
            assert_eq!(apply("bucket[2147483647]", kind, value), expected, "{kind}");
        }
    }

    #[test]
    fn times_and_numbers_are_rounded_down() {
        for unit in ["year", "month", "day", "hour"] {
            assert_eq!(apply(unit, "timestamp", "1969-12-31T23:59:59"), Datum::Integer(-1));
        }
        assert_eq!(apply("truncate[10]", "int", "-1"), Datum::Integer(-10));
        assert_eq!(apply("truncate[2]", "string", "äöü"), Datum::Bytes("äö".into()));
    }
}
