//! The replicated metadata log: Raft, its storage and its transport.
//!
//! - `frame`, `wal`, `snapshot`: the file formats
//! - `image`: a master's complete state; `journal`: its snapshots and log files
//! - `stored`: a log that is not running; `backup`: a copy of its state
//! - `driver`: the Raft thread, with its `proposals`; `replica`: the handle to that thread
//! - `transport`: Raft messages over gRPC

pub(crate) mod backup;
mod driver;
pub(crate) mod frame;
pub(crate) mod image;
pub(crate) mod journal;
mod packing;
mod proposals;
pub(crate) mod replica;
pub(crate) mod snapshot;
pub(crate) mod stored;
pub(crate) mod transport;
pub(crate) mod wal;

#[cfg(test)]
mod tests;
