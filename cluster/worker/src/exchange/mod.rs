//! Channels between tasks on different workers, with credit-based flow control.
//!
//! A sender may have only as many bytes in flight as the receiver has granted, and the receiver grants
//! more as its tasks consume rows. Granted bytes are always read from the connection at once, so a
//! stalled channel does not block the others on the same connection.
//!
//! - [`link`]: the channels between two workers, on one connection
//! - `send`, `receive`: a gRPC stream for each pair of subtasks, as release 0.2 expects
//! - `frames`: the encoding of rows; `peers`: the connections

mod frames;
pub(crate) mod link;
mod peers;
mod receive;
mod send;
#[cfg(test)]
mod tests;

pub(crate) use frames::{Decoder, Encoder, encode_rows};
pub(crate) use peers::{Peer, Peers};
pub(crate) use receive::receive_channel;
pub(crate) use send::send_channel;

use std::io;

use rainstorm_engine::{Error, Result};
use rainstorm_net::failure;
use rainstorm_proto::worker as proto;

/// The smallest credit of a channel, in bytes. The last frame may exceed it.
const WINDOW_BYTES: u64 = 1 << 20;

/// Describes a channel, for errors.
pub(crate) fn describe(header: &proto::ExchangeHeader) -> String {
    format!("edge {}, subtask {} to {}", header.edge, header.from, header.to)
}

/// Converts a connection failure to an error. Only the innermost cause is kept, because the outer
/// ones merely wrap it.
fn broken<T>(context: String, status: &tonic::Status) -> Result<T> {
    let first = std::error::Error::source(status);
    let causes = std::iter::successors(first, |cause| cause.source());
    let cause = causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string);
    let kind = if failure::is_unreachable(status) {
        io::ErrorKind::HostUnreachable
    } else {
        io::ErrorKind::ConnectionReset
    };
    Err(Error::io(context, io::Error::new(kind, cause)))
}

/// Returns whether a channel failed because its peer is unreachable, rather than from a single
/// reset.
pub(crate) fn is_unreachable(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::HostUnreachable)
}
