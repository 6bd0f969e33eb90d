//! SDFS: files behind the `object_store` interface.
//!
//! A *file* is a path with an etag, a size and content. Its *record*, the metadata, is kept in
//! memory, backed by a write-ahead log and snapshots; content up to 32 KiB is kept in the record
//! itself, longer content in *chunks* of up to 4 MiB, each a file on disk that is named by its
//! BLAKE3 hash and verified whenever it is read. Appends go to the record first, and from there to chunks.
//!
//! Acknowledged means: chunks, then record, synced to disk, directories included. Chunks lie on the disks of
//! their owners, nodes that follow them on a ring ([`crate::ring`], `chunks`). The masters keep one log of what is
//! asked of the records (`log`, by [`rainstorm_raft`]), so each knows all of them (`records`, `masters`).
//!
//! - [`Sdfs`]: a node's files
//! - [`SdfsStore`], [`RemoteStore`]: the `object_store` interface to them, here and over gRPC
//! - [`FilesServer`]: the gRPC service

mod chunks;
mod client;
mod config;
mod error;
mod fs;
mod log;
mod metadata;
mod peers;
pub mod ring;
mod server;
mod space;
#[cfg(test)]
mod testing;
#[cfg(test)]
mod tests;
mod threads;

pub use chunks::id::ChunkId;
pub use chunks::node::Chunks;
pub use chunks::wire::layout_from_wire;
pub use client::multipart::UPLOADS;
pub use client::remote::RemoteStore;
pub use client::routed::RoutedStore;
pub use client::store::SdfsStore;
pub use config::{Config, FileInfo, Masters};
pub use error::{FsError, FsErrorKind};
pub use fs::Sdfs;
pub use fs::append::APPEND_BYTES;
pub use log::backup::Backup;
pub use log::replica::Lead;
pub use log::stored::StoredLog;
pub use metadata::history::Change;
pub use server::chunks::ChunksServer;
pub use server::files::FilesServer;
pub use server::masters::MastersServer;
pub use space::is_full;

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
pub use layout_from_wire as epoch_from_wire;
