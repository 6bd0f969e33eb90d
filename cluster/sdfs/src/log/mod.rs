//! The log of what is asked of the records, on this node's disk and, where there are several masters, on
//! theirs.
//!
//! `replica` hands requests to its `driver`, a thread that runs the protocol. The `journal` writes down what is
//! `image`: `snapshot`s, and `file`s of what came after them, both of `frame`s. `stored` is a log while nothing runs
//! it, and `backup` a copy of what it says.

pub(crate) mod backup;
mod driver;
pub(crate) mod frame;
pub(crate) mod image;
pub(crate) mod journal;
mod proposals;
pub(crate) mod replica;
pub(crate) mod snapshot;
pub(crate) mod stored;
pub(crate) mod transport;
pub(crate) mod wal;

#[cfg(test)]
mod tests;
