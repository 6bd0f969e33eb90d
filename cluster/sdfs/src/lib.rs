//! SDFS, a replicated file system behind the `object_store` interface.
//!
//! A *file* has a path, an etag, a size and content. Its metadata is a *record*. The masters
//! replicate all records with [Raft](rainstorm_raft) and keep them in memory, backed by a
//! write-ahead log and snapshots. Content up to 32 KiB is inline in the record. Longer content is
//! in *chunks* of up to 4 MiB, which are named by their BLAKE3 hash, replicated on a
//! consistent-hash ring and verified on every read. Appends go to the record first, and later to
//! chunks.
//!
//! A write is acknowledged after its chunks and then its record are synced, directories included.
//!
//! Each module uses only those above it, and the basics `error`, `config`, `space`, `threads` and
//! `peers`:
//!
//! - [`ring`]: layout, placement, inventories and Chord, without I/O
//! - `chunks`: chunk storage, replication, repair and garbage collection ([`Chunks`])
//! - `metadata`: the records, as a replicated state machine
//! - `log`: the write-ahead log, snapshots, and the thread that drives Raft
//! - `fs`: [`Sdfs`], the file operations of a master
//! - `client`: [`SdfsStore`] and [`RemoteStore`], the local and the gRPC `object_store`
//! - `server`: [`FilesServer`], [`ChunksServer`] and [`MastersServer`], the gRPC services
//! - `backup`: copies the files of a cluster, and makes a new cluster of the copy

#[doc(hidden)]
pub mod backup;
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
#[doc(hidden)]
pub use fs::reserve::{is_using_reserve, using_reserve};
pub use log::backup::Backup;
pub use log::replica::Lead;
pub use log::stored::StoredLog;
pub use metadata::history::Change;
pub use server::chunks::ChunksServer;
pub use server::files::FilesServer;
pub use server::masters::MastersServer;
pub use space::is_full;
