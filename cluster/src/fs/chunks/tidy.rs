//! Keeping a node's disk in order: it has the chunks that it owns and files need, and no others.
//!
//! A node compares what it has with what records refer to, by their sums. What it lacks it gets from whoever
//! has it. What nobody needs it removes, if nobody has wanted it since it asked; what it does not own any more
//! it keeps until all owners have it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::stream::{self, StreamExt as _};
use rainstorm_engine::time::{Clock as _, SystemClock};
use rainstorm_proto::chunks as proto;
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use uuid::Uuid;

use super::chunk::ChunkId;
use super::own::{Chunks, Layout};
use crate::dial::Route;
use crate::fs::config::{Config, Masters};
use crate::fs::error::{FsError, Result};
use crate::fs::masters::Remote;
use crate::fs::peers::Peers;
use crate::ring::epoch::Epoch;
use crate::ring::inventory::comparison::{Answer, Comparison, Difference, Summary};
use crate::ring::inventory::{ChunkHash, Held};
use crate::ring::keys::KeyRange;

/// Time between two looks, if nobody rings.
const INTERVAL: Duration = Duration::from_secs(5);
/// Chunks that are brought at a time.
const CONCURRENT: usize = 4;
/// Chunks in one question to the masters, and to owners, who read each of them.
const ASKED_MAX: usize = 10_000;
const CONFIRMED_MAX: usize = 64;
/// How many others are to have what a node has that goes.
const HANDED_OVER: usize = 2;

/// What the masters know of chunks.
#[async_trait]
pub(crate) trait Catalogue: Send + Sync {
    /// Returns who has chunks.
    async fn epoch(&self) -> Result<Epoch>;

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
    pub(crate) async fn start(
        config: Config,
        leader: Route,
    ) -> Result<(Self, AbortOnDropHandle<()>)> {
        let runtime = Handle::current();
        let peers = config.masters.clone().map(|Masters { members, caller, .. }| {
            Arc::new(Peers::new(members, caller, runtime.clone()))
        });
        let opened = runtime.spawn_blocking(move || Self::open(&config, peers)).await;
        let chunks =
            opened.map_err(|error| FsError::Failed { reason: error.to_string() }).flatten()?;
        let master = move || Some(Arc::new(Remote::new(leader.get().1)) as Arc<dyn Catalogue>);
        let tidying = runtime.spawn(chunks.clone().keep_tidy(master));
        Ok((chunks, AbortOnDropHandle::new(tidying)))
    }

    /// Keeps the disk in order for as long as `catalogue` returns something.
    pub(crate) async fn keep_tidy(self, catalogue: impl Fn() -> Option<Arc<dyn Catalogue>>) {
        let (mut checked, mut check_due) = (ChunkHash::default(), SystemClock.instant() + INTERVAL);
        loop {
            tokio::select! {
                () = self.bell().notified() => {}
                () = SystemClock.sleep(INTERVAL) => {}
            }
            let Some(catalogue) = catalogue() else { return };
            if let Err(error) = self.tidy(catalogue.as_ref()).await {
                tracing::debug!(error = %error, "chunks are looked through later");
            }
            // However often the bell rings.
            if SystemClock.instant() >= check_due {
                checked = self.check_next(checked).await;
                check_due = SystemClock.instant() + INTERVAL;
            }
        }
    }

    /// Reads the chunk that comes after another, so that damage is found before all copies have some.
    async fn check_next(&self, checked: ChunkHash) -> ChunkHash {
        let next = self.store().held().after(&checked);
        if let Some(hash) = next {
            let id = ChunkId::of_hash(hash);
            let is_whole = self.blocking(move |store| Ok(store.is_whole(&id))).await;
            if !is_whole.unwrap_or(true) {
                self.ring_bell();
            }
        }
        next.unwrap_or_default()
    }

    /// Brings what is missing and removes what is not needed; returns how many were removed.
    ///
    /// # Errors
    /// Where the masters do not answer, and `Io`. What was done until then stays.
    pub(crate) async fn tidy(&self, catalogue: &dyn Catalogue) -> Result<usize> {
        let _one_at_a_time = self.tidying().lock().await;
        self.lay_out(&catalogue.epoch().await?);
        let layout = self.layout();
        let owned = &layout.owned;
        let Difference { only_here, only_there } = self.compare(catalogue, owned.clone()).await?;
        self.bring(only_there.into_iter().map(|(hash, _)| ChunkId::of_hash(hash)).collect()).await;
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
            removed += self.let_go(catalogue, &layout, spare).await?;
            spare = rest;
        }
        Ok(removed)
    }

    async fn compare(&self, catalogue: &dyn Catalogue, owned: Vec<KeyRange>) -> Result<Difference> {
        let mut all = Difference::default();
        let mut comparison = Comparison::new(owned);
        loop {
            let question = comparison.question(&self.store().held());
            if question.is_empty() {
                return Ok(all);
            }
            let answers = catalogue.compare(question).await?;
            let found = comparison.take(&self.store().held(), answers);
            all.only_here.extend(found.only_here);
            all.only_there.extend(found.only_there);
        }
    }

    /// Gets chunks here that this node should have.
    async fn bring(&self, missing: Vec<ChunkId>) {
        let bring = |id| async move {
            let brought = match self.get(id).await {
                Ok(content) => self.put_here(id, vec![content]).await,
                Err(error) => Err(error),
            };
            brought.err()
        };
        let failed = stream::iter(missing).map(bring).buffer_unordered(CONCURRENT);
        let failed: Vec<_> = failed.filter_map(std::future::ready).collect().await;
        if let Some(error) = failed.last() {
            tracing::warn!(chunks = failed.len(), error = %error, "chunks of files are not found");
        }
    }

    /// Removes what nobody needs, and what all owners have.
    async fn let_go(
        &self,
        catalogue: &dyn Catalogue,
        layout: &Layout,
        spare: Vec<(ChunkId, Held)>,
    ) -> Result<usize> {
        let unneeded = catalogue.unneeded(spare.iter().map(|(id, _)| *id).collect()).await?;
        let unneeded: BTreeSet<ChunkId> = unneeded.into_iter().collect();
        let (mut gone, needed): (Vec<_>, Vec<_>) =
            spare.into_iter().partition(|(id, _)| unneeded.contains(id));
        let foreign = needed.into_iter().filter(|(id, _)| {
            !layout.placement.owners(id.key()).is_empty()
                && !layout.placement.owns(self.own(), id.key())
        });
        gone.extend(self.had_by_owners(layout, foreign.collect()).await?);
        if gone.is_empty() {
            return Ok(0);
        }
        self.blocking(move |store| store.remove(&gone)).await
    }

    /// Has two others at least keep what this node has, as far as there are as many, before it goes. Returns how
    /// many chunks were lacking.
    pub(crate) async fn hand_over(&self) -> usize {
        let held: Vec<(ChunkId, Held)> = {
            let held = self.store().held();
            held.within(KeyRange::ALL).map(|(hash, it)| (ChunkId::of_hash(*hash), it)).collect()
        };
        let mut given = 0;
        for some in held.chunks(CONFIRMED_MAX) {
            let mut had: BTreeMap<ChunkId, usize> = BTreeMap::new();
            let others = self.others();
            for node in &others {
                for id in self.confirmed(*node, some).await {
                    *had.entry(id).or_default() += 1;
                }
            }
            let wanted = others.len().min(HANDED_OVER);
            for (id, _) in some.iter().filter(|(id, _)| had.get(id).copied().unwrap_or(0) < wanted)
            {
                if let Ok(content) = self.get_here(*id).await {
                    given += usize::from(self.put_elsewhere(*id, content, wanted).await);
                }
            }
        }
        given
    }

    /// Returns those of some chunks that all their owners have read just now.
    async fn had_by_owners(
        &self,
        layout: &Layout,
        mut chunks: Vec<(ChunkId, Held)>,
    ) -> Result<Vec<(ChunkId, Held)>> {
        let owners = |id: &ChunkId| layout.placement.owners(id.key());
        let mut nodes: Vec<Uuid> = chunks.iter().flat_map(|(id, _)| owners(id)).collect();
        nodes.sort_unstable();
        nodes.dedup();
        for node in nodes {
            let (asked, others): (Vec<_>, Vec<_>) =
                chunks.into_iter().partition(|(id, _)| owners(id).contains(&node));
            chunks = others;
            for some in asked.chunks(CONFIRMED_MAX) {
                let confirmed = self.confirmed(node, some).await;
                chunks.extend(some.iter().filter(|(id, _)| confirmed.contains(id)));
            }
        }
        Ok(chunks)
    }

    async fn confirmed(&self, node: Uuid, chunks: &[(ChunkId, Held)]) -> Vec<ChunkId> {
        let hashes = chunks.iter().map(|(id, _)| Bytes::copy_from_slice(id.as_bytes())).collect();
        let Ok(mut client) = self.client(node) else { return Vec::new() };
        // Who does not answer has none.
        let reply = client.confirm(proto::ConfirmRequest { hashes }).await;
        let hashes = reply.map(|reply| reply.into_inner().hashes).unwrap_or_default();
        hashes.iter().filter_map(|hash| ChunkId::from_slice(hash)).collect()
    }
}
