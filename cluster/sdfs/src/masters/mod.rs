//! What masters do for each other's files, and for all nodes that have chunks: they keep one log, and know what
//! is needed.

mod catalogue;
mod epochs;
mod majority;
mod network;
mod service;

pub(crate) use self::catalogue::Remote;
pub(crate) use self::network::{Lines, Network, fetch_snapshot};
pub use self::service::MastersServer;

#[cfg(test)]
mod tests;
