//! Chunks on the disks of their owners: how nodes and clients put and find them.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{FuturesUnordered, StreamExt as _};
use rainstorm_base::time::{ClockRef, Instant};
use uuid::Uuid;

use super::cache::{ByteCache, CacheFigures};
use super::endpoint::{Holder, Nodes, Proof, Shelf};
use super::id::ChunkId;
use super::list::ChunkRef;
use super::single_flight::SingleFlight;
use crate::error::{FsError, FsErrorKind, Result};
use crate::ring::keys::KeyRange;
use crate::ring::layout::Epoch;
use crate::ring::placement::Placement;
use crate::threads::Threads;

/// Chunks of one file that are written or read at a time.
pub(crate) const CONCURRENT_CHUNKS: usize = 4;
/// How long nodes are waited for before another one is asked as well.
pub(crate) const SLOW: Duration = Duration::from_millis(500);
/// For how long a node is asked last that another one has overtaken.
const SHUNNED_FOR: Duration = Duration::from_secs(5);
/// Nodes after a key that are asked in the order of the ring; a reader goes on with all others.
const NEIGHBOURS: usize = 16;

/// An epoch, and who owns what in it.
#[derive(Debug)]
pub struct Layout {
    pub epoch: Epoch,
    pub(crate) placement: Placement,
    /// What this node owns: all, until there is an epoch.
    pub(super) owned: Vec<KeyRange>,
}

impl Layout {
    fn new(epoch: Epoch, own: Option<Uuid>) -> Self {
        let placement = Placement::new(&epoch);
        let owned =
            |own| if epoch.number == 0 { vec![KeyRange::ALL] } else { placement.owned(own) };
        Self { owned: own.map(owned).unwrap_or_default(), epoch, placement }
    }
}

/// The nodes of the ring, and the chunks of theirs that this process has in memory.
#[derive(Debug)]
pub struct Holders {
    /// A client has none.
    own: Option<Arc<Shelf>>,
    others: Arc<dyn Nodes>,
    layout: Mutex<Arc<Layout>>,
    cache: Mutex<ByteCache<ChunkId>>,
    reads: SingleFlight,
    /// Until when.
    shunned: Mutex<BTreeMap<Uuid, Instant>>,
    pub(crate) clock: ClockRef,
    pub(crate) threads: Threads,
}

impl Holders {
    pub(crate) fn new(
        own: Option<Arc<Shelf>>,
        others: Arc<dyn Nodes>,
        cache_bytes: usize,
        clock: ClockRef,
        threads: Threads,
    ) -> Self {
        let layout = Layout::new(Epoch::none(0), own.as_ref().map(|own| own.node));
        let (layout, cache) =
            (Mutex::new(Arc::new(layout)), Mutex::new(ByteCache::new(cache_bytes)));
        let (reads, shunned) = Default::default();
        Self { own, others, layout, cache, reads, shunned, clock, threads }
    }

    /// Returns who has chunks, as far as is known here.
    pub(crate) fn layout(&self) -> Arc<Layout> {
        Arc::clone(&locked(&self.layout))
    }

    /// Goes by an epoch from now on, unless a newer one is known.
    pub(crate) fn lay_out(&self, epoch: &Epoch) {
        let mut layout = locked(&self.layout);
        if epoch.number <= layout.epoch.number {
            return;
        }
        *layout = Arc::new(Layout::new(epoch.clone(), self.own_node()));
        if let Some(own) = &self.own {
            own.is_leaving.store(epoch.is_leaving(own.node), Ordering::Relaxed);
            own.bell.notify_one();
        }
    }

    /// Returns the nodes that answer, and this one.
    pub(crate) fn reachable(&self) -> BTreeSet<Uuid> {
        let mut nodes = self.others.reachable();
        nodes.extend(self.own_node());
        nodes
    }

    /// Makes one chunk of pieces.
    pub(crate) async fn name(&self, pieces: Vec<Bytes>) -> Result<(ChunkRef, Bytes)> {
        let name = move || {
            let content =
                if let [only] = &pieces[..] { only.clone() } else { pieces.concat().into() };
            let id = ChunkId::of(std::slice::from_ref(&content));
            Ok((ChunkRef { id, length: content.len() as u32 }, content))
        };
        self.threads.blocking(name).await
    }

    /// Stores a chunk at all its owners at once. The next nodes on the ring stand in for those that fail or are
    /// slow; once a majority has it, the rest is waited for no longer than [`SLOW`].
    ///
    /// # Errors
    /// `Remote` where fewer disks have it than a majority of its owners would be.
    pub(crate) async fn put(&self, id: ChunkId, content: &Bytes) -> Result<()> {
        let (layout, doubted) = (self.layout(), self.doubts());
        let mut takers = layout.placement.sources(id.key(), NEIGHBOURS);
        takers.retain(|node| layout.epoch.nodes[node].owns());
        takers.sort_by_key(&doubted);
        let copies = layout.epoch.replicas.min(takers.len());
        let (majority, mut takers) = (copies / 2 + 1, takers.into_iter());
        let (mut puts, mut asked) = (FuturesUnordered::new(), BTreeSet::new());
        let (mut stored, mut wanted, mut cause) = (0, copies, "no other answers".to_owned());
        while stored < copies {
            for node in takers.by_ref().take(wanted - stored - asked.len()) {
                asked.insert(node);
                puts.push(async move { (node, self.put_at(node, id, content.clone()).await) });
            }
            if stored >= majority && asked.iter().all(&doubted) {
                break;
            }
            match self.in_time(puts.next()).await {
                Some(Some((node, outcome))) => {
                    asked.remove(&node);
                    match outcome {
                        Ok(()) => stored += 1,
                        Err(error) => cause = error.to_string(),
                    }
                }
                None if stored >= majority => {
                    self.shun(&asked);
                    break;
                }
                None if takers.len() > 0 && wanted < 2 * copies => wanted += 1,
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
        self.holder(node)?.put(id, content).await
    }

    /// Tells whether a majority of a chunk's owners confirm it, which is as good as a put.
    pub(crate) async fn is_safe(&self, id: ChunkId) -> bool {
        let (mut owners, doubted) = (self.layout().placement.owners(id.key()), self.doubts());
        let mut lacking = owners.len() / 2 + 1;
        owners.retain(|owner| !doubted(owner));
        let ask = |node| self.which(node, vec![id], Proof::Read);
        let mut answers: FuturesUnordered<_> = owners.into_iter().map(ask).collect();
        while (1..=answers.len()).contains(&lacking)
            && let Some(had) = answers.next().await
        {
            lacking -= usize::from(had == [id]);
        }
        lacking == 0
    }

    /// Returns those of some chunks that a node has; none where it does not answer.
    pub(super) async fn which(&self, node: Uuid, ids: Vec<ChunkId>, proof: Proof) -> Vec<ChunkId> {
        let Ok(holder) = self.holder(node) else { return Vec::new() };
        holder.which(ids, proof).await.unwrap_or_default()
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

    pub fn cache_figures(&self) -> CacheFigures {
        locked(&self.cache).figures()
    }

    /// Reads a chunk from the nearest disk: this node's, then that of an owner in its zone, of any owner, of any node.
    ///
    /// # Errors
    /// As [`fetch_from`](Self::fetch_from).
    pub(crate) async fn fetch(&self, id: ChunkId) -> Result<Bytes> {
        let (layout, own) = (self.layout(), self.own_node());
        let zone = |node: &Uuid| layout.epoch.nodes.get(node).map(|it| &it.disk.zone);
        let mut nodes = layout.placement.sources(id.key(), NEIGHBOURS);
        let owners = layout.epoch.replicas.min(nodes.len());
        nodes[..owners].sort_by_key(|node| zone(node) != own.as_ref().and_then(zone));
        let mut seen = BTreeSet::new();
        let nodes = own.into_iter().chain(nodes).chain(layout.epoch.nodes.keys().copied());
        let mut nodes: Vec<Uuid> = nodes.filter(|node| seen.insert(*node)).collect();
        nodes.sort_by_key(self.doubts());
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
            match self.in_time(gets.next()).await {
                Some(Some((node, Ok(content)))) => {
                    self.shun(asked.iter().take_while(|earlier| **earlier != node));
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
        let content = self.holder(node)?.get(id).await?;
        if Some(node) == self.own_node() { Ok(content) } else { self.verified(id, content).await }
    }

    /// Returns what has come over the network if it is the chunk.
    ///
    /// # Errors
    /// `Corrupt`.
    pub(crate) async fn verified(&self, id: ChunkId, content: Bytes) -> Result<Bytes> {
        let (found, content) = self.name(vec![content]).await?;
        if found.id != id {
            return Err(FsError::corrupt(format!("chunk {id}"), "it has come with other bytes"));
        }
        Ok(content)
    }

    /// Returns what comes of something, unless that is [slow](SLOW).
    pub(super) async fn in_time<T>(&self, work: impl Future<Output = T>) -> Option<T> {
        tokio::select! {
            biased;
            done = work => Some(done),
            () = self.clock.sleep(SLOW) => None,
        }
    }

    /// Returns a test for nodes that do not answer, or were slow lately.
    fn doubts(&self) -> impl Fn(&Uuid) -> bool + use<> {
        let (mut trusted, now) = (self.reachable(), self.clock.instant());
        let mut shunned = locked(&self.shunned);
        shunned.retain(|_, until| *until > now);
        trusted.retain(|node| !shunned.contains_key(node));
        move |node| !trusted.contains(node)
    }

    fn shun<'a>(&self, nodes: impl IntoIterator<Item = &'a Uuid>) {
        let until = self.clock.instant() + SHUNNED_FOR;
        locked(&self.shunned).extend(nodes.into_iter().map(|node| (*node, until)));
    }

    fn holder(&self, node: Uuid) -> Result<Arc<dyn Holder>> {
        match &self.own {
            Some(own) if own.node == node => Ok(Arc::clone(own) as _),
            _ => self.others.holder(node),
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
