//! Frame-of-reference encoding (Goldstein, Ramakrishnan and Shaft, 1998): a *narrowed* column
//! stores offsets from its minimum.
//!
//! Most state consists of counts, ids and timestamps of 8 or 16 bytes that differ only in their low
//! 1 to 4 bytes. Omitting the other bytes is several times as fast as LZ4.

use std::fmt::Display;
use std::str::FromStr;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, PrimitiveArray,
    RecordBatch, make_array,
};
use arrow::buffer::Buffer;
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowNativeType, DataType, Field, Schema, UInt8Type, UInt16Type, UInt32Type, UInt64Type,
};
use arrow::error::ArrowError;
use rainstorm_core::batch::record_batch;

type Result<T> = std::result::Result<T, ArrowError>;

/// Shorter columns are not worth encoding.
const ROWS_MIN: usize = 256;
/// Field metadata of a narrowed column: the original type and the minimum.
const TYPE: &str = "narrowed.type";
const LEAST: &str = "narrowed.least";

/// Returns whether a column is narrowed.
pub(crate) fn is_narrowed(field: &Field) -> bool {
    field.metadata().contains_key(LEAST)
}

/// Narrows every column whose offsets fit a smaller type.
pub(crate) fn narrow(rows: &RecordBatch) -> Result<RecordBatch> {
    map_columns(rows, |field, column| Ok(narrow_column(field, column)))
}

fn narrow_column(field: &Field, column: &ArrayRef) -> Option<(Field, ArrayRef)> {
    let kind = field.data_type();
    // The parts of an interval are aligned as narrower integers.
    if column.len() < ROWS_MIN || is_narrowed(field) || matches!(kind, DataType::Interval(_)) {
        return None;
    }
    let name = Some(kind.to_string()).filter(|name| name.parse().ok().as_ref() == Some(kind))?;
    let (least, distances) = match kind.primitive_width()? {
        8 => distances::<i64>(column),
        16 => distances::<i128>(column),
        _ => None,
    }?;
    let mut field = field.clone().with_data_type(distances.data_type().clone());
    field.metadata_mut().extend([(TYPE.to_owned(), name), (LEAST.to_owned(), least)]);
    Some((field, distances))
}

/// The columns of a snapshot, each narrowed as soon as it is copied. The next copy then reuses that
/// memory while it is in the CPU cache; fresh memory costs a page fault per 512 values.
#[derive(Debug, Default)]
pub(crate) struct NarrowColumns(Vec<(Field, ArrayRef)>);

impl NarrowColumns {
    pub(crate) fn extend(&mut self, columns: impl IntoIterator<Item = ArrayRef>) {
        for column in columns {
            let field = Field::new(format!("c{}", self.0.len()), column.data_type().clone(), true);
            self.0.push(narrow_column(&field, &column).unwrap_or((field, column)));
        }
    }

    /// Returns the columns as a batch. A [`StateReader`](crate::state::StateReader) widens them
    /// again.
    pub(crate) fn finish(self, rows: usize) -> rainstorm_core::Result<RecordBatch> {
        let (fields, columns): (Vec<_>, _) = self.0.into_iter().unzip();
        record_batch(Arc::new(Schema::new(fields)), columns, rows)
            .map_err(|error| rainstorm_core::Error::compute("build a state table", error))
    }
}

/// Returns a lower bound on the bytes that widening adds to a row.
pub(crate) fn saved_bytes(schema: &Schema) -> usize {
    let narrowed = schema.fields().iter().filter(|field| is_narrowed(field));
    let widths = narrowed.filter_map(|field| field.data_type().primitive_width());
    widths.map(|width| size_of::<u64>().saturating_sub(width)).sum()
}

/// Undoes [`narrow`].
pub(crate) fn widen(rows: &RecordBatch) -> Result<RecordBatch> {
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

/// Replaces each column for which `other` returns a replacement.
pub(crate) fn map_columns(
    rows: &RecordBatch,
    mut other: impl FnMut(&Field, &ArrayRef) -> Result<Option<(Field, ArrayRef)>>,
) -> Result<RecordBatch> {
    let (mut fields, mut columns) = (rows.schema_ref().fields().to_vec(), rows.columns().to_vec());
    for (field, column) in fields.iter_mut().zip(&mut columns) {
        if let Some(other) = other(field, column)? {
            (*field, *column) = (Arc::new(other.0), other.1);
        }
    }
    record_batch(Arc::new(Schema::new(fields)), columns, rows.num_rows())
}

/// Returns a column's minimum as an integer and the offsets from it, if they fit a smaller type.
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
    let distances = match most.sub_checked(least).ok()?.to_usize()? {
        ..=0xff => of_width::<T, UInt8Type>(&data, least),
        0x100..=0xffff => of_width::<T, UInt16Type>(&data, least),
        0x1_0000..=0xffff_ffff => of_width::<T, UInt32Type>(&data, least),
        _ if size_of::<T>() > size_of::<u64>() => of_width::<T, UInt64Type>(&data, least),
        _ => return None,
    };
    Some((least.to_string(), distances))
}

fn values<T: ArrowNativeTypeOp>(least: T, distances: &ArrayRef) -> Result<Buffer> {
    let distances = cast(distances, &DataType::UInt64)?;
    let distances = distances.as_primitive::<UInt64Type>().values().iter();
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
    use rainstorm_core::batch::size::row_bytes;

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
            let narrowed = narrow(&rows).unwrap();
            prop_assert_eq!(&narrow(&narrowed).unwrap(), &narrowed);
            prop_assert_eq!(widen(&narrowed).unwrap(), rows);
        }
    }

    #[test]
    fn numbers_that_lie_close_together_take_a_byte_each() {
        let values = (0..10_000_i64).map(|row| (1 << 40) + row * row % 251);
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(values));
        let mut columns = NarrowColumns::default();
        columns.extend([column]);
        let rows = columns.finish(10_000).unwrap();
        assert_eq!((row_bytes(&rows), saved_bytes(rows.schema_ref())), (10_000, 7));
    }
}
