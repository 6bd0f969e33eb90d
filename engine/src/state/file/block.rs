//! The rows of one block: an Arrow IPC stream (LZ4) in which [narrowed](super::narrow) columns are all null, and where
//! there are any, a plain one of these.

use std::io::Cursor;
use std::sync::Arc;

use arrow::array::{ArrayRef, NullArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use arrow::ipc::CompressionType;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};

use super::narrow::is_narrowed;
use crate::batch::record_batch;
use crate::views;

type Result<T> = std::result::Result<T, ArrowError>;

pub(super) fn encode(rows: &RecordBatch) -> Result<Vec<u8>> {
    let others = map_columns(&views::compact(rows), |field, column| {
        let nulls = || field.clone().with_data_type(DataType::Null).with_nullable(true);
        Ok(is_narrowed(field).then(|| (nulls(), Arc::new(NullArray::new(column.len())) as _)))
    })?;
    let mut block = Vec::new();
    write_stream(&others, Some(CompressionType::LZ4_FRAME), &mut block)?;
    let is_left = |column: &usize| is_narrowed(rows.schema_ref().field(*column));
    let left: Vec<usize> = (0..rows.num_columns()).filter(is_left).collect();
    if !left.is_empty() {
        write_stream(&rows.project(&left)?, None, &mut block)?;
    }
    // The buffer has grown by doubling.
    block.shrink_to_fit();
    Ok(block)
}

pub(super) fn decode(block: &[u8]) -> Result<RecordBatch> {
    let mut rest = Cursor::new(block);
    let others = read_stream(&mut rest)?;
    if rest.position() == block.len() as u64 {
        return Ok(others);
    }
    let (schema, columns, _) = read_stream(&mut rest)?.into_parts();
    let mut narrowed = schema.fields().iter().map(|field| (**field).clone()).zip(columns);
    map_columns(&others, |field, _| Ok(is_narrowed(field).then(|| narrowed.next()).flatten()))
}

/// Replaces the columns for which `other` has one.
pub(super) fn map_columns(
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
