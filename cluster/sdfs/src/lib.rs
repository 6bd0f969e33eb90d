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

mod append;
mod chunks;
mod client;
mod config;
mod draft;
mod error;
mod log;
mod masters;
mod peers;
mod reading;
mod records;
pub mod ring;
mod sdfs;
mod server;
mod space;
mod threads;
mod upload;

#[cfg(test)]
mod simulated_disk;
#[cfg(test)]
mod tests;

pub use append::APPEND_BYTES;
pub use chunks::chunk::ChunkId;
pub use chunks::own::Chunks;
pub use chunks::service::ChunksServer;
pub use chunks::wire::epoch as epoch_from_wire;
pub use client::multipart::UPLOADS;
pub use client::remote::RemoteStore;
pub use client::routed::RoutedStore;
pub use client::store::SdfsStore;
pub use config::{Config, FileInfo, Masters};
pub use error::{FsError, FsErrorKind};
pub use log::backup::Backup;
pub use log::replica::Lead;
pub use log::stored::StoredLog;
pub use masters::MastersServer;
pub use records::history::Change;
pub use sdfs::Sdfs;
pub use server::FilesServer;
pub use space::is_full;
