//! A node's part in keeping chunks.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use rainstorm_base::disk::Space;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::endpoint::{Holder as _, Nodes, Shelf};
use super::id::ChunkId;
use super::replicas::{Holders, Layout};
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
    shelf: Arc<Shelf>,
    holders: Arc<Holders>,
    /// Its place on the ring, if there may be others, and the task that keeps it.
    router: Option<(Arc<Router>, AbortOnDropHandle<()>)>,
    /// Reads for other nodes, which must not wait for what this one asks of them.
    served: SingleFlight,
    tidying: tokio::sync::Mutex<()>,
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
        let (is_leaving, bell, served, tidying, dismissed) = Default::default();
        let shelf = Arc::new(Shelf { node, store, threads: threads.clone(), is_leaving, bell });
        let holders =
            Arc::new(Holders::new(Some(Arc::clone(&shelf)), others, cache_bytes, clock, threads));
        Ok(Self { inner: Arc::new(Inner { shelf, holders, router, served, tidying, dismissed }) })
    }

    pub fn own(&self) -> Uuid {
        self.inner.shelf.node
    }

    pub(crate) fn shelf(&self) -> &Shelf {
        &self.inner.shelf
    }

    pub fn holders(&self) -> &Arc<Holders> {
        &self.inner.holders
    }

    pub(super) fn store(&self) -> &ChunkStore {
        &self.inner.shelf.store
    }

    /// Returns the node's place on the ring.
    ///
    /// # Errors
    /// `Invalid` where there is none, as the node has no others.
    pub(crate) fn router(&self) -> Result<&Router> {
        let alone = || FsError::Invalid("this node is on no ring".to_owned());
        Ok(&self.inner.router.as_ref().ok_or_else(alone)?.0)
    }

    pub fn tidying(&self) -> &tokio::sync::Mutex<()> {
        &self.inner.tidying
    }

    /// Has somebody look soon for chunks that are not needed.
    pub(crate) fn ring_bell(&self) {
        self.shelf().bell.notify_one();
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
        if self.shelf().is_leaving.load(Ordering::Relaxed) && self.store().held().len() == 0 {
            self.inner.dismissed.cancel();
        }
        self.inner.dismissed.is_cancelled()
    }

    /// Returns once the node has been [dismissed](Self::dismiss).
    pub async fn dismissed(&self) {
        self.inner.dismissed.cancelled().await;
    }

    /// Returns who has chunks, as far as this node knows.
    pub fn layout(&self) -> Arc<Layout> {
        self.holders().layout()
    }

    /// Returns how much is here: chunks, their bytes, and the room on the disk.
    ///
    /// # Errors
    /// `Io`.
    pub async fn stock(&self) -> Result<(usize, u64, Space)> {
        let space = self.shelf().blocking(ChunkStore::space).await?;
        let held = self.store().held();
        Ok((held.len(), held.bytes(), space))
    }

    /// Checks that this node can store chunks. The disk is touched only after a write has failed.
    ///
    /// # Errors
    /// `Failed`, `Io`.
    pub async fn check_writable(&self) -> Result<()> {
        if self.store().has_failed() {
            self.shelf().blocking(ChunkStore::probe).await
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
        self.shelf().holds(id)
    }

    /// Returns a chunk, wherever it is.
    ///
    /// # Errors
    /// `Corrupt` where no node has it whole, `Remote` where one may that does not answer.
    pub async fn get(&self, id: ChunkId) -> Result<Bytes> {
        self.holders().cached(id, Box::pin(self.fetch(id))).await
    }

    /// Reads a chunk from the nodes of the epoch, or else from those that Chord finds: the epoch may be old.
    pub(crate) async fn fetch(&self, id: ChunkId) -> Result<Bytes> {
        let fetched = self.holders().fetch(id).await;
        let (Err(_), Ok(router)) = (&fetched, self.router()) else { return fetched };
        let Some(found) = self.holders().in_time(router.find(id.key())).await else {
            return fetched;
        };
        let mut nodes: Vec<Uuid> = found?.following().into_iter().map(|host| host.uuid).collect();
        nodes.retain(|node| !self.layout().epoch.nodes.contains_key(node));
        self.holders().fetch_from(id, nodes).await.or(fetched)
    }

    /// Returns a chunk from this node's memory or disk.
    ///
    /// # Errors
    /// `Corrupt` where it is not here, or not whole.
    pub(crate) async fn get_here(&self, id: ChunkId) -> Result<Bytes> {
        self.holders().cached_by(&self.inner.served, id, self.shelf().get(id)).await
    }
}
