//! The file of `masters backup`: all records, and the chunks of some files.
//!
//! It has the header and the frames of a snapshot, after a first frame with the cluster id and the
//! version of the backup. In version 2, the snapshot is followed by one frame for each chunk, whose
//! payload is the chunk's content, and by an empty frame. A backup without chunks has version 1.

use std::collections::BTreeSet;
use std::fs::File;
use std::io::{self, BufReader, Read as _, Write as _};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use bytes::Bytes;
use prost::Message as _;
use rainstorm_base::disk::{DiskFile, DiskRef, RealDisk, directory_of};
use rainstorm_base::format::Format;
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_proto::files as proto;
use rainstorm_proto::masters::masters_client::MastersClient;
use rainstorm_raft::{Group, wire};
use uuid::Uuid;

use super::frame::{FileKind, HEADER_BYTES, Header, encode_frame, read_frame};
use super::image::{Image, Replay};
use super::snapshot::decode_frame;
use super::transport::fetch_snapshot;
use crate::chunks::id::ChunkId;
use crate::chunks::store::ChunkStore;
use crate::config::Config;
use crate::error::{FsError, Result};

const WITH_CHUNKS: u32 = 2;
const FORMAT: Format = Format::new("masters backup", WITH_CHUNKS);

/// The metadata of a cluster at one log index.
pub struct Backup {
    /// The cluster's id.
    pub cluster_id: Uuid,
    pub(super) image: Image,
    /// The chunks that have been written to its file or stored from it.
    held: BTreeSet<ChunkId>,
    /// The rest of its file, if that has chunks.
    unread: Option<Reader>,
}

impl Backup {
    pub(crate) fn new(cluster_id: Uuid, mut image: Image, held: BTreeSet<ChunkId>) -> Self {
        // These entries may never be committed.
        image.saved.entries.clear();
        Self { cluster_id, image, held, unread: None }
    }

    /// Fetches a snapshot with all completed writes from a master. It has no chunks.
    ///
    /// # Errors
    /// `Remote`.
    #[boxed]
    pub async fn take(master: MastersClient<Connection>, cluster_id: Uuid) -> Result<Self> {
        Ok(Self::new(cluster_id, fetch_snapshot(master).await?, BTreeSet::new()))
    }

    /// Writes the metadata atomically to a local file.
    ///
    /// # Errors
    /// `Io`.
    pub fn write(self, path: &Path) -> Result<()> {
        Self { held: BTreeSet::new(), ..self }.start_writing(path)?.finish()
    }

    /// Writes the metadata to a temporary file. The caller adds the chunks that the backup holds.
    pub(crate) fn start_writing(self, path: &Path) -> Result<Writer> {
        let mut writer = Writer::create(path, !self.held.is_empty())?;
        let version = if writer.has_chunks { WITH_CHUNKS } else { 0 };
        let cluster_id = wire::bytes(self.cluster_id);
        let first = proto::Frame { cluster_id, version, ..proto::Frame::default() };
        for frame in std::iter::once(first).chain(self.image.into_frames()) {
            writer.push(&frame.encode_to_vec())?;
        }
        Ok(writer)
    }

    /// Reads the metadata of a backup from a local file.
    ///
    /// # Errors
    /// `Corrupt`, `Version`, `Invalid` if a newer release wrote it, `Io`.
    pub fn read(path: &Path) -> Result<Self> {
        let name = path.display().to_string();
        let mut reader = Reader::open(path)?;
        let first = decode_frame(reader.payload()?, &name)?;
        FORMAT.check(first.version).map_err(|newer| FsError::unsupported(&name, newer))?;
        let cluster_id = Uuid::from_slice(&first.cluster_id)
            .map_err(|_| FsError::corrupt(&name, "it is not a backup"))?;
        let (mut replay, mut has_ended) = (Replay::new(Group::default()), false);
        while !has_ended {
            let frame = decode_frame(reader.payload()?, &name)?;
            has_ended = frame.total.is_some();
            replay.take(frame, &name)?;
        }
        replay.check_complete(&name)?;
        let unread = (first.version == WITH_CHUNKS).then_some(reader);
        Ok(Self { unread, ..Self::new(cluster_id, replay.finish(), BTreeSet::new()) })
    }

    /// Copies the chunks in the backup's file to a node that is not running.
    ///
    /// # Errors
    /// `Corrupt`, `Full`, `Io`.
    #[doc(hidden)]
    pub fn store_chunks(&mut self, config: &Config) -> Result<()> {
        let Some(mut reader) = self.unread.take() else { return Ok(()) };
        let store = ChunkStore::open(Arc::clone(&config.disk), &config.directory)?;
        loop {
            let content = [reader.payload()?];
            if content[0].is_empty() {
                return Ok(());
            }
            let id = ChunkId::of(&content);
            store.put(&id, &content)?;
            self.held.insert(id);
        }
    }

    /// Returns a one-line summary for display.
    pub fn describe(&self) -> String {
        let Image { state, saved } = &self.image;
        let on_nodes = state
            .records
            .files()
            .filter(|(_, record)| record.chunks.ids().iter().any(|id| !self.held.contains(id)));
        let (files, index, on_nodes) = (state.records.len(), saved.base.index, on_nodes.count());
        format!("{files} files at index {index}, of which {on_nodes} need chunks on the nodes")
    }
}

/// Writes the frames of a backup to a temporary file, which is removed unless it is finished.
pub(crate) struct Writer {
    disk: DiskRef,
    file: Box<dyn DiskFile>,
    path: PathBuf,
    temporary: PathBuf,
    salt: u64,
    frames: u64,
    has_chunks: bool,
}

impl Writer {
    fn create(path: &Path, has_chunks: bool) -> Result<Self> {
        let disk: DiskRef = Arc::new(RealDisk::default());
        let (path, temporary) = (path.to_owned(), path.with_added_extension("new"));
        let file = disk.create(&temporary).map_err(write_failed(&path))?;
        let salt = rainstorm_base::ids::unique_id().as_u64_pair().0;
        let mut writer = Self { disk, file, path, temporary, salt, frames: 0, has_chunks };
        let header = Header { kind: FileKind::Snapshot, salt, sequence: 0 };
        writer.file.write_all(&header.encode()).map_err(write_failed(&writer.path))?;
        Ok(writer)
    }

    /// Appends a frame.
    pub(crate) fn push(&mut self, payload: &[u8]) -> Result<()> {
        let mut bytes = Vec::new();
        encode_frame(self.salt, self.frames, payload, &mut bytes);
        self.frames += 1;
        self.file.write_all(&bytes).map_err(write_failed(&self.path))
    }

    /// Makes the file durable, and gives it its name.
    pub(crate) fn finish(mut self) -> Result<()> {
        if self.has_chunks {
            self.push(&[])?;
        }
        self.file
            .sync()
            .and_then(|()| self.disk.rename(&self.temporary, &self.path))
            .and_then(|()| self.disk.sync_directory(directory_of(&self.path)))
            .map_err(write_failed(&self.path))
    }
}

impl Drop for Writer {
    fn drop(&mut self) {
        // A finished file no longer has this name.
        let _ = self.disk.remove(&self.temporary);
    }
}

fn write_failed(path: &Path) -> impl FnOnce(io::Error) -> FsError {
    FsError::io(format!("write {}", path.display()))
}

/// Reads the frames of a backup one by one, because its chunks need not fit in memory.
struct Reader {
    file: BufReader<File>,
    name: String,
    salt: u64,
    frames: u64,
}

impl Reader {
    fn open(path: &Path) -> Result<Self> {
        let (name, mut header) = (path.display().to_string(), Vec::new());
        let mut open = || {
            let mut file = BufReader::new(File::open(path)?);
            file.by_ref().take(HEADER_BYTES as u64).read_to_end(&mut header).map(|_| file)
        };
        let file = open().map_err(FsError::io(format!("read {name}")))?;
        let Header { salt, .. } = Header::decode(FileKind::Snapshot, &header, &name)?;
        Ok(Self { file, name, salt, frames: 0 })
    }

    /// Returns the payload of the next frame, which must exist.
    fn payload(&mut self) -> Result<Bytes> {
        let (name, number) = (&self.name, self.frames);
        self.frames += 1;
        let read = read_frame(&mut self.file, self.salt, number);
        read.map_err(FsError::io(format!("read {name}")))?.ok_or_else(|| {
            FsError::corrupt(name, format!("it is truncated, or its frame {number} is bad"))
        })
    }
}
