//! Converts columns of fixed width to and from *lanes*: 64-bit integers in the same order.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, AsArray, BooleanArray, Decimal128Array, make_array,
};
use arrow::buffer::{Buffer, NullBuffer, ScalarBuffer};
use arrow::datatypes::{ArrowNativeType, DataType, Decimal128Type};

use super::Result;

/// How the values of a column are stored.
#[derive(Debug, Clone, Copy)]
pub(super) enum Storage {
    Boolean,
    I8,
    I16,
    I32,
    I64,
    /// Two lanes: the high half, and the low half.
    I128,
    U8,
    U32,
    U64,
    F32,
    F64,
}

impl Storage {
    pub(super) fn of(data_type: &DataType) -> Option<Self> {
        use DataType as T;
        Some(match data_type {
            T::Boolean => Self::Boolean,
            T::Int8 => Self::I8,
            T::Int16 => Self::I16,
            T::Int32 | T::Date32 | T::Time32(_) => Self::I32,
            T::Int64 | T::Timestamp(..) | T::Time64(_) | T::Duration(_) => Self::I64,
            T::Decimal128(..) => Self::I128,
            T::UInt8 => Self::U8,
            T::UInt32 => Self::U32,
            T::UInt64 => Self::U64,
            T::Float32 => Self::F32,
            T::Float64 => Self::F64,
            _ => return None,
        })
    }

    pub(super) fn lanes(self) -> usize {
        if matches!(self, Self::I128) { 2 } else { 1 }
    }

    /// Returns the lanes of a column with this storage.
    pub(super) fn split(self, column: &dyn Array) -> Vec<ScalarBuffer<i64>> {
        let lane = match self {
            Self::Boolean => column.as_boolean().values().iter().map(i64::from).collect(),
            Self::I8 => mapped::<i8, _>(&values(column), i64::from),
            Self::I16 => mapped::<i16, _>(&values(column), i64::from),
            Self::I32 => mapped::<i32, _>(&values(column), i64::from),
            Self::I64 => values(column),
            Self::U8 => mapped::<u8, _>(&values(column), i64::from),
            Self::U32 => mapped::<u32, _>(&values(column), i64::from),
            Self::U64 => mapped::<i64, _>(&values(column), |bits| bits ^ i64::MIN),
            Self::F32 => mapped::<i32, _>(&values(column), |bits| total_order_32(bits).into()),
            Self::F64 => mapped(&values(column), total_order),
            Self::I128 => {
                let all = column.as_primitive::<Decimal128Type>().values();
                let high = mapped(all, |value| (value >> 64) as i64);
                return vec![high, mapped(all, |value| value as i64 ^ i64::MIN)];
            }
        };
        vec![lane]
    }

    /// Builds a column from its lanes.
    pub(super) fn join(
        self,
        data_type: &DataType,
        mut lanes: Vec<Vec<i64>>,
        nulls: Option<NullBuffer>,
    ) -> Result<ArrayRef> {
        let last = lanes.pop().unwrap_or_default();
        let count = last.len();
        let values = match self {
            Self::Boolean => {
                let values = last.iter().map(|value| *value != 0).collect();
                return Ok(Arc::new(BooleanArray::new(values, nulls)));
            }
            Self::I8 | Self::U8 => mapped(&last, |value| value as i8).into_inner(),
            Self::I16 => mapped(&last, |value| value as i16).into_inner(),
            Self::I32 | Self::U32 => mapped(&last, |value| value as i32).into_inner(),
            Self::I64 => Buffer::from_vec(last),
            Self::U64 => mapped(&last, |value| value ^ i64::MIN).into_inner(),
            Self::F32 => mapped(&last, |value| total_order_32(value as i32)).into_inner(),
            Self::F64 => mapped(&last, total_order).into_inner(),
            Self::I128 => {
                let whole = |(high, low): (&i64, &i64)| {
                    i128::from(*high) << 64 | i128::from((low ^ i64::MIN) as u64)
                };
                let values = lanes.iter().flatten().zip(&last).map(whole).collect();
                let column = Decimal128Array::try_new(values, nulls)?;
                return Ok(Arc::new(column.with_data_type(data_type.clone())));
            }
        };
        let data = ArrayData::builder(data_type.clone()).len(count).nulls(nulls);
        Ok(make_array(data.add_buffer(values).build()?))
    }
}

/// Returns the values of a primitive column, reinterpreted as a type of the same width.
fn values<T: ArrowNativeType>(column: &dyn Array) -> ScalarBuffer<T> {
    let data = column.to_data();
    ScalarBuffer::new(data.buffers()[0].clone(), data.offset(), data.len())
}

fn mapped<T: Copy, U: ArrowNativeType>(values: &[T], map: impl Fn(T) -> U) -> ScalarBuffer<U> {
    values.iter().map(|value| map(*value)).collect()
}

/// Maps the bits of a float to an integer in IEEE 754's total order. It is its own inverse.
fn total_order(bits: i64) -> i64 {
    bits ^ ((bits >> 63) as u64 >> 1) as i64
}

fn total_order_32(bits: i32) -> i32 {
    bits ^ ((bits >> 31) as u32 >> 1) as i32
}
