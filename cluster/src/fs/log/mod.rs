//! The log of what is asked of the records, on this node's disk and, where there are several masters, on
//! theirs.
//!
//! `replica` hands requests to its `keeper`, a thread that runs the protocol; `journal` is what the disk knows: `snapshot`s, and `file`s of what came after
//! them, both of `frame`s.

pub(crate) mod file;
pub(crate) mod frame;
pub(crate) mod journal;
mod keeper;
pub(crate) mod known;
mod proposed;
pub(crate) mod replica;
pub(crate) mod snapshot;

#[cfg(test)]
mod tests;
