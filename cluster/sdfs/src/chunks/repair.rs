//! Repair and garbage collection: each node keeps exactly the referenced chunks that it owns.
//!
//! A node compares the digests of its inventory with those of the masters' catalog, and fetches the
//! chunks that it is missing. It deletes an unreferenced chunk unless a write has touched it since
//! the comparison. It keeps a chunk that it no longer owns until all owners have it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::{TryFutureExt as _, join_all};
use futures::stream::{self, StreamExt as _};
use rainstorm_macros::boxed;
use rainstorm_net::route::Route;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::endpoint::{ChunkEndpoint as _, Verification};
use super::id::ChunkId;
use super::node::Chunks;
use super::remote_catalog::RemoteCatalog;
use super::replicas::Topology;
use super::store::ChunkStore;
use crate::config::Config;
use crate::error::{FsError, Result};
use crate::ring::inventory::comparison::{Answer, Comparison, Difference, Summary};
use crate::ring::inventory::{ChunkHash, Held};
use crate::ring::keys::KeyRange;
use crate::ring::layout::RingLayout;
use crate::threads::Threads;

/// The interval between passes, unless one is requested sooner.
const INTERVAL: Duration = Duration::from_secs(5);
/// The number of chunks fetched concurrently.
const CONCURRENT: usize = 2;
/// The rate limit of each fetch, which leaves disk bandwidth for readers and writers.
const BYTES_PER_SECOND: f64 = 64e6;
/// The maximum number of chunks per request to the masters and, below, per request to owners, which
/// read each chunk.
const ASKED_MAX: usize = 10_000;
const CONFIRMED_MAX: usize = 64;
/// The number of replicas that a departing node leaves on other nodes.
const HANDED_OVER: usize = 2;

/// The masters' view of the chunks.
#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// Returns the current ring layout.
    async fn layout(&self) -> Result<RingLayout>;

    /// Compares a node's digests with the chunks that records reference.
    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>>;

    /// Returns those of `chunks` that no record references and no write has pinned.
    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>>;
}

impl Chunks {
    /// Opens the chunk store of a node that is not a master, and runs repair until the handle is
    /// dropped.
    ///
    /// # Errors
    /// `Io`.
    #[boxed]
    pub async fn start(config: Config, leader: Route) -> Result<(Self, AbortOnDropHandle<()>)> {
        let chunks = Threads::current().blocking(move || Self::open(&config)).await?;
        chunks.request_repair();
        let master = move || Some(Arc::new(RemoteCatalog::new(leader.get().1)) as Arc<dyn Catalog>);
        let repair = rainstorm_base::spawn(chunks.clone().run_repair(master));
        Ok((chunks, AbortOnDropHandle::new(repair)))
    }

    /// Runs repair and scrubbing until `catalog` returns `None`.
    pub(crate) async fn run_repair(self, catalog: impl Fn() -> Option<Arc<dyn Catalog>>) {
        let clock = &self.replicas().clock;
        // Scrubbing starts at a random hash, so that a node that restarts often still covers all
        // chunks.
        let mut checked = *blake3::hash(&clock.now_ms().to_le_bytes()).as_bytes();
        let mut check_due = clock.instant() + INTERVAL;
        loop {
            tokio::select! {
                biased;
                () = self.local().wakeup.notified() => {}
                () = clock.sleep(INTERVAL) => {}
            }
            let Some(catalog) = catalog() else { return };
            if let Err(error) = self.repair(catalog.as_ref()).await {
                tracing::debug!(error = %error, "chunk repair failed; retrying later");
            }
            // Scrubbing keeps its pace, however often repair is requested.
            if clock.instant() >= check_due {
                checked = self.scrub_next(checked).await;
                check_due = clock.instant() + INTERVAL;
            }
        }
    }

    /// Verifies the chunk after `checked`, so that damage is found while other replicas are intact.
    async fn scrub_next(&self, checked: ChunkHash) -> ChunkHash {
        let next =
            [checked, ChunkHash::default()].iter().find_map(|hash| self.store().held().after(hash));
        // A damaged chunk triggers repair. If one file is missing, others may be too.
        if let Some(hash) = next
            && self.local().get(ChunkId::of_hash(hash)).await.is_err()
        {
            let forget = |store: &ChunkStore| {
                store.forget_missing();
                Ok(())
            };
            let _ = self.local().blocking(forget).await;
        }
        next.unwrap_or_default()
    }

    /// Fetches missing chunks and deletes garbage. Returns the number of chunks deleted.
    ///
    /// # Errors
    /// If the masters do not answer, and `Io`. Progress up to the error is kept.
    pub(crate) async fn repair(&self, catalog: &dyn Catalog) -> Result<usize> {
        let mut lost = self.repair_lock().lock().await;
        self.replicas().set_layout(&catalog.layout().await?);
        let topology = self.topology();
        let owned = &topology.owned;
        let Difference { only_here, only_there } = self.compare(catalog, owned.clone()).await?;
        let missing = only_there.into_iter().map(|(hash, _)| ChunkId::of_hash(hash)).collect();
        let failed = lost.confirm(self.fetch_missing(missing).await);
        if let Some(error) = failed.last() {
            tracing::warn!(chunks = failed.len(), error = %error, "cannot repair chunks");
        }
        let mut spare: Vec<(ChunkId, Held)> = {
            let held = self.store().held();
            let surplus = only_here.iter().filter_map(|(hash, _)| Some((hash, held.get(hash)?)));
            let foreign = KeyRange::gaps(owned);
            let foreign = foreign.into_iter().flat_map(|range| held.within(range));
            surplus.chain(foreign).map(|(hash, held)| (ChunkId::of_hash(*hash), held)).collect()
        };
        let mut removed = 0;
        while !spare.is_empty() {
            let rest = spare.split_off(spare.len().min(ASKED_MAX));
            removed += self.collect_garbage(catalog, &topology, spare).await?;
            spare = rest;
        }
        Ok(removed)
    }

    async fn compare(&self, catalog: &dyn Catalog, owned: Vec<KeyRange>) -> Result<Difference> {
        let mut all = Difference::default();
        let mut comparison = Comparison::new(owned);
        loop {
            let question = comparison.question(&self.store().held());
            if question.is_empty() {
                return Ok(all);
            }
            let answers = catalog.compare(question).await?;
            let found = comparison.take(&self.store().held(), answers);
            all.only_here.extend(found.only_here);
            all.only_there.extend(found.only_there);
        }
    }

    /// Fetches missing chunks, starting with those that have the fewest replicas. Returns the
    /// failures.
    async fn fetch_missing(&self, mut missing: Vec<ChunkId>) -> Vec<(ChunkId, FsError)> {
        let (topology, mut copies) = (self.topology(), BTreeMap::new());
        for some in missing.chunks(ASKED_MAX) {
            let counted = self.count(by_owner(&topology, some), Verification::Listed);
            copies.extend(self.replicas().unless_slow(counted).await.unwrap_or_default());
        }
        missing.sort_by_key(|id| copies.get(id).copied());
        let fetch = |id| self.fetch_one(id).map_err(move |error| (id, error));
        let mut brought = stream::iter(missing).map(fetch).buffer_unordered(CONCURRENT);
        let mut failed = Vec::new();
        while !matches!(failed.last(), Some((_, FsError::Full { .. })))
            && let Some(outcome) = brought.next().await
        {
            failed.extend(outcome.err());
        }
        failed
    }

    /// Copies a chunk to this disk, bypassing the cache.
    async fn fetch_one(&self, id: ChunkId) -> Result<()> {
        let clock = &self.replicas().clock;
        let began = clock.instant();
        let content = self.replicas().fetch(id).await?;
        let time = Duration::from_secs_f64(content.len() as f64 / BYTES_PER_SECOND);
        self.local().put(id, content).await?;
        clock.sleep_until(began + time).await;
        Ok(())
    }

    /// Deletes unreferenced chunks, and chunks that this node does not own and all owners have.
    async fn collect_garbage(
        &self,
        catalog: &dyn Catalog,
        topology: &Topology,
        spare: Vec<(ChunkId, Held)>,
    ) -> Result<usize> {
        let unneeded = catalog.unneeded(spare.iter().map(|(id, _)| *id).collect()).await?;
        let unneeded: BTreeSet<ChunkId> = unneeded.into_iter().collect();
        let (mut gone, mut needed): (Vec<_>, Vec<_>) =
            spare.into_iter().partition(|(id, _)| unneeded.contains(id));
        let owners = |id: &ChunkId| topology.placement.owners(id.key());
        needed.retain(|(id, _)| !owners(id).is_empty() && !owners(id).contains(&self.own()));
        for some in needed.chunks(CONFIRMED_MAX) {
            let mut ids: Vec<ChunkId> = some.iter().map(|(id, _)| *id).collect();
            // The cheap check comes first, so that no owner reads a chunk that another still lacks.
            for verification in [Verification::Listed, Verification::Read] {
                let copies = self.count(by_owner(topology, &ids), verification).await;
                ids.retain(|id| copies.get(id) == Some(&owners(id).len()));
            }
            gone.extend(some.iter().filter(|(id, _)| ids.contains(id)));
            if topology.layout.is_leaving(self.own()) {
                // Owners fetch only what records refer to, and an upload may be open for hours.
                for (id, _) in some.iter().filter(|(id, _)| !ids.contains(id)) {
                    let owners = &BTreeSet::from_iter(owners(id)) & &self.replicas().reachable();
                    self.push_to(*id, &owners, owners.len()).await;
                }
            }
        }
        if gone.is_empty() {
            return Ok(0);
        }
        self.local().blocking(move |store| store.remove(&gone)).await
    }

    /// Before this node shuts down, ensures that two other nodes, or all if there are fewer, have
    /// each of its chunks. Returns the number of chunks copied.
    #[boxed]
    pub async fn hand_over(&self) -> usize {
        let mut given = 0;
        for some in self.list().chunks(CONFIRMED_MAX) {
            let ids: Vec<ChunkId> = some.iter().map(|(id, _)| *id).collect();
            let mut others = self.replicas().reachable();
            others.remove(&self.own());
            let copies = self
                .count(others.iter().map(|node| (*node, ids.clone())).collect(), Verification::Read)
                .await;
            let wanted = others.len().min(HANDED_OVER);
            for id in ids.into_iter().filter(|id| copies.get(id).copied().unwrap_or(0) < wanted) {
                given += usize::from(self.push_to(id, &others, wanted).await);
            }
        }
        given
    }

    /// Stores a chunk on `copies` of `nodes`, in ring order. Returns whether that succeeded.
    async fn push_to(&self, id: ChunkId, nodes: &BTreeSet<Uuid>, mut copies: usize) -> bool {
        let Ok(content) = self.local().get(id).await else { return false };
        for node in self.topology().placement.sources(id.key(), usize::MAX) {
            if copies > 0 && nodes.contains(&node) {
                copies -=
                    usize::from(self.replicas().put_at(node, id, content.clone()).await.is_ok());
            }
        }
        copies == 0
    }

    /// Asks nodes which of the chunks they have, and returns the replica count of each chunk found.
    async fn count(
        &self,
        mut asked: BTreeMap<Uuid, Vec<ChunkId>>,
        verification: Verification,
    ) -> BTreeMap<ChunkId, usize> {
        let reachable = self.replicas().reachable();
        asked.retain(|node, _| reachable.contains(node));
        let answers = join_all(
            asked
                .into_iter()
                .map(|(node, ids)| self.replicas().filter_stored(node, ids, verification)),
        )
        .await;
        let mut copies = BTreeMap::new();
        for id in answers.into_iter().flat_map(BTreeSet::from_iter) {
            *copies.entry(id).or_default() += 1;
        }
        copies
    }
}

fn by_owner(topology: &Topology, ids: &[ChunkId]) -> BTreeMap<Uuid, Vec<ChunkId>> {
    let mut owned = BTreeMap::<_, Vec<_>>::new();
    for id in ids {
        for owner in topology.placement.owners(id.key()) {
            owned.entry(owner).or_default().push(*id);
        }
    }
    owned
}
