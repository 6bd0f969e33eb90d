//! Decodes the rows that the leader sends.

use std::io;

use arrow::array::{AsArray as _, Int8Array, RecordBatch};
use arrow::datatypes::{Int8Type, SchemaRef};
use arrow::ipc::reader::StreamReader;

pub(super) fn read_ipc(bytes: &[u8]) -> io::Result<(SchemaRef, Vec<RecordBatch>)> {
    let reader = StreamReader::try_new(bytes, None).map_err(io::Error::other)?;
    let schema = reader.schema();
    let batches = reader.collect::<Result<Vec<_>, _>>().map_err(io::Error::other)?;
    Ok((schema, batches))
}

/// Splits off the weights, which follow the announced `columns` if rows may be retracted.
pub(super) fn split_weights(
    batch: RecordBatch,
    columns: usize,
) -> io::Result<(RecordBatch, Option<Int8Array>)> {
    if batch.num_columns() <= columns {
        return Ok((batch, None));
    }
    let weights = batch.column(columns).as_primitive_opt::<Int8Type>().cloned();
    let rows = batch.project(&(0..columns).collect::<Vec<_>>()).map_err(io::Error::other)?;
    Ok((rows, weights))
}
