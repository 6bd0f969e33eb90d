//! The `object_store` implementations: in the master's own process, and over gRPC.

pub(crate) mod attributes;
mod changes;
mod direct;
mod known_chunks;
pub(crate) mod lease;
mod listing;
pub(crate) mod multipart;
pub(crate) mod puts;
pub(crate) mod remote;
pub(crate) mod routed;
pub(crate) mod store;
pub(crate) mod wire;
