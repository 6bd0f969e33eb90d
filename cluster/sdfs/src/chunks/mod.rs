//! The data layer: immutable, content-addressed chunks, replicated on the ring.
//!
//! - `id`, `list`, `index`: chunk ids and lists of chunks
//! - `store`: one node's disk; `endpoint`: local or remote access to it
//! - `replicas`: replicated writes and reads, through `cache` and `single_flight`
//! - `references`: the reference counts that masters keep; `remote_catalog`: their client
//! - `repair`: re-replication, garbage collection and scrubbing
//! - `router`: runs Chord; `wire`: protobuf conversions
//! - `node`: [`Chunks`](crate::Chunks), which combines them for one node

pub(crate) mod cache;
pub(crate) mod endpoint;
pub(crate) mod id;
pub(crate) mod index;
pub(crate) mod list;
mod lost;
pub(crate) mod node;
pub(crate) mod references;
pub(crate) mod remote_catalog;
pub(crate) mod repair;
pub(crate) mod replicas;
pub(crate) mod router;
mod single_flight;
pub(crate) mod store;
pub(crate) mod wire;
