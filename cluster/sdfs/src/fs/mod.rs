//! The file operations of a master, which combine the metadata log with the chunk layer.

pub(crate) mod append;
mod layout;
mod quorum;
pub(crate) mod read;
pub(crate) mod reserve;
pub(crate) mod staging;
pub(crate) mod upload;

use std::fmt;
use std::sync::{Arc, Mutex, MutexGuard};

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, StreamExt, TryStreamExt};
use rainstorm_base::sync::lock;
use rainstorm_base::time::ClockRef;
use rainstorm_macros::boxed;
use rainstorm_raft::Term;
use tokio::runtime::Handle;
use tokio::sync::watch;
use uuid::Uuid;

use self::staging::Drafts;
use self::upload::{PutTarget, Upload};
use crate::chunks::id::ChunkId;
use crate::chunks::node::Chunks;
use crate::chunks::references::{Pins, References};
use crate::chunks::remote_catalog::RemoteCatalog;
use crate::chunks::repair::Catalog;
use crate::chunks::replicas::CONCURRENT_CHUNKS;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::log::replica::{self, Alone, Lead, Peers as LogPeers, Replica};
use crate::log::stored::StoredLog;
use crate::log::transport::{Network, RaftTransport};
use crate::metadata::command::{Operation, Request, RequestId};
use crate::metadata::record::INLINE_BYTES;
use crate::metadata::table::Table;
use crate::peers::Addresses;
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::layout::RingLayout;
use crate::threads::Threads;

/// SDFS on a master. Cheap to clone. Disk work runs on the blocking threads of the runtime that
/// opened it, whichever runtime calls. Once all clones are dropped, the directory can be reopened.
#[derive(Clone)]
pub struct Sdfs {
    inner: Arc<Inner>,
    /// `None` in the handle of a repair pass, which must not keep the directory in use.
    open: Option<Arc<Open>>,
}

/// Closes SDFS when it is dropped.
struct Open(Arc<Inner>);

struct Inner {
    config: Config,
    chunks: Chunks,
    references: Arc<References>,
    table: Arc<Table>,
    replica: Replica,
    network: Option<Arc<Network>>,
    drafts: Mutex<Drafts>,
    /// Held while the tail of a file is moved into chunks.
    spilling: tokio::sync::Mutex<()>,
}

impl Sdfs {
    /// Opens SDFS in a directory and recovers all acknowledged writes. It uses the blocking threads
    /// of the current tokio runtime.
    ///
    /// # Errors
    /// `Corrupt` if the log or a snapshot is damaged, `Version`, `Io`.
    #[boxed]
    pub async fn open(config: Config) -> Result<Self> {
        let files = config.clone();
        let stored = Threads::current().blocking(move || StoredLog::open_or_found(&files)).await?;
        Self::start(config, stored).await
    }

    /// Starts SDFS from a log that has already been read.
    ///
    /// # Errors
    /// `Failed` if the log cannot be written, `Io`.
    #[boxed]
    pub async fn start(config: Config, stored: StoredLog) -> Result<Self> {
        let open = move || Self::assemble(Chunks::open(&config)?, config, stored);
        let fs = Threads::current().blocking(open).await?;
        rainstorm_base::spawn(fs.run_repair());
        Ok(fs)
    }

    /// Starts the Raft thread next to an open chunk store, blocking on the disk.
    pub(crate) fn assemble(chunks: Chunks, config: Config, stored: StoredLog) -> Result<Self> {
        let network = || Arc::new(Network::new(&config, Handle::current()));
        let network = config.masters.is_some().then(network);
        let peers: Arc<dyn LogPeers> = match &network {
            Some(network) => Arc::new(RaftTransport(Arc::clone(network))),
            None => Arc::new(Alone),
        };
        let (references, lead, drafts, spilling) = Default::default();
        let replica = replica::Config {
            stored,
            node: config.node,
            clock: Arc::clone(&config.clock),
            peers,
            lead,
        };
        let (replica, table) = Replica::open(replica, Arc::clone(&references), Handle::current())?;
        let inner = Inner { config, chunks, references, table, replica, network, drafts, spilling };
        let inner = Arc::new(inner);
        Ok(Self { open: Some(Arc::new(Open(Arc::clone(&inner)))), inner })
    }

    /// Runs repair and garbage collection until SDFS is dropped.
    pub(crate) fn run_repair(&self) -> impl Future<Output = ()> + use<> {
        // The chunks of writes that a crash interrupted are garbage now.
        self.inner.chunks.request_repair();
        let open = self.open.as_ref().map_or_default(Arc::downgrade);
        let inner = Arc::downgrade(&self.inner);
        self.inner.chunks.clone().run_repair(move || {
            let inner = inner.upgrade().filter(|_| open.strong_count() > 0)?;
            Some(Arc::new(Self { inner, open: None }) as _)
        })
    }

    /// Returns the term in which this node is the leader.
    ///
    /// # Errors
    /// `NotLeading`, or an error that names the missing voters.
    pub(crate) fn own_term(&self) -> Result<Term> {
        let term = self.lead().borrow().own_term;
        term.ok_or_else(|| self.explain_lost_quorum(FsError::NotLeading))
    }

    /// Returns the Raft transport, unless the master is standalone.
    pub(crate) fn network(&self) -> Option<&Network> {
        self.inner.network.as_deref()
    }

    /// Returns the addresses of the live nodes.
    pub(crate) fn addresses(&self) -> Addresses {
        self.inner.network.as_ref().map_or_default(|network| network.peers().alive())
    }

    /// Returns the id of this node.
    pub fn node(&self) -> Uuid {
        self.inner.config.node
    }

    /// Returns a watch of the Raft leader and configuration.
    #[must_use]
    pub fn lead(&self) -> watch::Receiver<Lead> {
        self.inner.replica.lead()
    }

    /// Returns the chunk layer, updated to the current ring layout.
    pub fn chunks(&self) -> &Chunks {
        self.inner.chunks.replicas().set_layout(&self.current_layout());
        &self.inner.chunks
    }

    /// Returns the current ring layout.
    pub(crate) fn current_layout(&self) -> Arc<RingLayout> {
        self.inner.table.layout()
    }

    pub(crate) fn clock(&self) -> &ClockRef {
        &self.inner.config.clock
    }

    pub(crate) fn table(&self) -> &Table {
        &self.inner.table
    }

    pub(crate) fn spilling(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.spilling
    }

    /// Returns whether the inline budget allows `bytes` more.
    pub(crate) fn has_inline_budget(&self, bytes: usize) -> bool {
        self.table().inline_bytes() + bytes as u64 <= self.inner.config.inline_bytes_max
    }

    pub(crate) fn config(&self) -> &Config {
        &self.inner.config
    }

    pub(crate) fn references(&self) -> &Arc<References> {
        &self.inner.references
    }

    pub(crate) fn drafts(&self) -> MutexGuard<'_, Drafts> {
        lock(&self.inner.drafts)
    }

    /// Returns the handle to the Raft thread.
    pub fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    /// Waits until all completed writes, through any master, are visible here.
    ///
    /// # Errors
    /// `NotLeading` if there is no leader.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        self.inner.replica.catch_up().await.map_err(|error| self.explain_lost_quorum(error))
    }

    /// Writes a file from bytes in memory, and returns its etag.
    pub(crate) async fn put(&self, pieces: Vec<Bytes>, target: PutTarget) -> Result<Uuid> {
        let size = pieces.iter().map(Bytes::len).sum::<usize>();
        if self.may_use_reserve(size) {
            return self.put_in_reserve(pieces.concat().into(), target).await;
        }
        self.check_space(size as u64)?;
        if size > INLINE_BYTES {
            self.catch_up().await?;
            // Avoid storing chunks for a write that must fail. The commit checks again.
            self.table().check(target.request_id, &target.path, &target.condition)?;
        }
        let mut upload = Upload::new(self.clone(), target);
        let pending = pieces.into_iter().flat_map(|piece| upload.push(piece)).collect::<Vec<_>>();
        stream::iter(pending).buffer_unordered(CONCURRENT_CHUNKS).try_collect::<()>().await?;
        upload.complete().await
    }

    /// Starts a streaming write.
    pub(crate) fn upload(&self, target: PutTarget) -> Upload {
        Upload::new(self.clone(), target)
    }

    /// Deletes a file. A missing file is not an error.
    pub(crate) async fn delete(&self, path: &str, id: RequestId) -> Result<()> {
        let operation = Operation::Delete { path: path.into() };
        self.submit(Request { id, operation }, Vec::new()).await
    }

    /// Deletes files with one write to the log, and returns the outcome for each.
    pub(crate) async fn delete_all(&self, paths: &[&str]) -> Vec<Result<()>> {
        let requests =
            paths.iter().map(|&path| Request::new(Operation::Delete { path: path.into() }));
        let outcomes = self.inner.replica.submit_all(requests.collect()).await;
        self.repair_if_garbage();
        let explained =
            |outcome: Result<()>| outcome.map_err(|error| self.explain_lost_quorum(error));
        outcomes.into_iter().map(explained).collect()
    }

    /// Copies or renames a file atomically. A copy shares the chunks.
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

    /// Runs repair and garbage collection on this node now, and returns the number of chunks
    /// deleted.
    ///
    /// # Errors
    /// `NotLeading` if there is no leader, `Io`.
    #[boxed]
    pub async fn collect_chunks(&self) -> Result<usize> {
        self.chunks().repair(self).await
    }

    pub(crate) async fn submit(&self, request: Request, pins: Vec<Pins>) -> Result<()> {
        self.inner
            .replica
            .submit(request, pins)
            .await
            .map_err(|error| self.explain_lost_quorum(error))?;
        self.repair_if_garbage();
        Ok(())
    }

    /// Asks for a collection if a change has left chunks without a reference.
    fn repair_if_garbage(&self) {
        if self.inner.references.take_garbage() {
            self.inner.chunks.request_repair();
        }
    }

    /// Rejects a write that would use the reserve of this disk, or of the disks of most masters. It
    /// runs inline: the kernel answers from memory, faster than another thread can wake.
    pub(crate) fn check_space(&self, needed_bytes: u64) -> Result<()> {
        crate::space::check_disk(
            &*self.inner.config.disk,
            &self.inner.config.directory,
            needed_bytes,
        )?;
        let voters = || self.lead().borrow().voters.clone();
        self.network().map_or(Ok(()), |network| network.check_space(voters))
    }

    /// Reads the referenced index chunks that have not been read yet.
    async fn read_indexes(&self) {
        let references = &self.inner.references;
        let read = |id| async move {
            match self.chunks().read_index(id).await {
                Ok(listed) => references.note_index(id, listed),
                // The chunk's owners log the warning.
                Err(error) => {
                    tracing::debug!(error = %error, "cannot read an index chunk");
                }
            }
        };
        stream::iter(references.unread_indexes())
            .for_each_concurrent(CONCURRENT_CHUNKS, read)
            .await;
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        let Inner { chunks, network, replica, .. } = &*self.0;
        chunks.close();
        if let Some(network) = network {
            network.close();
        }
        replica.close();
        // Wake the repair loop, so that it exits.
        chunks.request_repair();
    }
}

#[async_trait]
impl Catalog for Sdfs {
    async fn layout(&self) -> Result<RingLayout> {
        Ok((*self.current_layout()).clone())
    }

    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>> {
        self.read_indexes().await;
        Ok(self.inner.references.answer(&question))
    }

    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>> {
        self.drafts().expire(self.clock().instant());
        let lead = self.lead().borrow().clone();
        if lead.own_term.is_some() {
            self.catch_up().await?;
            // Catching up may have found another leader, whose pins are not known here.
            if self.lead().borrow().own_term != lead.own_term {
                return Err(FsError::NotLeading);
            }
            if !self.knows_all_drafts() {
                return Ok(Vec::new());
            }
            self.read_indexes().await;
            // Under this lock, a backup has either pinned all chunks or named those that it needs.
            let drafts = self.drafts();
            if drafts.pins_all(self.clock().instant()) {
                return Ok(Vec::new());
            }
            return Ok(self.inner.references.unneeded(chunks));
        }
        let (leader, network) =
            lead.leader.zip(self.inner.network.as_ref()).ok_or(FsError::NotLeading)?;
        RemoteCatalog::new(network.peers().channel(leader)?).unneeded(chunks).await
    }
}

impl fmt::Debug for Sdfs {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Sdfs")
            .field("directory", &self.inner.config.directory)
            .finish_non_exhaustive()
    }
}
