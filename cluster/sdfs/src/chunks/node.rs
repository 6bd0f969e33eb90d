//! A node's part in keeping chunks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rainstorm_base::disk::Space;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::endpoint::{ChunkEndpoint as _, LocalEndpoint, Nodes};
use super::id::ChunkId;
use super::replicas::{Replicas, Topology};
use super::router::Router;
use super::single_flight::SingleFlight;
use super::store::ChunkStore;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::peers::Peers;
use crate::threads::Threads;

/// The chunks of a cluster, as one of its nodes reaches them, and those on its own disk. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Chunks {
    inner: Arc<Inner>,
}

#[derive(Debug)]
struct Inner {
    local: Arc<LocalEndpoint>,
    replicas: Arc<Replicas>,
    /// Its place on the ring, if there may be others, and the task that keeps it.
    router: Option<(Arc<Router>, AbortOnDropHandle<()>)>,
    /// Reads for other nodes, which must not wait for what this one asks of them.
    served: SingleFlight,
    repair_lock: tokio::sync::Mutex<()>,
    dismissed: CancellationToken,
}

impl Chunks {
    /// Opens the chunks of a node's directory, blocking on the disk. The current tokio runtime lends its threads.
    ///
    /// # Errors
    /// `Io`.
    pub(crate) fn open(config: &Config) -> Result<Self> {
        // Connections of their own: the log never waits behind a chunk.
        let (peers, runtime) = (Arc::new(Peers::of(config)), Handle::current());
        let router = config.masters.as_ref().map(|masters| {
            let (members, clock) = (Arc::clone(&masters.members), Arc::clone(&config.clock));
            let router = Arc::new(Router::new(config.node, members, Arc::clone(&peers), clock));
            (Arc::clone(&router), AbortOnDropHandle::new(runtime.spawn(router.run())))
        });
        Self::among(config, peers, Threads::current(), router)
    }

    /// Opens them with any way to other nodes.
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

    pub fn own(&self) -> Uuid {
        self.inner.local.node
    }

    pub(crate) fn local(&self) -> &LocalEndpoint {
        &self.inner.local
    }

    pub fn replicas(&self) -> &Arc<Replicas> {
        &self.inner.replicas
    }

    pub(super) fn store(&self) -> &ChunkStore {
        &self.inner.local.store
    }

    /// Returns the node's place on the ring.
    ///
    /// # Errors
    /// `Invalid` where there is none, as the node has no others.
    pub(crate) fn router(&self) -> Result<&Router> {
        let alone = || FsError::Invalid("this node is on no ring".to_owned());
        Ok(&self.inner.router.as_ref().ok_or_else(alone)?.0)
    }

    pub fn repair_lock(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.repair_lock
    }

    /// Has somebody look soon for chunks that are not needed.
    pub(crate) fn request_repair(&self) {
        self.local().wakeup.notify_one();
    }

    /// Removes nothing any more, so that the directory can be opened anew, and leaves the ring.
    pub fn close(&self) {
        self.store().close();
        if let Ok(router) = self.router() {
            router.leave();
        }
    }

    /// Lets the node end for good if it is leaving and has nothing any more, and tells whether that is so.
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

    /// Returns who has chunks, as far as this node knows.
    pub fn topology(&self) -> Arc<Topology> {
        self.replicas().topology()
    }

    /// Returns how much is here: chunks, their bytes, and the room on the disk.
    ///
    /// # Errors
    /// `Io`.
    pub async fn usage(&self) -> Result<(usize, u64, Space)> {
        let space = self.local().blocking(ChunkStore::space).await?;
        let held = self.store().held();
        Ok((held.len(), held.bytes(), space))
    }

    /// Checks that this node can store chunks. The disk is touched only after a write has failed.
    ///
    /// # Errors
    /// `Failed`, `Io`.
    pub async fn check_writable(&self) -> Result<()> {
        if self.store().has_failed() {
            self.local().blocking(ChunkStore::probe).await
        } else {
            Ok(())
        }
    }

    /// Lists the chunks that are here, with their lengths.
    pub fn list(&self) -> Vec<(ChunkId, u32)> {
        let held = self.store().held();
        held.iter().map(|(hash, held)| (ChunkId::of_hash(*hash), held.length)).collect()
    }

    /// Tells whether this node has a chunk, as far as it knows without looking.
    #[cfg(test)]
    pub(crate) fn holds(&self, id: &ChunkId) -> bool {
        self.local().holds(id)
    }

    /// Returns a chunk, wherever it is.
    ///
    /// # Errors
    /// `Corrupt` where no node has it whole, `Remote` where one may that does not answer.
    pub async fn get(&self, id: ChunkId) -> Result<Bytes> {
        self.replicas().cached(id, Box::pin(self.fetch(id))).await
    }

    /// Reads a chunk from the nodes of the epoch, or else from those that Chord finds: the epoch may be old.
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

    /// Returns a chunk from this node's memory or disk.
    ///
    /// # Errors
    /// `Corrupt` where it is not here, or not whole.
    pub(crate) async fn get_here(&self, id: ChunkId) -> Result<Bytes> {
        self.replicas().cached_by(&self.inner.served, id, self.local().get(id)).await
    }
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Chunks {
    pub fn tidying(&self) -> &tokio::sync::Mutex<()> {
        Self::repair_lock(self)
    }
    pub fn holders(&self) -> &Arc<Replicas> {
        Self::replicas(self)
    }
    pub async fn stock(&self) -> Result<(usize, u64, Space)> {
        Self::usage(self).await
    }
    pub fn layout(&self) -> OldLayout {
        OldLayout { epoch: self.topology().layout.clone() }
    }
}
#[allow(missing_docs)]
pub struct OldLayout {
    pub epoch: crate::ring::layout::RingLayout,
}
