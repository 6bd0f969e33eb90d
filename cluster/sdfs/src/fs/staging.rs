//! Chunks that no record refers to yet.
//!
//! The leader pins a chunk before anybody puts it, so that no node removes it. Pins are in its memory alone, and
//! nobody repairs what is only pinned. So where the lead or the epoch has changed before the record is written, all
//! chunks are made sure of again. A new leader has nothing removed until writers have had the time to pin theirs anew.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::stream::{self, StreamExt as _, TryStreamExt as _};
use rainstorm_base::time::Instant;
use rainstorm_raft::Term;
use uuid::Uuid;

use super::Sdfs;
use super::upload::PutTarget;
use crate::chunks::endpoint::ChunkEndpoint as _;
use crate::chunks::id::ChunkId;
use crate::chunks::index::{self, DIRECT_CHUNKS};
use crate::chunks::list::{ChunkList, ChunkRef, length_of};
use crate::chunks::references::{Pins, References};
use crate::chunks::replicas::CONCURRENT_CHUNKS;
use crate::error::{FsError, Result};
use crate::metadata::command::Request;
use crate::metadata::record::Record;

/// How long the chunks of a client stay that is not heard of. So long a put that broke off can be resumed.
pub(crate) const DRAFT_LIFETIME: Duration = Duration::from_mins(10);

/// Time between two times that a client names the chunks of its draft.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(5);

/// How long a master that has taken the lead waits to hear of drafts.
pub(crate) const GRACE: Duration = RENEW_INTERVAL.saturating_mul(3);

/// The drafts of clients.
#[derive(Debug, Default)]
pub(crate) struct Drafts {
    /// By the ids of their requests, with when each was heard of last.
    open: BTreeMap<Uuid, (Instant, Draft)>,
    /// The last term in which this node has led, and from when on it knows of all drafts.
    known: Option<(Term, Instant)>,
}

impl Drafts {
    pub(crate) fn remove(&mut self, request: Uuid) -> Option<Draft> {
        self.open.remove(&request).map(|(_, draft)| draft)
    }

    /// Forgets those whose clients have not been heard of for too long.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.open.retain(|_, (heard, _)| now.since(*heard) <= DRAFT_LIFETIME);
    }
}

/// The chunks of a request that is still to be submitted.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    /// This node's term as the leader, and the epoch, before the first was stored; `None` where that is not known.
    since: Option<(Term, u64)>,
    pins: BTreeMap<ChunkId, Pins>,
}

/// A chunk that is on disks and pinned.
#[derive(Debug)]
pub(crate) struct StoredChunk {
    pub(crate) chunk: ChunkRef,
    pins: Pins,
}

impl Draft {
    /// Pins chunks that were stored a while ago. Those that were not pinned all the time may be gone.
    fn pin_stored(&mut self, references: &Arc<References>, ids: impl IntoIterator<Item = ChunkId>) {
        for id in ids {
            self.pins.entry(id).or_insert_with(|| {
                self.since = None;
                references.pin(vec![id])
            });
        }
    }

    pub(crate) fn keep(&mut self, StoredChunk { chunk, pins }: StoredChunk) -> ChunkRef {
        self.pins.insert(chunk.id, pins);
        chunk
    }
}

impl Sdfs {
    pub(crate) fn draft(&self) -> Draft {
        Draft { since: self.term_and_layout().ok(), pins: BTreeMap::new() }
    }

    /// Returns the term in which this node leads, and the number of the epoch.
    fn term_and_layout(&self) -> Result<(Term, u64)> {
        Ok((self.own_term()?, self.current_layout().number))
    }

    /// Tells whether this node has led for long enough that it knows of all drafts. The time counts from the first
    /// question in a term.
    pub(crate) fn knows_all_drafts(&self) -> bool {
        let Ok(term) = self.own_term() else { return false };
        let grace = if self.current_layout().nodes.len() > 1 { GRACE } else { Duration::ZERO };
        let (now, mut drafts) = (self.clock().instant(), self.drafts());
        drafts.known.take_if(|(known, _)| *known != term);
        drafts.known.get_or_insert((term, now + grace)).1 <= now
    }

    /// Pins a chunk that a client is about to store. Tells whether that is likely to be on the ring already.
    ///
    /// # Errors
    /// `NotLeading`.
    pub(crate) fn stage(&self, request: Uuid, id: ChunkId) -> Result<bool> {
        self.update_draft(request, |draft| {
            let is_known = self.references().is_needed(&id);
            draft.pins.insert(id, self.references().pin(vec![id]));
            is_known
        })
    }

    /// Keeps the chunks that a client has stored so far.
    ///
    /// # Errors
    /// `NotLeading`.
    pub(crate) fn renew(&self, request: Uuid, stored: Vec<ChunkId>) -> Result<()> {
        self.update_draft(request, |draft| draft.pin_stored(self.references(), stored))
    }

    fn update_draft<T>(&self, request: Uuid, change: impl FnOnce(&mut Draft) -> T) -> Result<T> {
        self.own_term()?;
        let (now, mut drafts) = (self.clock().instant(), self.drafts());
        let (heard, draft) = drafts.open.entry(request).or_insert_with(|| (now, self.draft()));
        *heard = now;
        Ok(change(draft))
    }

    /// Writes a file of chunks that a client has stored. Returns its etag.
    ///
    /// # Errors
    /// As [`submit_draft`](Self::submit_draft).
    pub(crate) async fn put_staged(
        &self,
        target: PutTarget,
        chunks: Vec<ChunkRef>,
    ) -> Result<Uuid> {
        let mut draft = self.drafts().remove(target.request_id.uuid).unwrap_or_default();
        self.own_term()?;
        draft.pin_stored(self.references(), chunks.iter().map(|chunk| chunk.id));
        self.put_chunks(draft, target, chunks).await
    }

    /// Writes a file of the chunks of a draft. Returns its etag.
    pub(crate) async fn put_chunks(
        &self,
        mut draft: Draft,
        target: PutTarget,
        chunks: Vec<ChunkRef>,
    ) -> Result<Uuid> {
        let (etag, size) = (target.request_id.uuid, length_of(&chunks));
        let chunks = self.list_chunks(&mut draft, chunks).await?;
        self.submit_draft(draft, target.request(Record { size, chunks, ..Record::default() }))
            .await?;
        Ok(etag)
    }

    /// Returns what a record says of these chunks, and stores index chunks where they are many.
    pub(crate) async fn list_chunks(
        &self,
        draft: &mut Draft,
        mut chunks: Vec<ChunkRef>,
    ) -> Result<ChunkList> {
        let is_indexed = chunks.len() > DIRECT_CHUNKS;
        if is_indexed {
            for index in index::encode(&std::mem::take(&mut chunks)) {
                chunks.push(draft.keep(self.store_chunk(vec![index]).await?));
            }
        }
        Ok(ChunkList { chunks: chunks.into(), is_indexed })
    }

    /// Has the request done that refers to the chunks of a draft.
    ///
    /// # Errors
    /// `Corrupt` where one of them is gone: nothing was changed, and the caller writes them again. Else those of the
    /// request.
    pub(crate) async fn submit_draft(&self, mut draft: Draft, request: Request) -> Result<()> {
        loop {
            let now = Some(self.term_and_layout()?);
            if draft.since == now {
                break;
            }
            self.catch_up().await?;
            if self.table().has_answered(request.id)? {
                break;
            }
            let ids = stream::iter(draft.pins.keys().copied().collect::<Vec<_>>());
            ids.map(Ok)
                .try_for_each_concurrent(CONCURRENT_CHUNKS, |id| self.ensure_replicated(id))
                .await?;
            draft.since = now;
        }
        self.submit(request, draft.pins.into_values().collect()).await
    }

    async fn ensure_replicated(&self, id: ChunkId) -> Result<()> {
        if self.chunks().replicas().has_write_quorum(id).await {
            return Ok(());
        }
        let gone = |error| {
            FsError::corrupt("a write that was under way", format!("{error}; write it again"))
        };
        self.put_chunk(id, self.chunks().get(id).await.map_err(gone)?).await
    }

    /// Stores a chunk, and keeps it until somebody refers to it.
    pub(crate) async fn store_chunk(&self, pieces: Vec<Bytes>) -> Result<StoredChunk> {
        let (chunk, content) = self.chunks().replicas().make_chunk(pieces).await?;
        let pins = self.references().pin(vec![chunk.id]);
        self.put_chunk(chunk.id, content).await?;
        Ok(StoredChunk { chunk, pins })
    }

    /// Stores a chunk that is pinned. Where a majority of its owners is not to be had, a master that decides alone
    /// keeps it beside its log: the record will be no safer than that.
    pub(crate) async fn put_chunk(&self, id: ChunkId, content: Bytes) -> Result<()> {
        let put = self.chunks().replicas().put(id, &content).await;
        if put.is_err() && self.lead().borrow().voters.iter().eq([&self.node()]) {
            return self.chunks().local().put(id, content).await;
        }
        put
    }
}
