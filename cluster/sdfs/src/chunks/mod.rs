//! Chunks: immutable bytes on the disks of their owners, who needs them, and the hot ones in memory.

pub(crate) mod cache;
pub(crate) mod endpoint;
pub(crate) mod id;
pub(crate) mod index;
pub(crate) mod list;
pub(crate) mod node;
pub(crate) mod references;
pub(crate) mod remote_catalog;
pub(crate) mod repair;
pub(crate) mod replicas;
pub(crate) mod router;
mod single_flight;
pub(crate) mod store;
pub(crate) mod wire;
