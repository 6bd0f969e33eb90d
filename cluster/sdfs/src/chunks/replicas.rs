//! Replicated writes and reads of chunks, for nodes and clients.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_base::time::{ClockRef, Instant};
use uuid::Uuid;

use super::cache::{ByteCache, CacheStats};
use super::endpoint::{ChunkEndpoint, LocalEndpoint, Nodes, Verification};
use super::id::ChunkId;
use super::list::ChunkRef;
use super::single_flight::SingleFlight;
use crate::error::{FsError, FsErrorKind, Result};
use crate::ring::keys::KeyRange;
use crate::ring::layout::RingLayout;
use crate::ring::placement::Placement;
use crate::threads::Threads;

/// The chunks of one file that are transferred concurrently.
pub(crate) const CONCURRENT_CHUNKS: usize = 4;
/// How long to wait for a node before sending a hedged request to another.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// How long a slow node is tried last.
const SLOW_PENALTY: Duration = Duration::from_secs(5);
/// The number of nodes after a key that are tried in ring order. A read then tries all others.
const NEIGHBOURS: usize = 16;

/// A ring layout, with the placement computed from it.
#[derive(Debug)]
pub struct Topology {
    pub layout: RingLayout,
    pub(crate) placement: Placement,
    /// The key ranges that this node owns. Before the first layout it owns all keys.
    pub(super) owned: Vec<KeyRange>,
}

impl Topology {
    fn new(layout: RingLayout, own: Option<Uuid>) -> Self {
        let placement = Placement::new(&layout);
        let owned =
            |own| if layout.number == 0 { vec![KeyRange::ALL] } else { placement.owned(own) };
        Self { owned: own.map_or_default(owned), layout, placement }
    }
}

/// Reads and writes chunks on their owners, through this process's chunk cache.
#[derive(Debug)]
pub struct Replicas {
    /// The local store. A client has none.
    own: Option<Arc<LocalEndpoint>>,
    others: Arc<dyn Nodes>,
    topology: Mutex<Arc<Topology>>,
    cache: Mutex<ByteCache<ChunkId>>,
    reads: SingleFlight,
    /// When the penalty of each slow node ends.
    slow_until: Mutex<BTreeMap<Uuid, Instant>>,
    pub(crate) clock: ClockRef,
    pub(crate) threads: Threads,
}

impl Replicas {
    pub(crate) fn new(
        own: Option<Arc<LocalEndpoint>>,
        others: Arc<dyn Nodes>,
        cache_bytes: usize,
        clock: ClockRef,
        threads: Threads,
    ) -> Self {
        let topology = Topology::new(RingLayout::none(0), own.as_ref().map(|own| own.node));
        let (topology, cache) =
            (Mutex::new(Arc::new(topology)), Mutex::new(ByteCache::new(cache_bytes)));
        let (reads, slow_until) = Default::default();
        Self { own, others, topology, cache, reads, slow_until, clock, threads }
    }

    /// Returns the latest ring layout known here, with its placement.
    pub(crate) fn topology(&self) -> Arc<Topology> {
        Arc::clone(&lock(&self.topology))
    }

    /// Adopts a layout, unless a newer one is known.
    pub(crate) fn set_layout(&self, layout: &RingLayout) {
        let mut topology = lock(&self.topology);
        if layout.number <= topology.layout.number {
            return;
        }
        *topology = Arc::new(Topology::new(layout.clone(), self.own_node()));
        if let Some(own) = &self.own {
            own.is_leaving.store(layout.is_leaving(own.node), Ordering::Relaxed);
            own.wakeup.notify_one();
        }
    }

    /// Returns the live nodes, including this one.
    pub(crate) fn reachable(&self) -> BTreeSet<Uuid> {
        let mut nodes = self.others.reachable();
        nodes.extend(self.own_node());
        nodes
    }

    /// Concatenates and hashes the pieces of a chunk.
    pub(crate) async fn make_chunk(&self, pieces: Vec<Bytes>) -> Result<(ChunkRef, Bytes)> {
        let name = move || {
            let content =
                if let [only] = &pieces[..] { only.clone() } else { pieces.concat().into() };
            let id = ChunkId::of(std::slice::from_ref(&content));
            Ok((ChunkRef { id, length: content.len() as u32 }, content))
        };
        self.threads.blocking(name).await
    }

    /// Writes a chunk to all its owners in parallel. The next nodes on the ring replace owners that
    /// fail or are slow. Once a majority has the chunk, the rest get at most [`HEDGE_DELAY`].
    ///
    /// # Errors
    /// `Remote` if fewer nodes than a majority of the owners have stored it.
    pub(crate) async fn put(&self, id: ChunkId, content: &Bytes) -> Result<()> {
        let (topology, is_suspect) = (self.topology(), self.suspicion());
        let mut candidates = topology.placement.sources(id.key(), NEIGHBOURS);
        candidates.retain(|node| topology.layout.nodes[node].owns());
        candidates.sort_by_key(&is_suspect);
        let copies = topology.layout.replicas.min(candidates.len());
        let (majority, mut candidates) = (copies / 2 + 1, candidates.into_iter());
        let (mut puts, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
        let (mut stored, mut wanted, mut cause) =
            (0, copies, "no other node is reachable".to_owned());
        while stored < copies {
            for node in candidates.by_ref().take(wanted - stored - asked.len()) {
                asked.insert(node);
                puts.push(async move { (node, self.put_at(node, id, content.clone()).await) });
            }
            if stored >= majority && asked.iter().all(&is_suspect) {
                break;
            }
            match self.unless_slow(puts.next()).await {
                Some(Some((node, outcome))) => {
                    asked.remove(&node);
                    match outcome {
                        Ok(()) => stored += 1,
                        Err(error) => cause = error.to_string(),
                    }
                }
                None if stored >= majority => {
                    self.mark_slow(&asked);
                    break;
                }
                None if candidates.len() > 0 && wanted < 2 * copies => wanted += 1,
                None if !asked.is_disjoint(&self.reachable()) => {}
                _ => break,
            }
        }
        if stored < majority {
            let text = format!(
                "stored {stored} of the {majority} required replicas of chunk {id}: {cause}"
            );
            return Err(FsError::unavailable(text));
        }
        Ok(())
    }

    pub(super) async fn put_at(&self, node: Uuid, id: ChunkId, content: Bytes) -> Result<()> {
        self.endpoint(node)?.put(id, content).await
    }

    /// Returns whether a majority of a chunk's owners confirm it, which is equivalent to a put.
    pub(crate) async fn has_write_quorum(&self, id: ChunkId) -> bool {
        let (mut owners, is_suspect) =
            (self.topology().placement.owners(id.key()), self.suspicion());
        let mut lacking = owners.len() / 2 + 1;
        owners.retain(|owner| !is_suspect(owner));
        let ask = |node| self.filter_stored(node, vec![id], Verification::Read);
        let mut answers: FuturesUnordered<_> = owners.into_iter().map(ask).collect();
        while (1..=answers.len()).contains(&lacking)
            && let Some(had) = answers.next().await
        {
            lacking -= usize::from(had == [id]);
        }
        lacking == 0
    }

    /// Returns those of `ids` that `node` stores, or none if it does not answer.
    pub(super) async fn filter_stored(
        &self,
        node: Uuid,
        ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Vec<ChunkId> {
        let Ok(endpoint) = self.endpoint(node) else { return Vec::new() };
        endpoint.filter_stored(ids, verification).await.unwrap_or_default()
    }

    /// Returns a chunk from the cache, or runs `read` and caches the result. Concurrent callers
    /// share one read.
    pub(crate) async fn cached(
        &self,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        self.cached_by(&self.reads, id, read).await
    }

    /// Like [`cached`](Self::cached), but shares reads only within `reads`.
    pub(super) async fn cached_by(
        &self,
        reads: &SingleFlight,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        if let Some(content) = lock(&self.cache).get(&id, self.clock.instant()) {
            return Ok(content);
        }
        let keep =
            |content: &Bytes| lock(&self.cache).insert(id, content.clone(), self.clock.instant());
        reads.run(id, Box::pin(async { read.await.inspect(keep) })).await
    }

    pub fn cache_stats(&self) -> CacheStats {
        lock(&self.cache).stats()
    }

    /// Reads a chunk from the nearest replica. It tries this node, the owners in its zone, the
    /// other owners, and then all other nodes.
    ///
    /// # Errors
    /// As [`fetch_from`](Self::fetch_from).
    pub(crate) async fn fetch(&self, id: ChunkId) -> Result<Bytes> {
        let (topology, own) = (self.topology(), self.own_node());
        let zone = |node: &Uuid| topology.layout.nodes.get(node).map(|it| &it.disk.zone);
        let mut nodes = topology.placement.sources(id.key(), NEIGHBOURS);
        let owners = topology.layout.replicas.min(nodes.len());
        nodes[..owners].sort_by_key(|node| zone(node) != own.as_ref().and_then(zone));
        let mut seen = BTreeSet::new();
        let nodes = own.into_iter().chain(nodes).chain(topology.layout.nodes.keys().copied());
        let mut nodes: Vec<Uuid> = nodes.filter(|node| seen.insert(*node)).collect();
        nodes.sort_by_key(self.suspicion());
        self.fetch_from(id, nodes).await
    }

    /// Tries `nodes` in order, with a hedged request to the next whenever one is slow.
    ///
    /// # Errors
    /// `Corrupt` if all of them answer and none has an intact replica. Otherwise `Remote`, naming
    /// the nodes that did not answer.
    pub(super) async fn fetch_from(&self, id: ChunkId, nodes: Vec<Uuid>) -> Result<Bytes> {
        let (mut gets, mut asked, mut away) = (FuturesUnordered::new(), Vec::new(), Vec::new());
        let (mut nodes, mut newer) = (nodes.into_iter(), None);
        loop {
            if let Some(node) = nodes.next() {
                asked.push(node);
                gets.push(async move { (node, self.get_at(node, id).await) });
            }
            match self.unless_slow(gets.next()).await {
                Some(Some((node, Ok(content)))) => {
                    self.mark_slow(asked.iter().take_while(|earlier| **earlier != node));
                    return Ok(content);
                }
                Some(Some((node, Err(error)))) => {
                    asked.retain(|other| *other != node);
                    away.extend((error.kind() != FsErrorKind::Data).then(|| node.to_string()));
                    newer = newer.or(matches!(error, FsError::Version { .. }).then_some(error));
                }
                Some(None) => return Err(newer.unwrap_or_else(|| not_found(id, &away))),
                None => {}
            }
        }
    }

    async fn get_at(&self, node: Uuid, id: ChunkId) -> Result<Bytes> {
        let content = self.endpoint(node)?.get(id).await?;
        if Some(node) == self.own_node() { Ok(content) } else { self.verified(id, content).await }
    }

    /// Checks content that was received over the network against its id.
    ///
    /// # Errors
    /// `Corrupt`.
    pub(crate) async fn verified(&self, id: ChunkId, content: Bytes) -> Result<Bytes> {
        let (found, content) = self.make_chunk(vec![content]).await?;
        if found.id != id {
            return Err(FsError::corrupt(
                format!("chunk {id}"),
                "the received content does not match its hash",
            ));
        }
        Ok(content)
    }

    /// Returns the result of `work`, or `None` after [`HEDGE_DELAY`].
    pub(super) async fn unless_slow<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.clock.sleep(HEDGE_DELAY) => None,
        }
    }

    /// Returns a predicate for nodes that are unreachable or were recently slow.
    fn suspicion(&self) -> impl Fn(&Uuid) -> bool + use<> {
        let (mut trusted, now) = (self.reachable(), self.clock.instant());
        let mut slow_until = lock(&self.slow_until);
        slow_until.retain(|_, until| *until > now);
        trusted.retain(|node| !slow_until.contains_key(node));
        move |node| !trusted.contains(node)
    }

    fn mark_slow<'a>(&self, nodes: impl IntoIterator<Item = &'a Uuid>) {
        let until = self.clock.instant() + SLOW_PENALTY;
        lock(&self.slow_until).extend(nodes.into_iter().map(|node| (*node, until)));
    }

    fn endpoint(&self, node: Uuid) -> Result<Arc<dyn ChunkEndpoint>> {
        match &self.own {
            Some(own) if own.node == node => Ok(Arc::clone(own) as _),
            _ => self.others.endpoint(node),
        }
    }

    fn own_node(&self) -> Option<Uuid> {
        self.own.as_ref().map(|own| own.node)
    }
}

fn not_found(id: ChunkId, away: &[String]) -> FsError {
    if away.is_empty() {
        return FsError::corrupt(format!("chunk {id}"), "no node has an intact replica");
    }
    let away = away.join(", ");
    FsError::unavailable(format!(
        "chunk {id} is unavailable: nodes that may have it do not answer ({away}); \
         see `rainstorm ring`"
    ))
}
