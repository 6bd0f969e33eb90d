//! Single values, as partitions, bounds and defaults have them.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array,
    StringViewArray, new_null_array,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Decimal128Type, Float64Type, Int64Type};
use arrow::error::ArrowError;
use rainstorm_formats::{adapt, decimal_bytes};
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::schema::Type;

/// A value without its type. It stays the same when its type is promoted.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Datum {
    Boolean(bool),
    /// An integer, a date, a time, or a decimal without its scale.
    Integer(i128),
    Float(OrderedFloat),
    /// Bytes, a string or a UUID.
    Bytes(Vec<u8>),
}

/// The bits of a double, changed so that they sort as the numbers do.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct OrderedFloat(i64);

impl OrderedFloat {
    fn flip(bits: i64) -> i64 {
        if bits < 0 { bits ^ i64::MAX } else { bits }
    }

    pub(crate) fn get(self) -> f64 {
        f64::from_bits(Self::flip(self.0) as u64)
    }
}

impl Datum {
    pub(crate) fn float(number: f64) -> Self {
        let number = if number.is_nan() { f64::NAN } else { number };
        Self::Float(OrderedFloat(OrderedFloat::flip(number.to_bits() as i64)))
    }

    pub(crate) fn is_nan(&self) -> bool {
        matches!(self, Self::Float(number) if number.get().is_nan())
    }

    /// Returns a value of an array of a primitive type, or `None` for NULL.
    pub(crate) fn at(array: &dyn Array, row: usize) -> Result<Option<Self>, ArrowError> {
        if array.is_null(row) {
            return Ok(None);
        }
        let as_type = |data_type| cast(&array.slice(row, 1), &data_type);
        Ok(Some(match array.data_type() {
            DataType::Boolean => Self::Boolean(array.as_boolean().value(row)),
            DataType::Decimal128(..) => {
                Self::Integer(array.as_primitive::<Decimal128Type>().value(row))
            }
            DataType::Float32 | DataType::Float64 => {
                Self::float(as_type(DataType::Float64)?.as_primitive::<Float64Type>().value(0))
            }
            number if number.is_primitive() => {
                Self::Integer(as_type(DataType::Int64)?.as_primitive::<Int64Type>().value(0).into())
            }
            _ => Self::Bytes(as_type(DataType::Binary)?.as_binary::<i32>().value(0).to_vec()),
        }))
    }

    /// Returns an array with this one value.
    pub(crate) fn to_array(&self, kind: &Type) -> Result<ArrayRef, ArrowError> {
        let array: ArrayRef = match (self, kind) {
            (Self::Boolean(value), _) => Arc::new(BooleanArray::from(vec![*value])),
            (Self::Integer(number), Type::Decimal { .. }) => {
                Arc::new(Decimal128Array::from(vec![*number]).with_data_type(kind.to_arrow()))
            }
            (Self::Integer(number), _) => Arc::new(Int64Array::from(vec![*number as i64])),
            (Self::Float(number), _) => Arc::new(Float64Array::from(vec![number.get()])),
            (Self::Bytes(bytes), _) => Arc::new(BinaryArray::from_vec(vec![bytes])),
        };
        adapt(&array, &kind.to_arrow())
    }

    /// Encodes a bound.
    pub(crate) fn encode(&self, kind: &Type) -> Vec<u8> {
        match (self, kind) {
            (Self::Boolean(value), _) => vec![u8::from(*value)],
            (Self::Integer(number), Type::Decimal { .. }) => {
                decimal_bytes::shortest(&number.to_be_bytes()).to_vec()
            }
            (Self::Integer(number), Type::Int | Type::Date) => {
                (*number as i32).to_le_bytes().into()
            }
            (Self::Integer(number), _) => (*number as i64).to_le_bytes().into(),
            (Self::Float(number), Type::Float) => (number.get() as f32).to_le_bytes().into(),
            (Self::Float(number), _) => number.get().to_le_bytes().into(),
            (Self::Bytes(bytes), _) => bytes.clone(),
        }
    }

    /// Decodes a bound, which may be older than a promotion of its type. The bounds of floats are
    /// unusable, because they leave out NaN.
    pub(crate) fn decode(bytes: &[u8], kind: &Type) -> Option<Self> {
        Some(match (kind, bytes.len()) {
            (Type::Boolean, 1) => Self::Boolean(bytes[0] != 0),
            (Type::Int | Type::Date | Type::Long, 4) => {
                Self::Integer(i32::from_le_bytes(bytes.try_into().ok()?).into())
            }
            (Type::Long | Type::Time | Type::Timestamp { .. }, 8) => {
                Self::Integer(i64::from_le_bytes(bytes.try_into().ok()?).into())
            }
            (Type::Decimal { .. }, _) => Self::Integer(decimal_bytes::unscaled(bytes)?),
            (Type::String | Type::Fixed(_) | Type::Binary, _) => Self::Bytes(bytes.to_vec()),
            _ => return None,
        })
    }
}

/// Returns an array with one value: a field's default, or NULL if it has none.
pub(crate) fn default_value(json: Option<&Value>, kind: &Type) -> Result<ArrayRef, ArrowError> {
    let Some(json) = json else { return Ok(new_null_array(&kind.to_arrow(), 1)) };
    let text = json.as_str().map_or_else(|| json.to_string(), str::to_owned);
    let refused =
        || ArrowError::CastError(format!("the default {json} of a {kind} is not supported"));
    match kind {
        Type::Uuid | Type::Fixed(_) | Type::Binary => {
            Datum::Bytes(hex::decode(text.replace('-', "")).map_err(|_| refused())?).to_array(kind)
        }
        Type::Struct(_) | Type::List(_) | Type::Map(_) => Err(refused()),
        _ => adapt(&(Arc::new(StringViewArray::from(vec![text])) as ArrayRef), &kind.to_arrow()),
    }
}
