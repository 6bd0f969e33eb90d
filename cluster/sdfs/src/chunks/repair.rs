//! Keeping a node's disk in order: it has the chunks that it owns and files need, and no others.
//!
//! A node compares what it has with what records refer to, by their sums. What it lacks it gets from whoever
//! has it. What nobody needs it removes, if nobody has wanted it since it asked; what it does not own any more
//! it keeps until all owners have it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use futures::stream::{self, StreamExt as _};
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

/// Time between two looks, if nobody rings.
const INTERVAL: Duration = Duration::from_secs(5);
/// Chunks that are brought at a time.
const CONCURRENT: usize = 2;
/// How fast each of them is, at most: readers and writers need the disks too.
const BYTES_PER_SECOND: f64 = 64e6;
/// Chunks in one question to the masters, and to owners, who read each of them.
const ASKED_MAX: usize = 10_000;
const CONFIRMED_MAX: usize = 64;
/// How many others are to have what a node has that goes.
const HANDED_OVER: usize = 2;

/// What the masters know of chunks.
#[async_trait]
pub(crate) trait Catalog: Send + Sync {
    /// Returns who has chunks.
    async fn layout(&self) -> Result<RingLayout>;

    /// Tells how chunks differ from those that records refer to.
    async fn compare(&self, question: Vec<Summary>) -> Result<Vec<Answer>>;

    /// Returns those of some chunks that no record refers to, and none that is being written.
    async fn unneeded(&self, chunks: Vec<ChunkId>) -> Result<Vec<ChunkId>>;
}

impl Chunks {
    /// Opens the chunks of a node that is no master, and keeps its disk in order until the handle is dropped.
    ///
    /// # Errors
    /// `Io`.
    pub async fn start(config: Config, leader: Route) -> Result<(Self, AbortOnDropHandle<()>)> {
        let chunks = Threads::current().blocking(move || Self::open(&config)).await?;
        chunks.request_repair();
        let master = move || Some(Arc::new(RemoteCatalog::new(leader.get().1)) as Arc<dyn Catalog>);
        let repair_lock = tokio::spawn(chunks.clone().run_repair(master));
        Ok((chunks, AbortOnDropHandle::new(repair_lock)))
    }

    /// Keeps the disk in order for as long as `catalog` returns something.
    pub(crate) async fn run_repair(self, catalog: impl Fn() -> Option<Arc<dyn Catalog>>) {
        let clock = &self.replicas().clock;
        // Anywhere, so that a node that is often started anew gets to all of them.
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
                tracing::debug!(error = %error, "chunks are looked through later");
            }
            // However often the bell rings.
            if clock.instant() >= check_due {
                checked = self.scrub_next(checked).await;
                check_due = clock.instant() + INTERVAL;
            }
        }
    }

    /// Reads the chunk that comes after another, so that damage is found before all copies have some.
    async fn scrub_next(&self, checked: ChunkHash) -> ChunkHash {
        let next =
            [checked, ChunkHash::default()].iter().find_map(|hash| self.store().held().after(hash));
        // What is damaged rings the bell. Where one is gone, all may be.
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

    /// Brings what is missing and removes what is not needed; returns how many were removed.
    ///
    /// # Errors
    /// Where the masters do not answer, and `Io`. What was done until then stays.
    pub(crate) async fn repair(&self, catalog: &dyn Catalog) -> Result<usize> {
        let _one_at_a_time = self.repair_lock().lock().await;
        self.replicas().set_layout(&catalog.layout().await?);
        let topology = self.topology();
        let owned = &topology.owned;
        let Difference { only_here, only_there } = self.compare(catalog, owned.clone()).await?;
        self.fetch_missing(
            only_there.into_iter().map(|(hash, _)| ChunkId::of_hash(hash)).collect(),
        )
        .await;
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

    /// Gets chunks here that this node should have, first those that the fewest other owners have.
    async fn fetch_missing(&self, mut missing: Vec<ChunkId>) {
        let (topology, mut copies) = (self.topology(), BTreeMap::new());
        for some in missing.chunks(ASKED_MAX) {
            let counted = self.count(by_owner(&topology, some), Verification::Listed);
            copies.extend(self.replicas().unless_slow(counted).await.unwrap_or_default());
        }
        missing.sort_by_key(|id| copies.get(id).copied());
        let mut brought =
            stream::iter(missing).map(|id| self.fetch_one(id)).buffer_unordered(CONCURRENT);
        let mut failed = Vec::new();
        while !matches!(failed.last(), Some(FsError::Full { .. }))
            && let Some(outcome) = brought.next().await
        {
            failed.extend(outcome.err());
        }
        if let Some(error) = failed.last() {
            tracing::warn!(chunks = failed.len(), error = %error, "chunks of files are not brought here");
        }
    }

    /// Copies a chunk to this disk, past the cache.
    async fn fetch_one(&self, id: ChunkId) -> Result<()> {
        let clock = &self.replicas().clock;
        let began = clock.instant();
        let content = self.replicas().fetch(id).await?;
        let time = Duration::from_secs_f64(content.len() as f64 / BYTES_PER_SECOND);
        self.local().put(id, content).await?;
        clock.sleep_until(began + time).await;
        Ok(())
    }

    /// Removes what nobody needs, and what all owners have.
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
            // No owner reads a chunk while another one lacks it.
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

    /// Has two others at least keep what this node has, as far as there are as many, before it goes. Returns how
    /// many chunks were lacking.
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

    /// Has so many of some nodes store a chunk, in the order of the ring. Tells whether they do.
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

    /// Asks nodes about chunks, and returns how many have each that any has.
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
