//! Chunks on the disks of their owners: how nodes and clients put and find them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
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

/// Chunks of one file that are written or read at a time.
pub(crate) const CONCURRENT_CHUNKS: usize = 4;
/// How long nodes are waited for before another one is asked as well.
pub(crate) const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// For how long a node is asked last that another one has overtaken.
const SLOW_PENALTY: Duration = Duration::from_secs(5);
/// Nodes after a key that are asked in the order of the ring; a reader goes on with all others.
const NEIGHBOURS: usize = 16;

/// An epoch, and who owns what in it.
#[derive(Debug)]
pub struct Topology {
    pub layout: RingLayout,
    pub(crate) placement: Placement,
    /// What this node owns: all, until there is an epoch.
    pub(super) owned: Vec<KeyRange>,
}

impl Topology {
    fn new(layout: RingLayout, own: Option<Uuid>) -> Self {
        let placement = Placement::new(&layout);
        let owned =
            |own| if layout.number == 0 { vec![KeyRange::ALL] } else { placement.owned(own) };
        Self { owned: own.map(owned).unwrap_or_default(), layout, placement }
    }
}

/// The nodes of the ring, and the chunks of theirs that this process has in memory.
#[derive(Debug)]
pub struct Replicas {
    /// A client has none.
    own: Option<Arc<LocalEndpoint>>,
    others: Arc<dyn Nodes>,
    topology: Mutex<Arc<Topology>>,
    cache: Mutex<ByteCache<ChunkId>>,
    reads: SingleFlight,
    /// Until when.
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

    /// Returns who has chunks, as far as is known here.
    pub(crate) fn topology(&self) -> Arc<Topology> {
        Arc::clone(&locked(&self.topology))
    }

    /// Goes by an epoch from now on, unless a newer one is known.
    pub(crate) fn set_layout(&self, layout: &RingLayout) {
        let mut topology = locked(&self.topology);
        if layout.number <= topology.layout.number {
            return;
        }
        *topology = Arc::new(Topology::new(layout.clone(), self.own_node()));
        if let Some(own) = &self.own {
            own.is_leaving.store(layout.is_leaving(own.node), Ordering::Relaxed);
            own.wakeup.notify_one();
        }
    }

    /// Returns the nodes that answer, and this one.
    pub(crate) fn reachable(&self) -> BTreeSet<Uuid> {
        let mut nodes = self.others.reachable();
        nodes.extend(self.own_node());
        nodes
    }

    /// Makes one chunk of pieces.
    pub(crate) async fn make_chunk(&self, pieces: Vec<Bytes>) -> Result<(ChunkRef, Bytes)> {
        let name = move || {
            let content =
                if let [only] = &pieces[..] { only.clone() } else { pieces.concat().into() };
            let id = ChunkId::of(std::slice::from_ref(&content));
            Ok((ChunkRef { id, length: content.len() as u32 }, content))
        };
        self.threads.blocking(name).await
    }

    /// Stores a chunk at all its owners at once. The next nodes on the ring stand in for those that fail or are
    /// slow; once a majority has it, the rest is waited for no longer than [`HEDGE_DELAY`].
    ///
    /// # Errors
    /// `Remote` where fewer disks have it than a majority of its owners would be.
    pub(crate) async fn put(&self, id: ChunkId, content: &Bytes) -> Result<()> {
        let (topology, is_suspect) = (self.topology(), self.suspicion());
        let mut candidates = topology.placement.sources(id.key(), NEIGHBOURS);
        candidates.retain(|node| topology.layout.nodes[node].owns());
        candidates.sort_by_key(&is_suspect);
        let copies = topology.layout.replicas.min(candidates.len());
        let (majority, mut candidates) = (copies / 2 + 1, candidates.into_iter());
        let (mut puts, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
        let (mut stored, mut wanted, mut cause) = (0, copies, "no other answers".to_owned());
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
            let text =
                format!("{stored} nodes have taken chunk {id}, and {majority} have to: {cause}");
            return Err(FsError::unavailable(text));
        }
        Ok(())
    }

    pub(super) async fn put_at(&self, node: Uuid, id: ChunkId, content: Bytes) -> Result<()> {
        self.endpoint(node)?.put(id, content).await
    }

    /// Tells whether a majority of a chunk's owners confirm it, which is as good as a put.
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

    /// Returns those of some chunks that a node has; none where it does not answer.
    pub(super) async fn filter_stored(
        &self,
        node: Uuid,
        ids: Vec<ChunkId>,
        verification: Verification,
    ) -> Vec<ChunkId> {
        let Ok(endpoint) = self.endpoint(node) else { return Vec::new() };
        endpoint.filter_stored(ids, verification).await.unwrap_or_default()
    }

    /// Returns a chunk from memory, or else keeps it there once it is read, for all that want it meanwhile.
    pub(crate) async fn cached(
        &self,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        self.cached_by(&self.reads, id, read).await
    }

    /// Does the same for readers that share no reads with the others.
    pub(super) async fn cached_by(
        &self,
        reads: &SingleFlight,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        if let Some(content) = locked(&self.cache).get(&id) {
            return Ok(content);
        }
        let keep = |content: &Bytes| locked(&self.cache).insert(id, content.clone());
        reads.run(id, Box::pin(async { read.await.inspect(keep) })).await
    }

    pub fn cache_stats(&self) -> CacheStats {
        locked(&self.cache).stats()
    }

    /// Reads a chunk from the nearest disk: this node's, then that of an owner in its zone, of any owner, of any node.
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

    /// Asks one node after the other, and the next one as well where one is slow.
    ///
    /// # Errors
    /// `Corrupt` where all say that they do not have it whole; else `Remote`, naming those that may.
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

    /// Returns what has come over the network if it is the chunk.
    ///
    /// # Errors
    /// `Corrupt`.
    pub(crate) async fn verified(&self, id: ChunkId, content: Bytes) -> Result<Bytes> {
        let (found, content) = self.make_chunk(vec![content]).await?;
        if found.id != id {
            return Err(FsError::corrupt(format!("chunk {id}"), "it has come with other bytes"));
        }
        Ok(content)
    }

    /// Returns what comes of something, unless that is [slow](HEDGE_DELAY).
    pub(super) async fn unless_slow<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.clock.sleep(HEDGE_DELAY) => None,
        }
    }

    /// Returns a test for nodes that do not answer, or were slow lately.
    fn suspicion(&self) -> impl Fn(&Uuid) -> bool + use<> {
        let (mut trusted, now) = (self.reachable(), self.clock.instant());
        let mut slow_until = locked(&self.slow_until);
        slow_until.retain(|_, until| *until > now);
        trusted.retain(|node| !slow_until.contains_key(node));
        move |node| !trusted.contains(node)
    }

    fn mark_slow<'a>(&self, nodes: impl IntoIterator<Item = &'a Uuid>) {
        let until = self.clock.instant() + SLOW_PENALTY;
        locked(&self.slow_until).extend(nodes.into_iter().map(|node| (*node, until)));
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
        return FsError::corrupt(format!("chunk {id}"), "no node has it whole");
    }
    let away = away.join(", ");
    FsError::unavailable(format!(
        "chunk {id} is unavailable: nodes that may have it do not answer ({away}); see `rainstorm ring`"
    ))
}

fn locked<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    // Every change is a whole one.
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

// TEMPORARY
#[allow(missing_docs, clippy::pedantic)]
impl Replicas {
    pub fn cache_figures(&self) -> CacheStats {
        Self::cache_stats(self)
    }
}
