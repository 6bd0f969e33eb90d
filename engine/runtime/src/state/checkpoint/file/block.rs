//! Encodes one block of a state file as up to two Arrow IPC streams.
//!
//! The first is compressed with LZ4 and has a NULL placeholder for each column that is not worth
//! compressing. If there are such columns, a second, uncompressed stream contains them. A tiny
//! block is a single uncompressed stream.

use std::io::Cursor;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullArray, RecordBatch};
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use arrow::ipc::{CompressionType, MetadataVersion};
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{record_batch, views};

use crate::state::checkpoint::narrow::{is_narrowed, map_columns, narrow, widen};

type Result<T> = std::result::Result<T, ArrowError>;

/// Field metadata that marks a placeholder. Before version 3, the placeholders were the narrowed
/// columns.
const PLAIN: &str = "block.plain";
/// The size of the sample from which a column's compressibility is estimated.
const SAMPLE_BYTES: usize = 2048;
/// Room for the metadata and padding of a column in one stream.
const FIELD_BYTES: usize = 1024;
/// Up to this size, LZ4 saves next to nothing, and setting it up for each buffer is most of the work.
const TINY_BYTES: usize = 2048;
/// The alignment of buffers in a tiny block, which would otherwise be mostly padding.
const TINY_ALIGNMENT: usize = 16;

pub(crate) fn encode(rows: &RecordBatch) -> Result<Vec<u8>> {
    let rows = views::compact(rows);
    if row_bytes(&rows) <= TINY_BYTES {
        let options = IpcWriteOptions::try_new(TINY_ALIGNMENT, false, MetadataVersion::V5)?;
        let mut block = Vec::new();
        return write_stream(&widen(&rows)?, options, &mut block).map(|()| block);
    }
    let rows = narrow(&rows)?;
    let mut plain = Vec::new();
    let others = map_columns(&rows, |field, column| {
        if !is_narrowed(field) && shrinks(column) {
            return Ok(None);
        }
        plain.push((field.clone(), Arc::clone(column)));
        let nulls = Field::new(field.name(), DataType::Null, true);
        let nulls = nulls.with_metadata([(PLAIN.to_owned(), String::new())].into());
        Ok(Some((nulls, Arc::new(NullArray::new(column.len())) as _)))
    })?;
    let mut block = Vec::with_capacity(row_bytes(&rows) + 2 * FIELD_BYTES * rows.num_columns());
    let lz4 = IpcWriteOptions::default().try_with_compression(Some(CompressionType::LZ4_FRAME))?;
    write_stream(&others, lz4, &mut block)?;
    if !plain.is_empty() {
        let (fields, columns): (Vec<_>, _) = plain.into_iter().unzip();
        let plain = record_batch(Arc::new(Schema::new(fields)), columns, rows.num_rows())?;
        write_stream(&plain, IpcWriteOptions::default(), &mut block)?;
    }
    block.shrink_to_fit();
    Ok(block)
}

/// Estimates whether LZ4 halves a column. On incompressible data it is slowest, and takes longer
/// than writing the data uncompressed.
fn shrinks(column: &ArrayRef) -> bool {
    let data = column.to_data();
    let largest = data.buffers().iter().max_by_key(|buffer| buffer.len());
    let sample = largest.and_then(|buffer| buffer.get(..SAMPLE_BYTES));
    let sample = sample.filter(|_| data.child_data().is_empty());
    sample.is_none_or(|sample| lz4_flex::compress(sample).len() <= SAMPLE_BYTES / 2)
}

pub(crate) fn decode(block: &[u8]) -> Result<RecordBatch> {
    let mut rest = Cursor::new(block);
    let others = read_stream(&mut rest)?;
    if rest.position() == block.len() as u64 {
        return Ok(others);
    }
    let (schema, columns, _) = read_stream(&mut rest)?.into_parts();
    let mut plain = schema.fields().iter().map(|field| (**field).clone()).zip(columns);
    let is_left = |field: &Field| field.metadata().contains_key(PLAIN) || is_narrowed(field);
    widen(&map_columns(&others, |field, _| Ok(is_left(field).then(|| plain.next()).flatten()))?)
}

fn write_stream(rows: &RecordBatch, options: IpcWriteOptions, block: &mut Vec<u8>) -> Result<()> {
    let mut writer = StreamWriter::try_new_with_options(block, rows.schema_ref(), options)?;
    writer.write(rows)?;
    writer.finish()
}

/// Reads a stream that contains one batch, up to its end.
fn read_stream(block: &mut Cursor<&[u8]>) -> Result<RecordBatch> {
    let batches = StreamReader::try_new(block, None)?.collect::<Result<Vec<_>>>()?;
    let several = |all: Vec<_>| ArrowError::IpcError(format!("it has {} batches", all.len()));
    batches.try_into().map(|[rows]: [_; 1]| rows).map_err(several)
}
