//! Rows as self-contained Arrow IPC streams, each small enough for one message.

use arrow::array::RecordBatch;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use rainstorm_engine::{Error, Result};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;

use super::pieces;

/// Encodes rows as Arrow IPC streams, each with a part of them that is small enough for a message.
///
/// # Errors
/// `Compute` where Arrow has no encoding for one of the types; `Invalid` where a row is too large.
pub fn encode_streams(rows: &RecordBatch) -> Result<Vec<Bytes>> {
    let encode = |rows: &RecordBatch| {
        let mut writer = StreamWriter::try_new(Vec::new(), &rows.schema())?;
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

/// Refuses a row that no message holds.
pub fn check_size(bytes: usize) -> Result<()> {
    // Around the rows there are a few numbers and names.
    const ENVELOPE_BYTES: usize = 64 << 10;
    let most = MAX_MESSAGE_BYTES - ENVELOPE_BYTES;
    if bytes > most {
        let text = format!("a row of {bytes} bytes: {most} bytes can go to another process");
        return Err(Error::Invalid(text));
    }
    Ok(())
}
