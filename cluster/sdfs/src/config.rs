//! The configuration of SDFS on a node, and the metadata that it reports for a file.

use std::path::PathBuf;
use std::sync::Arc;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::disk::{DiskRef, RealDisk};
use rainstorm_base::time::ClockRef;
use rainstorm_membership::MembershipRef;
use rainstorm_net::dial::Caller;
use uuid::Uuid;

/// The largest chunk, in bytes.
pub(crate) const CHUNK_BYTES: usize = 4 << 20;

/// The size of a client's chunk cache, and the default for a node.
pub(crate) const CACHE_BYTES: usize = 64 << 20;

/// The configuration of SDFS on a node.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the log, snapshots and chunks, created if necessary. Only one process may
    /// open it, which [`DataDirectory`] ensures.
    pub directory: PathBuf,
    /// The id of this node.
    pub node: Uuid,
    /// The size of the chunk cache in bytes. Default 64 MiB. A chunk has up to 4 MiB, so much less
    /// than 16 MiB caches nothing.
    pub cache_bytes: usize,
    /// The size of the write-ahead log that triggers a snapshot, in bytes. Default 64 MiB. More
    /// means fewer snapshots and a slower start.
    pub snapshot_after_bytes: u64,
    /// The memory for content that is inline in records, in bytes. Default 1 GiB. Beyond it small
    /// files use chunks too, which costs more syncs per write and a disk access per read.
    pub inline_bytes_max: u64,
    /// How to reach other nodes. `None` for a standalone store.
    pub masters: Option<Masters>,
    /// The clock for modification times and timeouts.
    pub clock: ClockRef,
    /// The disk that holds the directory.
    pub disk: DiskRef,
}

/// How a node reaches the masters and the other nodes of its cluster.
#[derive(Debug, Clone)]
pub struct Masters {
    /// The source of their addresses.
    pub members: MembershipRef,
    /// The identity for calls to them.
    pub caller: Caller,
}

impl Config {
    /// Creates the default configuration for the directory of a node.
    #[must_use]
    pub fn new(directory: PathBuf, node: Uuid, clock: ClockRef) -> Self {
        Self {
            directory,
            node,
            cache_bytes: CACHE_BYTES,
            snapshot_after_bytes: 64 << 20,
            inline_bytes_max: 1 << 30,
            masters: None,
            clock,
            disk: Arc::new(RealDisk::default()),
        }
    }

    /// Creates the default configuration for a data directory. Writes fail once that is released.
    pub fn of(data: &DataDirectory, clock: ClockRef) -> Self {
        Self { disk: data.disk(), ..Self::new(data.files_path(), data.identity().node_id, clock) }
    }
}

/// The metadata of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FileInfo {
    /// Its path.
    pub path: String,
    /// Its size in bytes.
    pub size: u64,
    /// When it was written, in milliseconds since 1970.
    pub last_modified_ms: i64,
    /// Unique per write.
    pub etag: String,
    /// Names and values, such as its content type.
    pub attributes: Vec<(String, String)>,
    /// The number of its data chunks. It is 0 if the content is inline in the record.
    pub chunks: u64,
}
