//! Encodes one block of a state file as up to two Arrow IPC streams.
//!
//! The first is compressed with LZ4 and has a NULL placeholder for each column that is not worth
//! compressing. If there are such columns, a second, uncompressed stream contains them. A tiny
//! block is a single uncompressed stream.

use std::io::Cursor;
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, NullArray, RecordBatch};
use arrow::buffer::Buffer;
use arrow::datatypes::{DataType, Field, Schema};
use arrow::error::ArrowError;
use arrow::ipc::reader::StreamReader;
use arrow::ipc::writer::{IpcWriteOptions, StreamEncoder};
use arrow::ipc::{CompressionType, MetadataVersion};
use bytes::Bytes;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::batch::{record_batch, views};

use crate::state::checkpoint::narrow::{is_narrowed, map_columns, narrow, widen};

type Result<T> = std::result::Result<T, ArrowError>;

/// Field metadata that marks a placeholder. Before version 3, the placeholders were the narrowed
/// columns.
const PLAIN: &str = "block.plain";
/// The size of the sample from which a column's compressibility is estimated.
const SAMPLE_BYTES: usize = 2048;
/// Up to this size, LZ4 saves next to nothing, and setting it up for each buffer is most of the work.
const TINY_BYTES: usize = 2048;
/// The alignment of buffers in a tiny block, which would otherwise be mostly padding.
const TINY_ALIGNMENT: usize = 16;
/// A smaller piece of a block is joined with its neighbors.
const PIECE_BYTES_MIN: usize = 16 << 10;

/// Lets [`Bytes`] own a buffer.
struct Shared(Buffer);

impl AsRef<[u8]> for Shared {
    fn as_ref(&self) -> &[u8] {
        &self.0
    }
}

/// Returns the pieces of a block. Large uncompressed columns are not copied.
pub(crate) fn encode(rows: &RecordBatch) -> Result<Vec<Bytes>> {
    let rows = views::compact(rows);
    if row_bytes(&rows) <= TINY_BYTES {
        let options = IpcWriteOptions::try_new(TINY_ALIGNMENT, false, MetadataVersion::V5)?;
        return Ok(joined(&stream_of(&widen(&rows)?, options)?));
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
    let lz4 = IpcWriteOptions::default().try_with_compression(Some(CompressionType::LZ4_FRAME))?;
    let mut buffers = stream_of(&others, lz4)?;
    if !plain.is_empty() {
        let (fields, columns): (Vec<_>, _) = plain.into_iter().unzip();
        let plain = record_batch(Arc::new(Schema::new(fields)), columns, rows.num_rows())?;
        buffers.extend(stream_of(&plain, IpcWriteOptions::default())?);
    }
    Ok(joined(&buffers))
}

/// Copies each run of small buffers into one piece.
fn joined(buffers: &[Buffer]) -> Vec<Bytes> {
    let is_small = |buffer: &Buffer| buffer.len() < PIECE_BYTES_MIN;
    let piece = |run: &[Buffer]| match run {
        [large] if !is_small(large) => Bytes::from_owner(Shared(large.clone())),
        _ => run.iter().map(Buffer::as_slice).collect::<Vec<_>>().concat().into(),
    };
    buffers.chunk_by(|one, next| is_small(one) && is_small(next)).map(piece).collect()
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

fn stream_of(rows: &RecordBatch, options: IpcWriteOptions) -> Result<Vec<Buffer>> {
    let mut encoder = StreamEncoder::try_new_with_options(rows.schema_ref(), options)?;
    let mut buffers = encoder.encode(rows)?;
    buffers.extend(encoder.finish()?);
    Ok(buffers)
}

/// Reads a stream that contains one batch, up to its end.
fn read_stream(block: &mut Cursor<&[u8]>) -> Result<RecordBatch> {
    let batches = StreamReader::try_new(block, None)?.collect::<Result<Vec<_>>>()?;
    let several = |all: Vec<_>| ArrowError::IpcError(format!("it has {} batches", all.len()));
    batches.try_into().map(|[rows]: [_; 1]| rows).map_err(several)
}
