//! The chunk layer of one node.

use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rainstorm_base::disk::Space;
use rainstorm_macros::boxed;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::endpoint::{ChunkEndpoint as _, LocalEndpoint, Nodes};
use super::id::ChunkId;
use super::lost::Lost;
use super::replicas::{Replicas, Topology};
use super::router::Router;
use super::single_flight::SingleFlight;
use super::store::ChunkStore;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::peers::Peers;
use crate::threads::Threads;

/// A node's chunk store, and its access to the chunks of the cluster. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Chunks {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    local: Arc<LocalEndpoint>,
    replicas: Arc<Replicas>,
    /// The Chord router and its task, unless the node is standalone.
    router: Option<(Arc<Router>, AbortOnDropHandle<()>)>,
    /// Reads on behalf of other nodes. They must not wait for this node's own remote reads.
    served: SingleFlight,
    repair_lock: tokio::sync::Mutex<Lost>,
    dismissed: CancellationToken,
}

impl Chunks {
    /// Opens a node's chunk store, blocking on the disk. It uses the current tokio runtime.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn open(config: &Config) -> Result<Self> {
        // Chunks have their own connections, so that Raft messages never queue behind them.
        let (peers, runtime) = (Arc::new(Peers::of(config)), Handle::current());
        let router = config.masters.as_ref().map(|masters| {
            let (members, clock) = (Arc::clone(&masters.members), Arc::clone(&config.clock));
            let router = Arc::new(Router::new(config.node, members, Arc::clone(&peers), clock));
            (
                Arc::clone(&router),
                AbortOnDropHandle::new(rainstorm_base::spawn_on(&runtime, router.run())),
            )
        });
        Self::among(config, peers, Threads::current(), router)
    }

    /// Opens the store with the given transport, which tests can simulate.
    pub(crate) fn among(
        config: &Config,
        others: Arc<dyn Nodes>,
        threads: Threads,
        router: Option<(Arc<Router>, AbortOnDropHandle<()>)>,
    ) -> Result<Self> {
        let Config { directory, node, cache_bytes, disk, clock, .. } = config.clone();
        let store = Arc::new(ChunkStore::open(disk, &directory)?);
        let (is_leaving, wakeup, served, repair_lock, dismissed) = Default::default();
        let local =
            Arc::new(LocalEndpoint { node, store, threads: threads.clone(), is_leaving, wakeup });
        let replicas =
            Arc::new(Replicas::new(Some(Arc::clone(&local)), others, cache_bytes, clock, threads));
        Ok(Self {
            inner: Arc::new(Inner { local, replicas, router, served, repair_lock, dismissed }),
        })
    }

    /// Returns the id of this node.
    pub fn own(&self) -> Uuid {
        self.inner.local.node
    }

    pub(crate) fn local(&self) -> &LocalEndpoint {
        &self.inner.local
    }

    /// Returns the access to the replicas on all nodes.
    pub fn replicas(&self) -> &Arc<Replicas> {
        &self.inner.replicas
    }

    pub(super) fn store(&self) -> &ChunkStore {
        &self.inner.local.store
    }

    /// Returns the node's Chord router.
    ///
    /// # Errors
    /// `Invalid` if the node is standalone.
    pub(crate) fn router(&self) -> Result<&Router> {
        let alone = || FsError::Invalid("this node is not part of a ring".to_owned());
        Ok(&self.inner.router.as_ref().ok_or_else(alone)?.0)
    }

    /// Returns the lock that each repair pass holds. Holding it suspends repair.
    pub(crate) fn repair_lock(&self) -> &tokio::sync::Mutex<Lost> {
        &self.inner.repair_lock
    }

    /// Wakes the repair loop.
    pub(crate) fn request_repair(&self) {
        self.local().wakeup.notify_one();
    }

    /// Stops all removals, so that the directory can be reopened, and leaves the Chord ring.
    pub fn close(&self) {
        self.store().close();
        if let Ok(router) = self.router() {
            router.leave();
        }
    }

    /// Lets the node shut down permanently if it is being decommissioned and has no chunks left.
    /// Returns whether it is dismissed.
    pub fn dismiss(&self) -> bool {
        if self.local().is_leaving.load(Ordering::Relaxed) && self.store().held().len() == 0 {
            self.inner.dismissed.cancel();
        }
        self.inner.dismissed.is_cancelled()
    }

    /// Returns once the node has been [dismissed](Self::dismiss).
    pub async fn dismissed(&self) {
        self.inner.dismissed.cancelled().await;
    }

    /// Returns the latest ring layout known here, with its placement.
    pub fn topology(&self) -> Arc<Topology> {
        self.replicas().topology()
    }

    /// Returns the number of local chunks, their total bytes, and the disk's space.
    ///
    /// # Errors
    /// `Io`.
    #[boxed]
    pub async fn usage(&self) -> Result<(usize, u64, Space)> {
        let space = self.local().blocking(ChunkStore::space).await?;
        let held = self.store().held();
        Ok((held.len(), held.bytes(), space))
    }

    /// Checks that this node can store chunks. The disk is touched only after a write has failed.
    ///
    /// # Errors
    /// `Failed`, `Io`.
    #[boxed]
    pub async fn check_writable(&self) -> Result<()> {
        if self.store().has_failed() {
            self.local().blocking(ChunkStore::probe).await
        } else {
            Ok(())
        }
    }

    /// Lists the local chunks with their lengths.
    pub fn list(&self) -> Vec<(ChunkId, u32)> {
        let held = self.store().held();
        held.iter().map(|(hash, held)| (ChunkId::of_hash(*hash), held.length)).collect()
    }

    /// Returns whether the inventory lists a chunk.
    #[cfg(test)]
    pub(crate) fn holds(&self, id: &ChunkId) -> bool {
        self.local().holds(id)
    }

    /// Returns a chunk from the cache or from any node.
    ///
    /// # Errors
    /// `Corrupt` if no node has an intact replica, or `Remote` if an unreachable node may have one.
    #[boxed]
    pub async fn get(&self, id: ChunkId) -> Result<Bytes> {
        self.replicas().cached(id, Box::pin(self.fetch(id))).await
    }

    /// Returns a part of a chunk for a reader that verifies it. If this node has the chunk, only that
    /// part is read.
    pub(crate) async fn get_unverified(&self, id: ChunkId, part: Range<usize>) -> Result<Bytes> {
        if self.local().holds(&id) {
            let own = part.clone();
            let read = self.local().blocking(move |store| store.read_unverified(&id, own));
            if let Ok(bytes) = read.await {
                return Ok(bytes);
            }
        }
        Ok(self.get(id).await?.slice(part))
    }

    /// Reads a chunk from the nodes of the layout. If that fails, the layout may be stale, so it
    /// tries the nodes that Chord finds.
    pub(crate) async fn fetch(&self, id: ChunkId) -> Result<Bytes> {
        let fetched = self.replicas().fetch(id).await;
        let (Err(_), Ok(router)) = (&fetched, self.router()) else { return fetched };
        let Some(found) = self.replicas().unless_slow(router.find(id.key())).await else {
            return fetched;
        };
        let mut nodes: Vec<Uuid> = found?.following().into_iter().map(|host| host.uuid).collect();
        nodes.retain(|node| !self.topology().layout.nodes.contains_key(node));
        self.replicas().fetch_from(id, nodes).await.or(fetched)
    }

    /// Returns a chunk from this node's cache or disk.
    ///
    /// # Errors
    /// `Corrupt` if it is missing or damaged here.
    pub(crate) async fn get_here(&self, id: ChunkId) -> Result<Bytes> {
        self.replicas().cached_by(&self.inner.served, id, self.local().get(id)).await
    }
}
