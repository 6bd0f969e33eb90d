//! How a node keeps its files, and what is told of them.

use std::path::PathBuf;
use std::sync::Arc;

use rainstorm_base::data_directory::DataDirectory;
use rainstorm_base::disk::{DiskRef, RealDisk};
use rainstorm_base::time::ClockRef;
use rainstorm_membership::MembershipRef;
use rainstorm_net::dial::Caller;
use uuid::Uuid;

/// The most bytes that a chunk has.
pub(crate) const CHUNK_BYTES: usize = 4 << 20;

/// Memory for hot chunks in a client, and in a node unless it is said.
pub(crate) const CACHE_BYTES: usize = 64 << 20;

/// How a node keeps its files.
#[derive(Debug, Clone)]
pub struct Config {
    /// The directory of the log, snapshots and chunks; made where there is none. One process at
    /// a time may open it, which [`rainstorm_base::data_directory::DataDirectory`] ensures.
    pub directory: PathBuf,
    /// The node that has the files.
    pub node: Uuid,
    /// Memory for hot chunks, in bytes; default 64 MiB. More means fewer reads of the disk. A
    /// chunk has up to 4 MiB, so much less than 16 MiB caches nothing.
    pub cache_bytes: usize,
    /// The log's size after which a snapshot replaces it, in bytes; default 64 MiB. More means
    /// fewer snapshots and a longer start.
    pub snapshot_after_bytes: u64,
    /// Memory for content that is kept in records, in bytes; default 1 GiB. Beyond it small files go to chunks
    /// too, which takes more syncs to write them and a disk to read them.
    pub inline_bytes_max: u64,
    /// Where other masters are, if there may be any.
    pub masters: Option<Masters>,
    /// Gives files their time.
    pub clock: ClockRef,
    /// What the directory lies on.
    pub disk: DiskRef,
}

/// The masters of a cluster, which keep its files together.
#[derive(Debug, Clone)]
pub struct Masters {
    /// Says where they are.
    pub members: MembershipRef,
    /// Who asks them.
    pub caller: Caller,
}

impl Config {
    /// Makes the default configuration for the directory of a node.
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

    /// Makes the default configuration for the files of a data directory. They are changed only while that is held.
    pub fn of(data: &DataDirectory, clock: ClockRef) -> Self {
        Self { disk: data.disk(), ..Self::new(data.files_path(), data.identity().node_id, clock) }
    }
}

/// What is known of a file.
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
    /// Chunks that hold its content; 0 where the record itself does.
    pub chunks: u64,
}
