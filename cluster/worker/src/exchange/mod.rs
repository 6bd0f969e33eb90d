//! Rows between tasks of different processes.
//!
//! Each channel between two subtasks is a gRPC stream of its own from the sender's worker to the
//! receiver's. A sender may have only so many bytes under way as the receiver has granted; the
//! receiver grants more when its task has taken rows off the channel. What has been granted is
//! always read off the connection at once, so that one channel that stands still does not hold
//! up the others of its connection.

mod frames;
mod peers;
mod receive;
mod send;
#[cfg(test)]
mod tests;

pub(crate) use frames::{Decoder, Encoder, encode_rows};
pub(crate) use peers::{Peer, Peers};
pub(crate) use receive::{Replies, receive_channel};
pub(crate) use send::send_channel;

use std::io;

use rainstorm_engine::{Error, Result};
use rainstorm_proto::worker as proto;

/// What a sender may have under way on one channel, in bytes. The last frame may go over it.
const WINDOW_BYTES: u64 = 1 << 20;

/// Describes a channel, for errors.
fn describe(header: &proto::ExchangeHeader) -> String {
    format!("edge {}, subtask {} to {}", header.edge, header.from, header.to)
}

/// Wraps a failure of the connection. Of what the network layers say, each around the other, the
/// innermost is kept, which is what happened.
fn broken<T>(context: String, status: &tonic::Status) -> Result<T> {
    let first = std::error::Error::source(status);
    let causes = std::iter::successors(first, |cause| cause.source());
    let cause = causes.last().map_or_else(|| status.message().to_owned(), ToString::to_string);
    // Time-outs of keep-alives and of connecting have no types that could be asked for.
    let signs = ["timed out", "deadline has elapsed", "unreachable", "No route", "refused"];
    let is_cut = first.is_some() && signs.iter().any(|sign| cause.contains(sign));
    let kind = if is_cut { io::ErrorKind::HostUnreachable } else { io::ErrorKind::ConnectionReset };
    Err(Error::io(context, io::Error::new(kind, cause)))
}

/// Tells whether a channel has failed because there is no way to its peer, and not by one reset.
pub(crate) fn is_cut(error: &Error) -> bool {
    matches!(error, Error::Io { source, .. } if source.kind() == io::ErrorKind::HostUnreachable)
}
