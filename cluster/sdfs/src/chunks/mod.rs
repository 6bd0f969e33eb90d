//! Chunks: immutable bytes on the disks of their owners, who needs them, and the hot ones in memory.

pub(crate) mod cache;
pub(crate) mod chunk;
pub(crate) mod holder;
pub(crate) mod holders;
pub(crate) mod index;
pub(crate) mod own;
pub(crate) mod references;
pub(crate) mod router;
pub(crate) mod service;
mod single_flight;
pub(crate) mod tidy;
pub(crate) mod wire;
