//! Saves, lists, verifies, prunes and restores the backups of one directory.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use object_store::ObjectStore;
use object_store::path::Path;
use prost::Message as _;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::files as proto;
use rainstorm_raft::Group;
use uuid::Uuid;

use super::directory::{Directory, FORMAT, Manifest, chunk_file, manifest_file};
use super::lock::{Kind, Lock};
use super::source::Source;
use super::transfer::{CONCURRENT, Needed, Report};
use crate::chunks::id::ChunkId;
use crate::chunks::store::ChunkStore;
use crate::config::{CHUNK_BYTES, Config};
use crate::error::{FsError, Result};
use crate::log::image::{Image, Replay};
use crate::log::snapshot::decode_frame;
use crate::log::stored::StoredLog;
use crate::metadata::deduplication::RecentRequests;
use crate::threads::Threads;

/// The average size of a frame of records.
const FRAME_BYTES: usize = 128 << 10;

/// The backups in a directory.
#[derive(Debug)]
pub struct Repository {
    directory: Directory,
}

/// A new backup.
#[derive(Debug)]
#[non_exhaustive]
pub struct Saved {
    /// Its number in the directory.
    pub number: u64,
    /// Its description.
    pub manifest: Manifest,
    /// The size of the chunks that the directory did not have yet.
    pub copied_bytes: u64,
}

/// What pruning has deleted.
#[derive(Debug)]
#[non_exhaustive]
pub struct Pruned {
    /// The number of backups.
    pub backups: usize,
    /// The size of the chunks.
    pub bytes: u64,
}

/// A backup whose records have been read.
struct Loaded {
    image: Image,
    /// The chunks that hold the records.
    frames: Vec<ChunkId>,
    needed: Needed,
}

impl Repository {
    /// Opens the directory `root` of a store. Messages call it `name`.
    pub fn new(store: Arc<dyn ObjectStore>, root: Path, name: &str) -> Self {
        Self { directory: Directory { store, root, name: name.trim_end_matches('/').to_owned() } }
    }

    /// Returns the numbers of the complete backups, oldest first.
    ///
    /// # Errors
    /// `Io`.
    pub async fn numbers(&self) -> Result<Vec<u64>> {
        self.directory.numbers().await
    }

    /// Describes a backup.
    ///
    /// # Errors
    /// `Invalid` if it does not exist or a newer release wrote it, `Corrupt`, `Io`.
    pub async fn manifest(&self, number: u64) -> Result<Manifest> {
        self.directory.read_manifest(number).await
    }

    /// Adds a backup of all files of a cluster. It copies only the chunks that the directory lacks.
    ///
    /// # Errors
    /// `Remote` if the cluster or one of its files cannot be read, `Invalid` if the directory is
    /// being pruned, `Io`. No backup is added then.
    pub async fn save(&self, source: &Source, cluster: Uuid, report: Report<'_>) -> Result<Saved> {
        let (directory, copied) = (&self.directory, &Cell::new(0));
        let write = async |id, content: Bytes| {
            copied.set(copied.get() + content.len() as u64);
            directory.write_chunk(id, content).await
        };
        let attempt = async || {
            let stored = directory.chunks().await?;
            let taken_ms = SystemClock.now_ms();
            let snapshot = source.snapshot(|_| true, &stored).await?;
            let image = source.copy(snapshot, &write, report).await?;
            let files = image.state.records.len() as u64;
            let bytes = image.state.records.files().map(|(_, record)| record.size).sum();
            let records = write_records(image, &stored, &write).await?;
            let cluster = cluster.to_string();
            Ok(Manifest { version: FORMAT.version(), cluster, taken_ms, files, bytes, records })
        };
        Lock::during(directory, Kind::Backup, report, async |lock| {
            let manifest = source.retrying(attempt, report).await?;
            lock.confirm().await?;
            let number = directory.add_manifest(&manifest).await?;
            // The process may have been paused, and its chunks pruned, since the last heartbeat.
            if let Err(error) = lock.confirm().await {
                return directory.delete(&manifest_file(number)).await.and(Err(error));
            }
            Ok(Saved { number, manifest, copied_bytes: copied.get() })
        })
        .await
    }

    /// Reads a backup, and checks every chunk against its hash. It skips the chunks in `intact`, and
    /// adds those that it has checked.
    ///
    /// # Errors
    /// The first damage that it finds, or as [`manifest`](Self::manifest).
    pub async fn verify(
        &self,
        number: u64,
        intact: &mut BTreeMap<ChunkId, u64>,
        report: Report<'_>,
    ) -> Result<()> {
        let unchecked = self.load(number).await?.needed.without(intact);
        let read = async |id| self.directory.read_chunk(id).await;
        unchecked.transfer(read, async |_, _| Ok(()), report).await?;
        intact.extend(unchecked.0.into_iter().map(|(id, (length, _))| (id, u64::from(length))));
        Ok(())
    }

    /// Deletes all but the newest `keep` backups, and the chunks that those do not need.
    ///
    /// # Errors
    /// If a manifest cannot be read, a backup to keep lacks a chunk, or a backup is being written.
    /// Nothing is deleted then.
    pub async fn prune(&self, keep: usize, report: Report<'_>) -> Result<Pruned> {
        let directory = &self.directory;
        Lock::during(directory, Kind::Prune, report, async |lock| {
            let (stored, numbers) = (directory.chunks().await?, directory.numbers().await?);
            let (old, kept) = numbers.split_at(numbers.len().saturating_sub(keep));
            let used = self.chunks_of(kept, &stored).await?;
            for number in old {
                // What this release cannot read is never deleted.
                directory.read_manifest(*number).await?;
            }
            for number in old {
                directory.delete(&manifest_file(*number)).await?;
            }
            let unused: Vec<_> = stored.iter().filter(|(id, _)| !used.contains(id)).collect();
            for some in unused.chunks(8 * CONCURRENT) {
                lock.confirm().await?;
                let files = stream::iter(some).map(|(id, _)| Ok(chunk_file(**id)));
                let delete = |file: String| async move { directory.delete(&file).await };
                files.try_for_each_concurrent(CONCURRENT, delete).await?;
            }
            Ok(Pruned { backups: old.len(), bytes: unused.iter().map(|(_, bytes)| **bytes).sum() })
        })
        .await
    }

    /// Returns the chunks of backups, and fails unless all of them are `stored`.
    async fn chunks_of(
        &self,
        numbers: &[u64],
        stored: &BTreeMap<ChunkId, u64>,
    ) -> Result<BTreeSet<ChunkId>> {
        let mut used = BTreeSet::new();
        for number in numbers {
            let Loaded { frames, needed, .. } = self.load(*number).await?;
            used.extend(frames.into_iter().chain(needed.ids()));
            if let Some((id, (_, path))) = needed.without(stored).0.pop_first() {
                let file = self.directory.shown(&chunk_file(id));
                let reason = format!("{file}, a part of /{path}, is missing or truncated");
                return Err(FsError::corrupt(format!("backup {number}"), reason));
            }
        }
        Ok(used)
    }

    /// Copies a backup into a node's empty directory, and returns the node's log. The node is the
    /// only master of a new cluster, and has all chunks.
    ///
    /// # Errors
    /// As [`verify`](Self::verify), and `Full`.
    pub async fn restore(
        &self,
        number: u64,
        config: &Config,
        report: Report<'_>,
    ) -> Result<StoredLog> {
        let Loaded { image, needed, .. } = self.load(number).await?;
        let store = Arc::new(ChunkStore::open(Arc::clone(&config.disk), &config.directory)?);
        let write = async |id: ChunkId, content: Bytes| {
            let store = Arc::clone(&store);
            Threads::current().blocking(move || store.put(&id, &[content])).await
        };
        needed.transfer(async |id| self.directory.read_chunk(id).await, write, report).await?;
        StoredLog::found_from(config, image)
    }

    async fn load(&self, number: u64) -> Result<Loaded> {
        let directory = &self.directory;
        let name = directory.shown(&manifest_file(number));
        let hashes = directory.read_manifest(number).await?.records;
        let frames: Option<Vec<_>> = hashes.iter().map(|hash| ChunkId::from_hex(hash)).collect();
        let frames = frames.ok_or_else(|| FsError::corrupt(&name, "a hash is malformed"))?;
        let mut replay = Replay::new(Group::default());
        let reads = stream::iter(frames.clone()).map(|id| directory.read_chunk(id));
        let mut reads = reads.buffered(CONCURRENT);
        while let Some(payload) = reads.try_next().await? {
            replay.take(decode_frame(payload, &name)?, &name)?;
        }
        replay.check_complete(&name)?;
        let image = replay.finish();
        let files = image.state.records.files();
        let needed = Needed::by(files, async |id| directory.read_chunk(id).await).await?;
        Ok(Loaded { image, frames, needed })
    }
}

/// Writes the frames of a snapshot that are not `stored` yet, and returns the hashes of all.
async fn write_records(
    mut image: Image,
    stored: &BTreeMap<ChunkId, u64>,
    write: &impl AsyncFn(ChunkId, Bytes) -> Result<()>,
) -> Result<Vec<String>> {
    // A new cluster has other nodes and other clients, and these entries may never be committed.
    (image.state.layout, image.state.recent) = (Arc::default(), RecentRequests::default());
    image.saved.entries.clear();
    let writes = stream::iter(image.into_frames_ending(ends_frame)).map(|frame| async move {
        let content = Bytes::from(frame.encode_to_vec());
        let id = ChunkId::of(std::slice::from_ref(&content));
        if stored.get(&id) != Some(&(content.len() as u64)) {
            write(id, content).await?;
        }
        Ok(id.to_string())
    });
    writes.buffered(CONCURRENT).try_collect().await
}

/// Returns whether a frame ends with this record. That depends on the record and hardly on those
/// before it, so the next backup shares the frames in which no file has changed.
fn ends_frame(record: &proto::Mutation, frame_bytes: usize) -> bool {
    let hash = crc32c::crc32c(record.path.as_bytes()) as usize;
    hash % FRAME_BYTES < record.encoded_len() || frame_bytes >= CHUNK_BYTES
}
