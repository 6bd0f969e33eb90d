//! The gRPC services for clients.

pub(crate) mod client;
pub(crate) mod sessions;
