//! Channels between tasks on different workers, with credit-based flow control.
//!
//! A sender may have only as many bytes in flight as the receiver has granted, and the receiver grants
//! more as its tasks consume rows. Granted bytes are always read from the connection at once, so a
//! stalled channel does not block the others on the same connection.
//!
//! - [`link`]: the channels between two workers, on one connection
//! - `frames`: the encoding of rows; `peers`: the connections

mod frames;
pub(crate) mod link;
mod peers;
#[cfg(test)]
mod tests;
mod traffic;

pub(crate) use frames::{Decoder, Encoder, encode_rows};
pub(crate) use peers::{Peer, Peers};
pub use traffic::SentTraffic;

use std::io;

use rainstorm_core::Error;
use rainstorm_proto::worker as proto;

/// The smallest credit of a channel, in bytes. The last frame may exceed it.
const WINDOW_BYTES: u64 = 1 << 20;

/// Describes a channel, for errors.
pub(crate) fn describe(header: &proto::ExchangeHeader) -> String {
    format!("edge {}, subtask {} to {}", header.edge, header.from, header.to)
}

/// Returns whether a channel failed because its peer is unreachable, rather than from a single
/// reset.
pub(crate) fn is_unreachable(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::HostUnreachable)
}
