//! Numbers as their distances from the least of their column (frame of reference: Goldstein, Ramakrishnan, Shaft 1998).
//!
//! Most of a state is counts, ids and times of eight or sixteen bytes, which differ in their last one to four. Leaving
//! the others out is several times as fast as LZ4.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, PrimitiveArray,
    RecordBatch, make_array,
};
use arrow::buffer::Buffer;
use arrow::compute::cast;
use arrow::datatypes::{ArrowNativeType, DataType, Field, UInt8Type, UInt16Type, UInt32Type};
use arrow::error::ArrowError;

use super::block::map_columns;

type Result<T> = std::result::Result<T, ArrowError>;

/// Fewer rows are not worth it.
const ROWS_MIN: usize = 256;
/// What the field of a column of distances says of the column that it stands for.
const TYPE: &str = "narrowed.type";
const LEAST: &str = "narrowed.least";

/// Tells whether a column is one of distances.
pub(super) fn is_narrowed(field: &Field) -> bool {
    field.metadata().contains_key(LEAST)
}

/// Puts distances in the place of the columns that have short ones.
pub(super) fn narrow(rows: &RecordBatch) -> Result<RecordBatch> {
    map_columns(rows, |field, column| {
        let (kind, name) = (field.data_type(), field.data_type().to_string());
        // The parts of an interval are aligned as narrower integers.
        let is_number =
            !matches!(kind, DataType::Interval(_)) && name.parse().ok().as_ref() == Some(kind);
        let found = match kind.primitive_width().filter(|_| is_number && column.len() >= ROWS_MIN) {
            Some(8) => distances::<i64>(column),
            Some(16) => distances::<i128>(column),
            _ => None,
        };
        Ok(found.map(|(least, distances)| {
            let mut field = field.clone().with_data_type(distances.data_type().clone());
            field.metadata_mut().extend([(TYPE.to_owned(), name), (LEAST.to_owned(), least)]);
            (field, distances)
        }))
    })
}

/// Undoes [`narrow`].
pub(super) fn widen(rows: &RecordBatch) -> Result<RecordBatch> {
    map_columns(rows, |field, distances| {
        if !is_narrowed(field) {
            return Ok(None);
        }
        let kind: DataType = said(field, TYPE)?;
        let values = match kind.primitive_width() {
            Some(8) => values::<i64>(said(field, LEAST)?, distances)?,
            _ => values::<i128>(said(field, LEAST)?, distances)?,
        };
        let mut field = field.clone().with_data_type(kind.clone());
        field.metadata_mut().retain(|key, _| key != TYPE && key != LEAST);
        let data = ArrayData::builder(kind).len(distances.len()).nulls(distances.nulls().cloned());
        Ok(Some((field, make_array(data.add_buffer(values).build()?))))
    })
}

/// Returns the least of a column's values, taken as integers, and their distances from it, if these have 32 bits.
fn distances<T: ArrowNativeTypeOp + Ord + Display>(
    column: &ArrayRef,
) -> Option<(String, ArrayRef)> {
    fn of_width<T: ArrowNativeTypeOp, D: ArrowPrimitiveType>(
        data: &ArrayData,
        least: T,
    ) -> ArrayRef {
        let distance = |value: &T| D::Native::usize_as(value.sub_wrapping(least).as_usize());
        let values = data.buffer::<T>(0)[..data.len()].iter().map(distance).collect();
        Arc::new(PrimitiveArray::<D>::new(values, data.nulls().cloned()))
    }
    let data = column.to_data();
    let values = &data.buffer::<T>(0)[..data.len()];
    let bounds = |(least, most): (T, T), value: &T| (least.min(*value), most.max(*value));
    let (least, most) = values.iter().fold((*values.first()?, values[0]), bounds);
    let distances = match u32::try_from(most.sub_checked(least).ok()?.to_usize()?).ok()? {
        ..=0xff => of_width::<T, UInt8Type>(&data, least),
        0x100..=0xffff => of_width::<T, UInt16Type>(&data, least),
        _ => of_width::<T, UInt32Type>(&data, least),
    };
    Some((least.to_string(), distances))
}

fn values<T: ArrowNativeTypeOp>(least: T, distances: &ArrayRef) -> Result<Buffer> {
    let distances = cast(distances, &DataType::UInt32)?;
    let distances = distances.as_primitive::<UInt32Type>().values().iter();
    Ok(Buffer::from_vec(
        distances.map(|it| least.add_wrapping(T::usize_as(*it as usize))).collect(),
    ))
}

fn said<T: FromStr>(field: &Field, key: &str) -> Result<T> {
    let value = field.metadata().get(key).and_then(|value| value.parse().ok());
    value.ok_or_else(|| ArrowError::IpcError(format!("column {} has no {key}", field.name())))
}

#[cfg(test)]
mod tests {
    use arrow::array::{Decimal128Array, Float64Array, Int64Array, TimestampMicrosecondArray};
    use proptest::prelude::*;

    use super::super::block::{decode, encode};
    use super::*;

    proptest! {
        #[test]
        fn numbers_come_back_however_far_apart_they_are(
            least in prop_oneof![Just(i64::MIN), Just(-7), any::<i64>()],
            bits in 1..=64_u32,
            distances in prop::collection::vec(any::<Option<u64>>(), 250..300),
        ) {
            let value = |it: &Option<u64>| it.map(|it| least.wrapping_add_unsigned(it >> (64 - bits)));
            let values = || distances.iter().map(value);
            let decimals = values().map(|it| it.map(|it| i128::from(it) - (1 << 100)));
            let columns: [ArrayRef; 5] = [
                Arc::new(values().collect::<Int64Array>()),
                Arc::new(Int64Array::from_iter_values(values().map(|it| it.unwrap_or(least)))),
                Arc::new(values().collect::<TimestampMicrosecondArray>().with_timezone("+01:00")),
                Arc::new(decimals.collect::<Decimal128Array>().with_precision_and_scale(38, 3).unwrap()),
                Arc::new(Float64Array::from_value(-0.5, distances.len())),
            ];
            let rows = RecordBatch::try_from_iter(columns.map(|column| ("c", column))).unwrap();
            let rows = rows.slice(3, distances.len() - 3);
            let block = encode(&narrow(&rows).unwrap()).unwrap();
            prop_assert_eq!(widen(&decode(&block).unwrap()).unwrap(), rows);
        }
    }

    #[test]
    fn numbers_that_lie_close_together_take_a_byte_each() {
        let values = (0..10_000_i64).map(|row| (1 << 40) + row * row % 251);
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(values));
        let rows = RecordBatch::try_from_iter([("c", column)]).unwrap();
        let block = encode(&narrow(&rows).unwrap()).unwrap();
        assert!(block.len() < 13_000, "{} bytes", block.len());
    }
}
