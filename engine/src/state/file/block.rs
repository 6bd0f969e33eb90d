//! The rows of one block.
//!
//! Most of a state is counts, ids and times of eight or sixteen bytes, which differ in their last one to four. Such a
//! column is written as its distances from its least value (frame of reference: Goldstein, Ramakrishnan, Shaft 1998),
//! which is several times as fast as LZ4 and about as small. A block is an Arrow IPC stream (LZ4) in which such columns
//! are all null, followed by one of their distances, where there are any.

use std::collections::HashMap;
use std::fmt::Display;
use std::io::Cursor;
use std::str::FromStr;
use std::sync::Arc;

use arrow::array::{
    Array, ArrayData, ArrayRef, ArrowNativeTypeOp, ArrowPrimitiveType, AsArray, NullArray,
    PrimitiveArray, RecordBatch, make_array,
};
use arrow::buffer::Buffer;
use arrow::compute::cast;
use arrow::datatypes::{
    ArrowNativeType, DataType, Field, FieldRef, Schema, UInt8Type, UInt16Type, UInt32Type,
};
use arrow::error::ArrowError;
use arrow::ipc::CompressionType;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};

use crate::batch::record_batch;
use crate::views;

type Result<T> = std::result::Result<T, ArrowError>;

/// Fewer rows are not worth a second stream.
const NARROWED_ROWS_MIN: usize = 256;
/// What the field of a column of distances says of the column that it stands for.
const PLACE: &str = "place";
const TYPE: &str = "type";
const LEAST: &str = "least";

pub(super) fn encode(rows: &RecordBatch) -> Result<Vec<u8>> {
    let (schema, mut columns, count) = views::compact(rows).into_parts();
    let (mut fields, mut narrowed) = (schema.fields().to_vec(), (Vec::new(), Vec::new()));
    for (place, (field, column)) in fields.iter_mut().zip(&mut columns).enumerate() {
        let found = match column.data_type().primitive_width() {
            Some(8) if count >= NARROWED_ROWS_MIN => narrow::<i64>(column),
            Some(16) if count >= NARROWED_ROWS_MIN => narrow::<i128>(column),
            _ => None,
        };
        let Some((least, distances)) = found else { continue };
        let said =
            [(PLACE, place.to_string()), (TYPE, field.data_type().to_string()), (LEAST, least)];
        let said = HashMap::from(said.map(|(key, value)| (key.to_owned(), value)));
        narrowed.extend([(
            Arc::new(retyped(field, distances.data_type()).with_metadata(said)),
            distances,
        )]);
        *field = Arc::new(retyped(field, &DataType::Null).with_nullable(true));
        *column = Arc::new(NullArray::new(count));
    }
    let mut block = Vec::new();
    write_stream(&batch(fields, columns, count)?, Some(CompressionType::LZ4_FRAME), &mut block)?;
    if let (fields, columns @ [_, ..]) = (narrowed.0, &narrowed.1[..]) {
        write_stream(&batch(fields, columns.to_vec(), count)?, None, &mut block)?;
    }
    // The buffer has grown by doubling.
    block.shrink_to_fit();
    Ok(block)
}

pub(super) fn decode(block: &[u8]) -> Result<RecordBatch> {
    let mut rest = Cursor::new(block);
    let rows = read_stream(&mut rest)?;
    if rest.position() == block.len() as u64 {
        return Ok(rows);
    }
    let (schema, mut columns, count) = rows.into_parts();
    let (mut fields, narrowed) = (schema.fields().to_vec(), read_stream(&mut rest)?);
    for (field, distances) in narrowed.schema_ref().fields().iter().zip(narrowed.columns()) {
        let (place, kind): (usize, DataType) = (said(field, PLACE)?, said(field, TYPE)?);
        let values = match kind.primitive_width() {
            Some(8) => widen::<i64>(said(field, LEAST)?, distances)?,
            _ => widen::<i128>(said(field, LEAST)?, distances)?,
        };
        let (Some(placeholder), Some(column)) = (fields.get_mut(place), columns.get_mut(place))
        else {
            return Err(ArrowError::IpcError(format!("it has no column {place}")));
        };
        *placeholder = Arc::new(retyped(placeholder, &kind).with_nullable(field.is_nullable()));
        let data = ArrayData::builder(kind).len(count).nulls(distances.nulls().cloned());
        *column = make_array(data.add_buffer(values).build()?);
    }
    batch(fields, columns, count)
}

/// Returns the least of a column's values, taken as integers, and their distances from it, if these have 32 bits.
fn narrow<T: ArrowNativeTypeOp + Ord + Display>(column: &ArrayRef) -> Option<(String, ArrayRef)> {
    fn distances<T: ArrowNativeTypeOp, D: ArrowPrimitiveType>(
        data: &ArrayData,
        least: T,
    ) -> ArrayRef {
        let distance = |value: &T| D::Native::usize_as(value.sub_wrapping(least).as_usize());
        let values = data.buffer::<T>(0)[..data.len()].iter().map(distance).collect();
        Arc::new(PrimitiveArray::<D>::new(values, data.nulls().cloned()))
    }
    if matches!(column.data_type(), DataType::Interval(_)) {
        // Its parts are aligned as narrower integers.
        return None;
    }
    let data = column.to_data();
    let values = &data.buffer::<T>(0)[..data.len()];
    let bounds = |(least, most): (T, T), value: &T| (least.min(*value), most.max(*value));
    let (least, most) = values.iter().fold((*values.first()?, values[0]), bounds);
    let distances = match u32::try_from(most.sub_checked(least).ok()?.to_usize()?).ok()? {
        ..=0xff => distances::<T, UInt8Type>(&data, least),
        0x100..=0xffff => distances::<T, UInt16Type>(&data, least),
        _ => distances::<T, UInt32Type>(&data, least),
    };
    Some((least.to_string(), distances))
}

fn widen<T: ArrowNativeTypeOp>(least: T, distances: &ArrayRef) -> Result<Buffer> {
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

fn retyped(field: &Field, kind: &DataType) -> Field {
    field.clone().with_data_type(kind.clone())
}

fn batch(fields: Vec<FieldRef>, columns: Vec<ArrayRef>, count: usize) -> Result<RecordBatch> {
    record_batch(Arc::new(Schema::new(fields)), columns, count)
}

fn write_stream(
    rows: &RecordBatch,
    compression: Option<CompressionType>,
    block: &mut Vec<u8>,
) -> Result<()> {
    let options = IpcWriteOptions::default().try_with_compression(compression)?;
    let mut writer = StreamWriter::try_new_with_options(block, rows.schema_ref(), options)?;
    writer.write(rows)?;
    writer.finish()
}

/// Reads a stream of one batch, up to its end.
fn read_stream(block: &mut Cursor<&[u8]>) -> Result<RecordBatch> {
    let batches = StreamReader::try_new(block, None)?.collect::<Result<Vec<_>>>()?;
    let several = |all: Vec<_>| ArrowError::IpcError(format!("it has {} batches", all.len()));
    batches.try_into().map(|[rows]: [_; 1]| rows).map_err(several)
}

#[cfg(test)]
mod tests {
    use arrow::array::{Decimal128Array, Float64Array, Int64Array, TimestampMicrosecondArray};
    use proptest::prelude::*;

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
            prop_assert_eq!(decode(&encode(&rows).unwrap()).unwrap(), rows);
        }
    }

    #[test]
    fn numbers_that_lie_close_together_take_a_byte_each() {
        let values = (0..10_000_i64).map(|row| (1 << 40) + row * row % 251);
        let column: ArrayRef = Arc::new(Int64Array::from_iter_values(values));
        let block = encode(&RecordBatch::try_from_iter([("c", column)]).unwrap()).unwrap();
        assert!(block.len() < 13_000, "{} bytes", block.len());
    }
}
