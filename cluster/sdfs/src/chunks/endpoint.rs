//! Access to the chunks of one node, local or over gRPC.

use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use rainstorm_net::deadline::Connection;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::chunks as proto;
use rainstorm_proto::chunks::chunks_client::ChunksClient;
use tokio::sync::Notify;
use uuid::Uuid;

use super::id::ChunkId;
use super::store::ChunkStore;
use crate::error::{FsError, Result};
use crate::peers::{Peers, remote};
use crate::threads::Threads;

/// The timeout for transferring one chunk.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(20);

/// How thoroughly a node checks that it has a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Verification {
    /// It looks the chunk up in its inventory.
    Listed,
    /// It reads and [confirms](ChunkStore::confirm) the chunk.
    Read,
}

/// The operations on one node's chunk store.
#[async_trait]
pub(crate) trait ChunkEndpoint: Send + Sync {
    /// Stores a chunk durably.
    async fn put(&self, id: ChunkId, content: Bytes) -> Result<()>;

    /// Reads a chunk. Fails with the kind `Data` if the chunk is missing or damaged.
    async fn get(&self, id: ChunkId) -> Result<Bytes>;

    /// Returns those of `ids` that the node stores.
    async fn filter_stored(
        &self,
        ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Result<Vec<ChunkId>>;
}

/// Connections to the other nodes.
pub(crate) trait Nodes: Debug + Send + Sync {
    /// Returns the nodes that are believed to be alive.
    fn reachable(&self) -> BTreeSet<Uuid>;

    fn endpoint(&self, node: Uuid) -> Result<Arc<dyn ChunkEndpoint>>;
}

/// The chunk store of this node.
#[derive(Debug)]
pub(crate) struct LocalEndpoint {
    pub(super) node: Uuid,
    pub(super) store: Arc<ChunkStore>,
    pub(super) threads: Threads,
    /// Whether the node is being decommissioned, and so rejects new chunks.
    pub(super) is_leaving: AtomicBool,
    /// Wakes the repair loop.
    pub(super) wakeup: Notify,
}

impl LocalEndpoint {
    /// Returns whether the inventory lists a chunk.
    pub(super) fn holds(&self, id: &ChunkId) -> bool {
        self.store.held().get(id.as_bytes()).is_some()
    }

    pub(super) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce(&ChunkStore) -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let store = Arc::clone(&self.store);
        self.threads.blocking(move || work(&store)).await
    }
}

#[async_trait]
impl ChunkEndpoint for LocalEndpoint {
    async fn put(&self, id: ChunkId, content: Bytes) -> Result<()> {
        if self.is_leaving.load(Ordering::Relaxed) {
            return Err(FsError::unavailable(format!("node {} is leaving", self.node)));
        }
        self.blocking(move |store| store.put(&id, &[content])).await
    }

    async fn get(&self, id: ChunkId) -> Result<Bytes> {
        if !self.holds(&id) {
            return Err(FsError::corrupt(format!("chunk {id}"), "it is missing"));
        }
        let read = self.blocking(move |store| store.read(&id)).await;
        if !self.holds(&id) {
            self.wakeup.notify_one();
        }
        read
    }

    async fn filter_stored(
        &self,
        mut ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Result<Vec<ChunkId>> {
        ids.retain(|id| self.holds(id));
        let listed = ids.len();
        if verification == Verification::Read {
            ids = self
                .blocking(|store| Ok(ids.into_iter().filter(|id| store.confirm(id)).collect()))
                .await?;
        }
        if ids.len() < listed {
            self.wakeup.notify_one();
        }
        Ok(ids)
    }
}

impl Nodes for Peers {
    fn reachable(&self) -> BTreeSet<Uuid> {
        self.alive().into_keys().collect()
    }

    fn endpoint(&self, node: Uuid) -> Result<Arc<dyn ChunkEndpoint>> {
        let client = ChunksClient::new(self.channel(node)?);
        Ok(Arc::new(RemoteEndpoint(client.max_decoding_message_size(MAX_MESSAGE_BYTES))))
    }
}

struct RemoteEndpoint(ChunksClient<Connection>);

#[async_trait]
impl ChunkEndpoint for RemoteEndpoint {
    async fn put(&self, id: ChunkId, content: Bytes) -> Result<()> {
        let request = with_timeout(proto::Chunk { hash: id.to_wire(), content });
        self.0.clone().put(request).await.map(drop).map_err(|status| remote(&status))
    }

    async fn get(&self, id: ChunkId) -> Result<Bytes> {
        let reply =
            self.0.clone().get(with_timeout(proto::GetRequest { hash: id.to_wire() })).await;
        Ok(reply.map_err(|status| remote(&status))?.into_inner().content)
    }

    async fn filter_stored(
        &self,
        ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Result<Vec<ChunkId>> {
        let hashes = ids.into_iter().map(ChunkId::to_wire).collect();
        let request =
            proto::ConfirmRequest { hashes, listed: verification == Verification::Listed };
        let reply = self.0.clone().confirm(request).await.map_err(|status| remote(&status))?;
        Ok(reply.into_inner().hashes.iter().filter_map(|hash| ChunkId::from_slice(hash)).collect())
    }
}

fn with_timeout<T>(message: T) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(CHUNK_TIMEOUT);
    request
}
