//! Transfers chunks directly between a client and their owners, with the master as a fallback.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, Stream, StreamExt as _};
use rainstorm_base::time::{Clock as _, Instant, SystemClock};
use rainstorm_net::dial::Caller;
use rainstorm_proto::{chunks, files as proto};
use tokio::sync::Mutex;

use super::remote::RemoteStore;
use super::wire::failure;
use crate::chunks::id::ChunkId;
use crate::chunks::list::{ChunkList, ChunkRef, cut};
use crate::chunks::replicas::{CONCURRENT_CHUNKS, Replicas};
use crate::chunks::wire::layout_from_wire;
use crate::config::CACHE_BYTES;
use crate::error::Result;
use crate::peers::{Addresses, Peers};
use crate::threads::Threads;

/// How long node addresses, or the fact that the nodes are unreachable from here, are cached.
const ADDRESSES_LIFETIME: Duration = Duration::from_secs(30);

/// A client's view of the ring.
#[derive(Debug)]
pub(super) struct Ring {
    pub(super) replicas: Arc<Replicas>,
    /// The node addresses, from the master. A member has `None` and uses the membership.
    peers: Option<Arc<Peers>>,
    /// When the master was last asked for the addresses.
    asked: Mutex<Instant>,
}

impl Ring {
    pub(super) fn of_client(caller: Caller) -> Self {
        let peers = Arc::new(Peers::new(caller));
        let replicas = Replicas::new(
            None,
            Arc::clone(&peers) as _,
            CACHE_BYTES,
            Arc::new(SystemClock),
            Threads::current(),
        );
        Self { peers: Some(peers), ..Self::of_member(Arc::new(replicas)) }
    }

    pub(super) fn of_member(replicas: Arc<Replicas>) -> Self {
        Self { replicas, peers: None, asked: Mutex::new(Instant::MIN) }
    }

    fn tell(&self, addresses: Addresses) {
        if let Some(peers) = &self.peers {
            peers.tell(addresses);
        }
    }
}

impl RemoteStore {
    /// Returns access to the replicas, first refreshing a layout that is stale or numbered below
    /// `layout`.
    async fn replicas(&self, layout: u64) -> Result<&Replicas> {
        let Ring { replicas, peers, asked } = &*self.ring;
        let (mut asked, now) = (asked.lock().await, SystemClock.instant());
        let is_stale = peers.is_some() && now.since(*asked) > ADDRESSES_LIFETIME;
        if is_stale || replicas.topology().layout.number < layout {
            let reply =
                self.ask(|mut client| async move { client.ring(proto::RingRequest {}).await });
            let reply = reply.await.map_err(|(status, node)| failure(&status, &node))?;
            replicas.set_layout(&reply.epoch.and_then(layout_from_wire).unwrap_or_default());
            let addresses = reply.addresses.into_iter();
            self.ring.tell(
                addresses.filter_map(|(node, at)| Some((node.parse().ok()?, at.into()))).collect(),
            );
            *asked = now;
        }
        Ok(replicas)
    }

    /// Stores a chunk of a write. A chunk that its owners already have is not sent, which is how an
    /// interrupted put resumes.
    pub(super) async fn store_chunk(
        self,
        request_id: Bytes,
        pieces: Vec<Bytes>,
    ) -> Result<ChunkRef> {
        let (chunk, content) = self.ring.replicas.make_chunk(pieces).await?;
        let stage = |content| {
            let chunk = Some(chunks::Chunk { hash: chunk.id.to_wire(), content });
            self.stage(proto::StageRequest {
                request_id: request_id.clone(),
                chunk,
                ..Default::default()
            })
        };
        let proto::StageReply { epoch: layout, known } = stage(Bytes::new()).await?;
        let replicas = self.replicas(layout).await?;
        let is_there = known && replicas.has_write_quorum(chunk.id).await;
        if !is_there && replicas.put(chunk.id, &content).await.is_err() {
            stage(content).await?;
            self.ring.tell(Addresses::new());
        }
        Ok(chunk)
    }

    pub(super) async fn stage(&self, request: proto::StageRequest) -> Result<proto::StageReply> {
        let staged = self.ask(|mut client| {
            let request = request.clone();
            async move { client.stage(request).await }
        });
        staged.await.map_err(|(status, node)| failure(&status, &node))
    }

    /// Reads a range of a file from the nodes that have its chunks.
    pub(super) fn read_lent(
        &self,
        lent: proto::Lent,
        range: &Range<u64>,
    ) -> Result<impl Stream<Item = Result<Bytes>> + Send + use<>> {
        let proto::Lent { start, chunks, tail, epoch: layout } = lent;
        let range = range.start.saturating_sub(start)..range.end.saturating_sub(start);
        let (store, parts) =
            (self.clone(), cut(&ChunkList::from_proto(&chunks, false)?.chunks, &range));
        let lease = self.lease(parts.iter().map(|(id, _)| id.to_wire()).collect());
        let reads = stream::iter(parts).map(move |(id, part)| {
            let _until_all_are_read = &lease;
            let store = store.clone();
            store.ring.replicas.threads.clone().in_background(async move {
                Ok(store
                    .ring
                    .replicas
                    .cached(id, Box::pin(store.fetch(id, layout)))
                    .await?
                    .slice(part))
            })
        });
        Ok(reads
            .buffered(CONCURRENT_CHUNKS)
            .chain(stream::iter((!tail.is_empty()).then_some(Ok(tail)))))
    }

    /// Reads a chunk from its owners in a layout of at least that number, or through the master.
    pub(crate) async fn fetch(&self, id: ChunkId, layout: u64) -> Result<Bytes> {
        let replicas = self.replicas(layout).await?;
        if let Ok(content) = replicas.fetch(id).await {
            return Ok(content);
        }
        let reply = self.ask(|mut client| async move {
            client.fetch(chunks::GetRequest { hash: id.to_wire() }).await
        });
        let reply = reply.await.map_err(|(status, node)| failure(&status, &node))?;
        self.ring.tell(Addresses::new());
        replicas.verified(id, reply.content).await
    }
}
