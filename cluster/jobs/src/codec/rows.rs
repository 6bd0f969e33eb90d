//! Rows as self-contained Arrow IPC streams, each small enough for one message.

use arrow::array::RecordBatch;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use rainstorm_core::batch::size::row_bytes;
use rainstorm_core::{Error, Result};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;

use super::pieces;

/// An estimate of a column's metadata and padding in a stream.
const COLUMN_OVERHEAD_BYTES: usize = 512;

/// Encodes rows as Arrow IPC streams, each small enough for one message.
///
/// # Errors
/// `Compute` if Arrow has no encoding for one of the types; `Invalid` if a row is too large.
pub fn encode_streams(rows: &RecordBatch) -> Result<Vec<Bytes>> {
    let encode = |rows: &RecordBatch| {
        // A buffer that has doubled would hold twice the size of a waiting message.
        let capacity = row_bytes(rows) + (1 + rows.num_columns()) * COLUMN_OVERHEAD_BYTES;
        let mut writer = StreamWriter::try_new(Vec::with_capacity(capacity), &rows.schema())?;
        writer.write(rows)?;
        writer.into_inner()
    };
    let encode = |rows: &RecordBatch| {
        let stream =
            encode(rows).map_err(|error| Error::compute("encode rows for the client", error))?;
        check_size(stream.len())?;
        Ok(Bytes::from(stream))
    };
    pieces(rows).iter().map(encode).collect()
}

/// Checks that a piece of this size fits into a message.
///
/// # Errors
/// `Invalid` if it does not.
pub fn check_size(bytes: usize) -> Result<()> {
    // Room for the other fields of the message.
    const ENVELOPE_BYTES: usize = 64 << 10;
    let most = MAX_MESSAGE_BYTES - ENVELOPE_BYTES;
    if bytes > most {
        let text = format!(
            "a row of {bytes} bytes is too large: at most {most} bytes can be sent \
            to another process"
        );
        return Err(Error::Invalid(text));
    }
    Ok(())
}
