//! A node's files.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use rainstorm_engine::time::{ClockRef, Instant};
use tokio::runtime::Handle;
use tokio::sync::watch;
use uuid::Uuid;

use super::chunks::chunk::ChunkId;
use super::chunks::holders::Chunks;
use super::chunks::references::{Pins, References};
use super::chunks::tidy::Catalogue;
use super::config::{Config, FileInfo, Masters};
use super::error::{FsError, Result};
use super::log::replica::{self, Alone, Lead, Peers as LogPeers, Replica};
use super::masters::{Lines, Network, Remote};
use super::peers::Peers;
use super::records::command::{Operation, Request};
use super::records::record::{ChunkRef, Content, INLINE_BYTES, Record, cut, within};
use super::records::table::{DirectoryListing, Table, check_condition};
use super::upload::{PutTarget, StoredChunk, Upload};
use crate::raft::Group;
use crate::ring::epoch::Epoch;
use crate::ring::inventory::comparison::{Answer, Summary};

/// Chunks of one file that are written or read at a time.
const CONCURRENT_CHUNKS: usize = 4;
/// How long other nodes may take to read the chunks of a file that is removed meanwhile.
const LEASE: Duration = Duration::from_mins(10);

/// The files of a node. Cheap to clone. Disk work is done on the blocking threads of the runtime
/// that opened it, whichever runtime calls.
#[derive(Clone)]
pub struct Sdfs {
    inner: Arc<Inner>,
}

struct Inner {
    config: Config,
    chunks: Chunks,
    references: Arc<References>,
    table: Arc<Table>,
    replica: Replica,
    network: Option<Arc<Network>>,
    /// Files that other nodes read by themselves, by their etags, and when they asked last.
    leases: Mutex<BTreeMap<Uuid, (Instant, Pins)>>,
    runtime: Handle,
}

/// A file that is being read.
pub(crate) struct Reading {
    pub(crate) info: FileInfo,
    pub(crate) range: Range<u64>,
    pub(crate) bytes: BoxStream<'static, Result<Bytes>>,
}

impl Sdfs {
    /// Opens the files of a directory and recovers what was acknowledged. The current tokio
    /// runtime lends its blocking threads.
    ///
    /// # Errors
    /// `Corrupt` where the log or a snapshot is damaged, `Version`, `Io`.
    pub async fn open(config: Config) -> Result<Self> {
        let runtime = Handle::current();
        let peers = config.masters.as_ref().map(|masters| {
            let Masters { members, caller, .. } = masters.clone();
            Arc::new(Peers::new(members, caller, runtime.clone()))
        });
        let network = peers.clone();
        let network =
            network.map(|peers| Arc::new(Network::new(config.node, peers, runtime.clone())));
        let handle = runtime.clone();
        let opened = blocking(&runtime, move || {
            let chunks = Chunks::open(&config, peers)?;
            let references = Arc::new(References::default());
            let founds = config.masters.as_ref().is_none_or(|masters| masters.founds);
            let replica = replica::Config {
                disk: Arc::clone(&config.disk),
                directory: &config.directory,
                snapshot_after_bytes: config.snapshot_after_bytes,
                node: config.node,
                clock: Arc::clone(&config.clock),
                founders: if founds { Group::of(config.node) } else { Group::default() },
                peers: network
                    .clone()
                    .map_or_else(|| Arc::new(Alone) as Arc<dyn LogPeers>, |it| Arc::new(Lines(it))),
                lead: watch::Sender::default(),
            };
            let (replica, table) = Replica::open(replica, Arc::clone(&references), handle)?;
            let runtime = Handle::current();
            let leases = Mutex::default();
            Ok(Inner { config, chunks, references, table, replica, network, leases, runtime })
        });
        let inner = Arc::new(opened.await?);
        // Only chunks of writes that a crash cut off are not needed now.
        inner.chunks.ring_bell();
        let (chunks, files) = (inner.chunks.clone(), Arc::downgrade(&inner));
        runtime.spawn(chunks.keep_tidy(move || {
            let inner = files.upgrade()?;
            Some(Arc::new(Self { inner }) as Arc<dyn Catalogue>)
        }));
        Ok(Self { inner })
    }

    /// Returns the node that has the files.
    pub(crate) fn node(&self) -> Uuid {
        self.inner.config.node
    }

    /// Returns who leads the masters, now and after each change.
    #[must_use]
    pub fn lead(&self) -> watch::Receiver<Lead> {
        self.inner.replica.lead()
    }

    /// Returns the chunks of the cluster and of this node, which are where the log says.
    pub(crate) fn chunks(&self) -> &Chunks {
        self.inner.chunks.lay_out(&self.epoch_now());
        &self.inner.chunks
    }

    /// Returns who has chunks, by the log.
    pub(super) fn epoch_now(&self) -> Arc<Epoch> {
        self.inner.table.epoch()
    }

    pub(super) fn clock(&self) -> &ClockRef {
        &self.inner.config.clock
    }

    /// Returns of what chunks a file is made.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn chunks_of(&self, path: &str) -> Result<Vec<ChunkRef>> {
        self.inner.table.with(path, |record| record.chunks().to_vec())
    }

    /// Returns the chunks of a range of a file that has this etag, for a node that reads them by itself, and
    /// where in the file the first begins. They stay for a while, also where the file does not.
    pub(crate) fn lend_chunks(
        &self,
        path: &str,
        etag: &str,
        range: &Range<u64>,
    ) -> Option<(u64, Vec<ChunkRef>)> {
        let lent = self.inner.table.with(path, |record| {
            if record.chunks().is_empty() || record.etag_text() != etag {
                return None;
            }
            let now = self.clock().instant();
            let pin = || self.inner.references.pin(record.chunk_ids().copied().collect());
            // A file is read in many pieces.
            self.leases().entry(record.etag).or_insert_with(|| (now, pin())).0 = now;
            let (start, chunks) = within(record.chunks(), range);
            Some((start, chunks.to_vec()))
        });
        lent.ok()?
    }

    fn leases(&self) -> MutexGuard<'_, BTreeMap<Uuid, (Instant, Pins)>> {
        self.inner.leases.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the node of the masters' log.
    pub(crate) fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    /// Returns once all that has been written until now, at any master, can be read here.
    ///
    /// # Errors
    /// `NotLeading` where no master leads.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        self.inner.replica.catch_up().await
    }

    /// Writes a file whose bytes are at hand. Returns its etag.
    pub(crate) async fn put(&self, pieces: Vec<Bytes>, target: PutTarget) -> Result<Uuid> {
        let size = pieces.iter().map(Bytes::len).sum::<usize>();
        self.check_space(size as u64).await?;
        if size > INLINE_BYTES {
            self.catch_up().await?;
            // What cannot succeed should not write chunks first. The commit decides.
            let current = self.inner.table.get(&target.path).ok();
            let repeated = current.as_ref().is_some_and(|it| it.etag == target.request_id);
            if !repeated {
                check_condition(&target.path, current.as_deref(), &target.condition)?;
            }
        }
        let mut upload = Upload::new(self.clone(), target);
        let pending = pieces.into_iter().flat_map(|piece| upload.push(piece)).collect::<Vec<_>>();
        stream::iter(pending).buffer_unordered(CONCURRENT_CHUNKS).try_collect::<()>().await?;
        upload.complete().await
    }

    /// Starts writing a file whose bytes are still to come.
    pub(crate) fn upload(&self, target: PutTarget) -> Upload {
        Upload::new(self.clone(), target)
    }

    /// Returns what is known of a file.
    ///
    /// # Errors
    /// `NotFound`.
    pub(crate) fn info(&self, path: &str) -> Result<FileInfo> {
        self.inner.table.with(path, |record| info(path, record))
    }

    /// Starts reading the range of a file that `choose` makes of what is known of it.
    ///
    /// # Errors
    /// `NotFound`, and what `choose` returns.
    pub(crate) fn read<E: From<FsError>>(
        &self,
        path: &str,
        choose: impl FnOnce(&FileInfo) -> Result<Range<u64>, E>,
    ) -> std::result::Result<Reading, E> {
        let found = self.inner.table.with(path, |record| {
            let pins = self.inner.references.pin(record.chunk_ids().copied().collect());
            (Arc::clone(record), pins)
        });
        let (record, pins) = found?;
        let info = info(path, &record);
        let range = choose(&info)?;
        let bytes = self.stream(&record, range.clone(), pins);
        Ok(Reading { info, range, bytes })
    }

    /// Returns up to `limit` files below a directory whose paths come after `after`, in order.
    pub(crate) fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Vec<FileInfo> {
        let page = self.inner.table.page(prefix, after, limit);
        page.into_iter().map(|(path, record)| info(&path, &record)).collect()
    }

    /// Lists what lies directly in a directory: files, and the paths of directories.
    pub(crate) fn directory(&self, prefix: &str) -> (Vec<FileInfo>, Vec<String>) {
        let DirectoryListing { files, directories } = self.inner.table.directory(prefix);
        let files = files.into_iter().map(|(path, record)| info(&path, &record)).collect();
        (files, directories)
    }

    /// Removes a file; one that is not there is removed already.
    pub(crate) async fn delete(&self, path: &str, id: Uuid) -> Result<()> {
        let operation = Operation::Delete { path: path.into() };
        self.submit(Request { id, operation }, Vec::new()).await
    }

    /// Copies a file, or moves it; both share its chunks and are atomic on this node.
    pub(crate) async fn copy(
        &self,
        from: &str,
        to: &str,
        create: bool,
        remove: bool,
        id: Uuid,
    ) -> Result<()> {
        let operation = Operation::Copy { from: from.into(), to: to.into(), create, remove };
        self.submit(Request { id, operation }, Vec::new()).await
    }

    /// Removes the chunks of this node that nobody needs any more and returns how many.
    ///
    /// # Errors
    /// `NotLeading` where no master tells, `Io`.
    pub async fn collect_chunks(&self) -> Result<usize> {
        self.chunks().tidy(self).await
    }

    pub(crate) async fn submit(&self, request: Request, pins: Vec<Pins>) -> Result<()> {
        self.inner.replica.submit(request, pins).await?;
        if self.inner.references.take_garbage() {
            self.inner.chunks.ring_bell();
        }
        Ok(())
    }

    /// Stores a chunk at its owners, and keeps it until somebody refers to it.
    pub(crate) async fn store_chunk(&self, pieces: Vec<Bytes>) -> Result<StoredChunk> {
        let (name, length) = (pieces.clone(), pieces.iter().map(Bytes::len).sum::<usize>());
        let id = blocking(&self.inner.runtime, move || Ok(ChunkId::of(&name))).await?;
        let pins = self.inner.references.pin(vec![id]);
        self.chunks().put(id, pieces).await?;
        Ok(StoredChunk { chunk: ChunkRef { id, length: length as u32 }, pins })
    }

    /// Refuses what would eat into what is held back of the disk.
    pub(crate) async fn check_space(&self, needed_bytes: u64) -> Result<()> {
        let Config { disk, directory, .. } = &self.inner.config;
        let (disk, directory) = (Arc::clone(disk), directory.clone());
        let check = move || disk.check_space(&directory, needed_bytes);
        blocking(&self.inner.runtime, check).await
    }

    fn stream(
        &self,
        record: &Record,
        range: Range<u64>,
        pins: Pins,
    ) -> BoxStream<'static, Result<Bytes>> {
        let chunks = match &record.content {
            Content::Inline(bytes) => {
                let bytes = bytes.slice(range.start as usize..range.end as usize);
                return stream::iter((!bytes.is_empty()).then_some(Ok(bytes))).boxed();
            }
            Content::Chunks(chunks) => chunks,
        };
        let pins = Arc::new(pins);
        let fs = self.clone();
        stream::iter(cut(chunks, &range))
            .map(move |(id, part)| {
                let (fs, pins) = (fs.clone(), Arc::clone(&pins));
                async move {
                    let bytes = fs.chunks().get(id).await?;
                    // The file's chunks stay until all of it was read.
                    drop(pins);
                    Ok(bytes.slice(part))
                }
            })
            .buffered(2)
            .boxed()
    }
}

impl Drop for Inner {
    fn drop(&mut self) {
        self.chunks.close();
        // Whoever keeps the disk tidy finds that there is nothing more to do.
        self.chunks.ring_bell();
        if let Some(network) = &self.network {
            network.close();
        }
    }
}

#[async_trait]
impl Catalogue for Sdfs {
    async fn epoch(&self) -> Result<Epoch> {
        Ok((*self.epoch_now()).clone())
    }

    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>> {
        Ok(self.inner.references.answer(&question))
    }

    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        let lead = self.lead().borrow().clone();
        if lead.own_term.is_some() {
            // Others may have written since, if it does not lead any more.
            self.catch_up().await?;
            let now = self.clock().instant();
            self.leases().retain(|_, (asked, _)| now.since(*asked) <= LEASE);
            return Ok(self.inner.references.unneeded(chunks));
        }
        let (leader, network) =
            lead.leader.zip(self.inner.network.as_ref()).ok_or(FsError::NotLeading)?;
        Remote::new(network.peers().channel(leader)?).unneeded(chunks).await
    }
}

impl fmt::Debug for Sdfs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sdfs").field("directory", &self.inner.config.directory).finish()
    }
}

fn info(path: &str, record: &Record) -> FileInfo {
    FileInfo {
        path: path.to_owned(),
        size: record.size,
        last_modified_ms: record.last_modified_ms,
        etag: record.etag_text(),
        attributes: record.attributes.clone(),
        chunks: record.chunks().len() as u64,
    }
}

/// Runs blocking work on a runtime's blocking threads.
async fn blocking<T: Send + 'static>(
    runtime: &Handle,
    work: impl FnOnce() -> Result<T> + Send + 'static,
) -> Result<T> {
    match runtime.spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(FsError::Failed { reason: format!("disk work did not finish: {error}") }),
    }
}
