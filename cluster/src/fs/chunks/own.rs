//! Chunks on the disks of their owners: where they are put and found.

use std::collections::BTreeSet;
use std::fmt;
use std::path::PathBuf;
use std::sync::{Arc, PoisonError, RwLock};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use rainstorm_proto::chunks as proto;
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use tokio::runtime::Handle;
use tokio::sync::Notify;
use tokio::time::timeout;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::cache::CacheFigures;
use super::chunk::{ChunkId, ChunkStore};
use super::router::Router;
use super::single_flight::SingleFlight;
use crate::deadline::Connection;
use crate::exchange::MAX_MESSAGE_BYTES;
use crate::fs::config::Config;
use crate::fs::disk::{DiskRef, Space};
use crate::fs::error::{FsError, Result};
use crate::fs::peers::{Peers, remote};
use crate::ring::epoch::Epoch;
use crate::ring::keys::KeyRange;
use crate::ring::placement::Placement;

/// How long a node may take for a chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long nodes are waited for before another one is asked as well.
const SLOW: Duration = Duration::from_millis(500);

/// An epoch, and who owns what in it.
#[derive(Debug)]
pub(crate) struct Layout {
    pub(crate) epoch: Epoch,
    pub(crate) placement: Placement,
    /// What this node owns: all, until there is an epoch.
    pub(super) owned: Vec<KeyRange>,
}

impl Layout {
    fn new(epoch: Epoch, own: Uuid) -> Self {
        let placement = Placement::new(&epoch);
        let owned = if epoch.number == 0 { vec![KeyRange::ALL] } else { placement.owned(own) };
        Self { epoch, placement, owned }
    }
}

/// The chunks of a cluster, as one of its nodes reaches them, and those on its own disk. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Chunks {
    inner: Arc<Inner>,
}

struct Inner {
    own: Uuid,
    store: Arc<ChunkStore>,
    /// The other nodes, if there may be any, and the way to them by the ring.
    peers: Option<Arc<Peers>>,
    router: Option<Arc<Router>>,
    _routing: Option<AbortOnDropHandle<()>>,
    layout: RwLock<Arc<Layout>>,
    directory: PathBuf,
    disk: DiskRef,
    /// Reads of this node's disk, and of others'.
    reads: SingleFlight,
    fetches: SingleFlight,
    runtime: Handle,
    /// Rung when there is something to tidy up.
    bell: Notify,
    tidying: tokio::sync::Mutex<()>,
}

impl Chunks {
    /// Opens the chunks of a node's directory, blocking on the disk. The current tokio runtime lends its
    /// blocking threads.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn open(config: &Config, peers: Option<Arc<Peers>>) -> Result<Self> {
        let Config { directory, node, cache_bytes, disk, clock, .. } = config;
        let runtime = Handle::current();
        let router = peers
            .clone()
            .map(|peers| Arc::new(Router::new(*node, peers, Arc::clone(clock), runtime.clone())));
        let routing = router.clone().map(|router| runtime.spawn(router.run()));
        let inner = Inner {
            own: *node,
            store: Arc::new(ChunkStore::open(Arc::clone(disk), directory, *cache_bytes)?),
            peers,
            router,
            _routing: routing.map(AbortOnDropHandle::new),
            layout: RwLock::new(Arc::new(Layout::new(Epoch::none(0), *node))),
            directory: directory.clone(),
            disk: Arc::clone(disk),
            reads: SingleFlight::default(),
            fetches: SingleFlight::default(),
            runtime,
            bell: Notify::new(),
            tidying: tokio::sync::Mutex::default(),
        };
        Ok(Self { inner: Arc::new(inner) })
    }

    pub(crate) fn own(&self) -> Uuid {
        self.inner.own
    }

    pub(super) fn store(&self) -> &Arc<ChunkStore> {
        &self.inner.store
    }

    /// Returns the node's place on the ring.
    ///
    /// # Errors
    /// `Invalid` where there is none, as the node has no others.
    pub(super) fn router(&self) -> Result<&Arc<Router>> {
        let alone = || FsError::Invalid("this node is on no ring".to_owned());
        self.inner.router.as_ref().ok_or_else(alone)
    }

    pub(super) fn bell(&self) -> &Notify {
        &self.inner.bell
    }

    pub(super) fn tidying(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.tidying
    }

    /// Has somebody look soon for chunks that are not needed.
    pub(crate) fn ring_bell(&self) {
        self.inner.bell.notify_one();
    }

    /// Removes nothing any more, so that the directory can be opened anew, and leaves the ring.
    pub(crate) fn close(&self) {
        self.inner.store.close();
        if let Some(router) = &self.inner.router {
            router.leave();
        }
    }

    /// Returns who has chunks, as far as this node knows.
    pub(crate) fn layout(&self) -> Arc<Layout> {
        Arc::clone(&self.inner.layout.read().unwrap_or_else(PoisonError::into_inner))
    }

    /// Goes by an epoch from now on, unless a newer one is known.
    pub(crate) fn lay_out(&self, epoch: &Epoch) {
        if epoch.number <= self.layout().epoch.number {
            return;
        }
        let mut layout = self.inner.layout.write().unwrap_or_else(PoisonError::into_inner);
        if epoch.number > layout.epoch.number {
            *layout = Arc::new(Layout::new(epoch.clone(), self.inner.own));
            self.ring_bell();
        }
    }

    /// Returns how much is here: chunks, their bytes, and the room on the disk.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) async fn stock(&self) -> Result<(usize, u64, Space)> {
        let (disk, directory) = (Arc::clone(&self.inner.disk), self.inner.directory.clone());
        let context = format!("ask for the free space of {}", directory.display());
        let space = self.blocking(move |_| disk.space(&directory).map_err(FsError::io(context)));
        let space = space.await?;
        let held = self.inner.store.held();
        Ok((held.len(), held.bytes(), space))
    }

    /// Lists the chunks that are here, with their lengths.
    pub(crate) fn list(&self) -> Vec<(ChunkId, u32)> {
        let held = self.inner.store.held();
        held.iter().map(|(hash, held)| (ChunkId::of_hash(*hash), held.length)).collect()
    }

    pub(crate) fn cache_figures(&self) -> CacheFigures {
        self.inner.store.cache_figures()
    }

    /// Tells whether this node has a chunk, as far as it knows without looking.
    pub(crate) fn holds(&self, id: &ChunkId) -> bool {
        self.inner.store.held().get(id.as_bytes()).is_some()
    }

    /// Stores a chunk and returns once most of its owners have it that answer. Others after its place on the
    /// ring stand in for those that do not.
    ///
    /// # Errors
    /// Those of the last node, where none could store it.
    pub(crate) async fn put(&self, id: ChunkId, pieces: Vec<Bytes>) -> Result<()> {
        let (copies, nodes) = self.takers(&id);
        if nodes == [self.inner.own] {
            return self.put_here(id, pieces).await;
        }
        let content = Bytes::from(pieces.concat());
        let put = |node: Uuid| {
            let (chunks, content) = (self.clone(), content.clone());
            // What is not waited for gets there all the same.
            let put = async move { (node, chunks.put_at(node, id, content).await) };
            self.inner.runtime.spawn(put)
        };
        let mut others = nodes.into_iter();
        let mut asked: BTreeSet<Uuid> = others.by_ref().take(copies).collect();
        let mut puts: FuturesUnordered<_> = asked.iter().map(|node| put(*node)).collect();
        let (mut stored, mut last) =
            (0, FsError::corrupt(format!("chunk {id}"), "no node takes it"));
        loop {
            let missing = match timeout(SLOW, puts.next()).await {
                Ok(Some(Ok((_, Ok(()))))) => {
                    stored += 1;
                    false
                }
                Ok(Some(Ok((node, Err(error))))) => {
                    asked.remove(&node);
                    last = error;
                    true
                }
                Ok(Some(Err(error))) => return Err(FsError::Failed { reason: error.to_string() }),
                Ok(None) if stored > 0 => return Ok(()),
                Ok(None) => return Err(last),
                Err(_) => {
                    let reachable = self.reachable();
                    asked.retain(|node| reachable.contains(node));
                    true
                }
            };
            if stored > copies.min(asked.len()) / 2 {
                return Ok(());
            }
            if missing && let Some(node) = others.next() {
                asked.insert(node);
                puts.push(put(node));
            }
        }
    }

    /// Returns how many nodes are to have a chunk, and those that could take it, its owners first.
    fn takers(&self, id: &ChunkId) -> (usize, Vec<Uuid>) {
        let layout = self.layout();
        let mut nodes = layout.placement.sources(id.key(), usize::MAX);
        let reachable = self.reachable();
        nodes.retain(|node| reachable.contains(node));
        if nodes.is_empty() {
            nodes.push(self.inner.own);
        }
        (layout.epoch.replicas.clamp(1, nodes.len()), nodes)
    }

    /// Returns the nodes that answer, and this one.
    pub(crate) fn reachable(&self) -> BTreeSet<Uuid> {
        let others = self.inner.peers.as_ref().map(|peers| peers.alive());
        others.into_iter().flatten().map(|(node, _)| node).chain([self.inner.own]).collect()
    }

    async fn put_at(&self, node: Uuid, id: ChunkId, content: Bytes) -> Result<()> {
        if node == self.inner.own {
            return self.put_here(id, vec![content]).await;
        }
        let hash = Bytes::copy_from_slice(id.as_bytes());
        let mut request = tonic::Request::new(proto::Chunk { hash, content });
        request.set_timeout(CHUNK_TIMEOUT);
        self.client(node)?.put(request).await.map_err(|status| remote(&status))?;
        Ok(())
    }

    /// Returns the other nodes that answer.
    pub(super) fn others(&self) -> Vec<Uuid> {
        self.reachable().into_iter().filter(|node| *node != self.inner.own).collect()
    }

    /// Has others store a chunk, those first that will own it without this node. Tells whether so many do.
    pub(super) async fn put_elsewhere(&self, id: ChunkId, content: Bytes, copies: usize) -> bool {
        let (_, mut nodes) = self.takers(&id);
        nodes.retain(|node| *node != self.inner.own);
        let mut stored = 0;
        for node in nodes {
            if stored == copies {
                break;
            }
            stored += usize::from(self.put_at(node, id, content.clone()).await.is_ok());
        }
        stored == copies
    }

    /// Stores a chunk on this node's disk.
    ///
    /// # Errors
    /// `Full`, `Io`.
    pub(crate) async fn put_here(&self, id: ChunkId, pieces: Vec<Bytes>) -> Result<()> {
        let (disk, directory) = (Arc::clone(&self.inner.disk), self.inner.directory.clone());
        let length = pieces.iter().map(Bytes::len).sum::<usize>() as u64;
        self.blocking(move |store| {
            disk.check_space(&directory, length)?;
            store.put(&id, &pieces)
        })
        .await
    }

    /// Returns a chunk, wherever it is.
    ///
    /// # Errors
    /// `Corrupt` where no node has it whole that answers.
    pub(crate) async fn get(&self, id: ChunkId) -> Result<Bytes> {
        match self.get_here(id).await {
            Err(own @ FsError::Corrupt { .. }) => {
                self.inner.fetches.run(id, Box::pin(self.fetch(id, own))).await
            }
            found => found,
        }
    }

    /// Returns a chunk from another node; `own` is why this one does not have it.
    async fn fetch(&self, id: ChunkId, own: FsError) -> Result<Bytes> {
        let layout = self.layout();
        let reachable = self.reachable();
        let mut nodes = layout.placement.sources(id.key(), usize::MAX);
        nodes.retain(|node| *node != self.inner.own);
        // Others may be there all the same.
        nodes.sort_by_key(|node| !reachable.contains(node));
        let content = match self.get_from(id, nodes.clone()).await {
            Ok(content) => content,
            // There may be nodes that this one has not heard of.
            Err(error) => {
                let Ok(router) = self.router() else { return Err(own) };
                let found = router.find(id.key()).await?;
                let others = found.following().into_iter().map(|host| host.uuid);
                let others = others.filter(|node| !nodes.contains(node)).collect();
                self.get_from(id, others).await.map_err(|_| error)?
            }
        };
        self.inner.store.keep_hot(&id, &content);
        if layout.placement.owns(self.inner.own, id.key()) {
            // It should be here.
            self.ring_bell();
        }
        Ok(content)
    }

    /// Asks one node after the other, and the next one as well where one is slow.
    async fn get_from(&self, id: ChunkId, nodes: Vec<Uuid>) -> Result<Bytes> {
        let mut nodes = nodes.into_iter();
        let mut gets: FuturesUnordered<_> =
            nodes.by_ref().take(1).map(|node| self.get_at(node, id)).collect();
        loop {
            match timeout(SLOW, gets.next()).await {
                Ok(Some(Ok(content))) => return Ok(content),
                Ok(None) if nodes.len() == 0 => {
                    let what = format!("chunk {id}");
                    return Err(FsError::corrupt(what, "no node has it whole that answers"));
                }
                _ => gets.extend(nodes.next().map(|node| self.get_at(node, id))),
            }
        }
    }

    async fn get_at(&self, node: Uuid, id: ChunkId) -> Result<Bytes> {
        let hash = Bytes::copy_from_slice(id.as_bytes());
        let mut request = tonic::Request::new(proto::GetRequest { hash });
        request.set_timeout(CHUNK_TIMEOUT);
        let chunk = self.client(node)?.get(request).await.map_err(|status| remote(&status))?;
        let content = chunk.into_inner().content;
        if ChunkId::of(std::slice::from_ref(&content)) != id {
            return Err(FsError::corrupt(format!("chunk {id} of {node}"), "it has another hash"));
        }
        Ok(content)
    }

    /// Returns a chunk of this node's disk.
    ///
    /// # Errors
    /// `Corrupt` where it is not here, or not whole.
    pub(crate) async fn get_here(&self, id: ChunkId) -> Result<Bytes> {
        if let Some(bytes) = self.inner.store.cached(&id) {
            return Ok(bytes);
        }
        if !self.holds(&id) {
            return Err(FsError::corrupt(format!("chunk {id}"), "it is missing"));
        }
        self.inner.reads.run(id, self.blocking(move |store| store.read(&id))).await
    }

    pub(super) fn client(&self, node: Uuid) -> Result<ChunksClient<Connection>> {
        let peers = self.inner.peers.as_ref().ok_or(FsError::NotLeading)?;
        Ok(ChunksClient::new(peers.channel(node)?)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES))
    }

    /// Works with the disk on the runtime's blocking threads.
    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ChunkStore) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let store = Arc::clone(&self.inner.store);
        match self.inner.runtime.spawn_blocking(move || work(&store)).await {
            Ok(result) => result,
            Err(error) => {
                Err(FsError::Failed { reason: format!("disk work did not finish: {error}") })
            }
        }
    }
}

impl fmt::Debug for Chunks {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Chunks").field("directory", &self.inner.directory).finish_non_exhaustive()
    }
}
