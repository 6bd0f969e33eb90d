//! A node's files.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, StreamExt, TryStreamExt};
use rainstorm_engine::time::{ClockRef, Instant};
use tokio::runtime::Handle;
use tokio::sync::watch;
use uuid::Uuid;

use super::chunks::chunk::ChunkId;
use super::chunks::own::Chunks;
use super::chunks::references::{Pins, References};
use super::chunks::tidy::Catalogue;
use super::config::{Config, Masters};
use super::error::{FsError, FsErrorKind, Result};
use super::log::replica::{self, Alone, Lead, Peers as LogPeers, Replica};
use super::log::stored::StoredLog;
use super::masters::{Lines, Network, Remote};
use super::peers::Peers;
use super::records::command::{Operation, Request, RequestId};
use super::records::record::{ChunkRef, INLINE_BYTES};
use super::records::table::Table;
use super::upload::{PutTarget, StoredChunk, Upload};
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
    /// The chunks of records that other nodes read by themselves, and when they asked last.
    leases: Mutex<Leases>,
    /// Held while the tail of a file is moved into chunks.
    spilling: tokio::sync::Mutex<()>,
    runtime: Handle,
}

type Leases = BTreeMap<Vec<ChunkId>, (Instant, Pins)>;

impl Sdfs {
    /// Opens the files of a directory and recovers what was acknowledged. The current tokio
    /// runtime lends its blocking threads.
    ///
    /// # Errors
    /// `Corrupt` where the log or a snapshot is damaged, `Version`, `Io`.
    pub async fn open(config: Config) -> Result<Self> {
        let files = config.clone();
        let stored = blocking(&Handle::current(), move || StoredLog::open_or_found(&files)).await?;
        Self::start(config, stored).await
    }

    /// Opens the files of a directory whose log has been read.
    pub(crate) async fn start(config: Config, stored: StoredLog) -> Result<Self> {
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
            let replica = replica::Config {
                stored,
                node: config.node,
                clock: Arc::clone(&config.clock),
                peers: network
                    .clone()
                    .map_or_else(|| Arc::new(Alone) as Arc<dyn LogPeers>, |it| Arc::new(Lines(it))),
                lead: watch::Sender::default(),
            };
            let (replica, table) = Replica::open(replica, Arc::clone(&references), handle)?;
            let runtime = Handle::current();
            let (leases, spilling) = Default::default();
            Ok(Inner {
                config,
                chunks,
                references,
                table,
                replica,
                network,
                leases,
                spilling,
                runtime,
            })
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

    pub(super) fn table(&self) -> &Table {
        &self.inner.table
    }

    pub(super) fn spilling(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.spilling
    }

    /// Tells whether records may hold so many more bytes of content.
    pub(super) fn has_inline_budget(&self, bytes: usize) -> bool {
        self.table().inline_bytes() + bytes as u64 <= self.inner.config.inline_bytes_max
    }

    /// Keeps chunks that are pinned now for a while longer.
    pub(super) fn lease(&self, chunks: Vec<ChunkId>) {
        let pins = self.inner.references.pin(chunks.clone());
        self.leases().insert(chunks, (self.clock().instant(), pins));
    }

    fn leases(&self) -> MutexGuard<'_, Leases> {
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
        self.inner.replica.catch_up().await.map_err(|error| self.name_the_missing(error))
    }

    /// Says who is missing where that is why nobody leads.
    fn name_the_missing(&self, error: FsError) -> FsError {
        let (FsError::NotLeading, Some(masters)) = (&error, &self.inner.config.masters) else {
            return error;
        };
        let voters = self.lead().borrow().voters.clone();
        let missing = &voters - &self.chunks().reachable();
        if missing.is_empty() || 2 * missing.len() < voters.len() {
            return error;
        }
        let members = masters.members.list();
        let name = |uuid: String| {
            members
                .iter()
                .find(|member| member.uuid == uuid)
                .map_or(uuid, |member| member.name.clone())
        };
        let mut names: Vec<_> = missing.iter().map(Uuid::to_string).map(name).collect();
        names.sort();
        let (voters, names) = (voters.len(), names.join(", "));
        let reason = format!("there is no majority of the {voters} masters; missing: {names}");
        FsError::Remote { kind: FsErrorKind::Unavailable, reason }
    }

    /// Writes a file whose bytes are at hand. Returns its etag.
    pub(crate) async fn put(&self, pieces: Vec<Bytes>, target: PutTarget) -> Result<Uuid> {
        let size = pieces.iter().map(Bytes::len).sum::<usize>();
        self.check_space(size as u64).await?;
        if size > INLINE_BYTES {
            self.catch_up().await?;
            // What cannot succeed should not write chunks first. The commit decides.
            self.table().check(target.request_id, &target.path, &target.condition)?;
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

    /// Removes a file; one that is not there is removed already.
    pub(crate) async fn delete(&self, path: &str, id: RequestId) -> Result<()> {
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
        id: RequestId,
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
        self.inner
            .replica
            .submit(request, pins)
            .await
            .map_err(|error| self.name_the_missing(error))?;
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

    /// Finds out what the index chunks list that have not been read yet.
    async fn read_indexes(&self) {
        let references = &self.inner.references;
        let read = |id| async move {
            match self.chunks().read_index(id).await {
                Ok(listed) => references.note_index(id, listed),
                // Its owners warn of it.
                Err(error) => tracing::debug!(error = %error, "no chunks are collected for now"),
            }
        };
        stream::iter(references.unread_indexes())
            .for_each_concurrent(CONCURRENT_CHUNKS, read)
            .await;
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
        self.read_indexes().await;
        Ok(self.inner.references.answer(&question))
    }

    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        let lead = self.lead().borrow().clone();
        if lead.own_term.is_some() {
            // Others may have written since, if it does not lead any more.
            self.catch_up().await?;
            let now = self.clock().instant();
            self.leases().retain(|_, (asked, _)| now.since(*asked) <= LEASE);
            self.read_indexes().await;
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
