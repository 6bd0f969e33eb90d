//! Staging of chunks that no record references yet. The staged chunks of one write are its *draft*.
//!
//! The leader pins a chunk before it is stored, so that no node collects it. Pins exist only in the
//! leader's memory, and repair ignores chunks that are only pinned. So if the term or the ring
//! layout changes before the record is written, all chunks are verified again. A new leader allows
//! no garbage collection until writers have had time to renew their pins.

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

/// How long the draft of a silent client is kept, and so how long an interrupted put can resume.
pub(crate) const DRAFT_LIFETIME: Duration = Duration::from_mins(10);

/// The interval at which a client renews its draft.
pub(crate) const RENEW_INTERVAL: Duration = Duration::from_secs(5);

/// How long a new leader waits for clients to renew their drafts.
pub(crate) const GRACE: Duration = RENEW_INTERVAL.saturating_mul(3);

/// The drafts of clients.
#[derive(Debug, Default)]
pub(crate) struct Drafts {
    /// The drafts by request id, each with the time of its last renewal.
    open: BTreeMap<Uuid, (Instant, Draft)>,
    /// The last term in which this node was the leader, and when its grace period ends.
    known: Option<(Term, Instant)>,
}

impl Drafts {
    pub(crate) fn remove(&mut self, request: Uuid) -> Option<Draft> {
        self.open.remove(&request).map(|(_, draft)| draft)
    }

    /// Drops the drafts that have not been renewed in time.
    pub(crate) fn expire(&mut self, now: Instant) {
        self.open.retain(|_, (heard, _)| now.since(*heard) <= DRAFT_LIFETIME);
    }

    /// Returns whether a client has recently [pinned all chunks](Sdfs::pin_all).
    pub(crate) fn pins_all(&self, now: Instant) -> bool {
        self.open.values().any(|(heard, draft)| draft.pins_all && now.since(*heard) <= GRACE)
    }
}

/// The pinned chunks of a request that has not been submitted yet.
#[derive(Debug, Default)]
pub(crate) struct Draft {
    /// The leader's term and the layout number before the first chunk was stored, if known.
    since: Option<(Term, u64)>,
    pins: BTreeMap<ChunkId, Pins>,
    pins_all: bool,
}

/// A chunk that is stored and pinned.
#[derive(Debug)]
pub(crate) struct StoredChunk {
    pub(crate) chunk: ChunkRef,
    pins: Pins,
}

impl Draft {
    /// Pins chunks that were stored earlier. A chunk that was not pinned throughout may be gone, so
    /// it invalidates `since`.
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
        Draft { since: self.term_and_layout().ok(), ..Draft::default() }
    }

    /// Returns the term in which this node is the leader, and the layout number.
    fn term_and_layout(&self) -> Result<(Term, u64)> {
        Ok((self.own_term()?, self.current_layout().number))
    }

    /// Returns whether this leader's grace period is over, so that it knows all drafts. The period
    /// starts with the first call in a term.
    pub(crate) fn knows_all_drafts(&self) -> bool {
        let Ok(term) = self.own_term() else { return false };
        let grace = if self.current_layout().nodes.len() > 1 { GRACE } else { Duration::ZERO };
        let (now, mut drafts) = (self.clock().instant(), self.drafts());
        drafts.known.take_if(|(known, _)| *known != term);
        drafts.known.get_or_insert((term, now + grace)).1 <= now
    }

    /// Pins a chunk that a client is about to store. Returns whether it is probably stored already.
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

    /// Renews the pins of the chunks that a client has stored so far.
    ///
    /// # Errors
    /// `NotLeading`.
    pub(crate) fn renew(&self, request: Uuid, stored: Vec<ChunkId>) -> Result<()> {
        self.update_draft(request, |draft| draft.pin_stored(self.references(), stored))
    }

    /// Suspends garbage collection until the draft is removed, or is not renewed for [`GRACE`].
    ///
    /// # Errors
    /// `NotLeading`.
    pub(crate) fn pin_all(&self, request: Uuid) -> Result<()> {
        self.update_draft(request, |draft| draft.pins_all = true)
    }

    fn update_draft<T>(&self, request: Uuid, change: impl FnOnce(&mut Draft) -> T) -> Result<T> {
        self.own_term()?;
        let (now, mut drafts) = (self.clock().instant(), self.drafts());
        let (heard, draft) = drafts.open.entry(request).or_insert_with(|| (now, self.draft()));
        *heard = now;
        Ok(change(draft))
    }

    /// Writes a file from chunks that a client has stored, and returns its etag.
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

    /// Writes a file from the chunks of a draft, and returns its etag.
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

    /// Returns the chunk list for a record, storing index chunks if the list is long.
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

    /// Submits the request that references the chunks of a draft.
    ///
    /// # Errors
    /// `Corrupt` if a chunk is gone: nothing has changed, and the caller must write it again.
    /// Otherwise the errors of the request.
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
        let gone =
            |error| FsError::corrupt("the write in progress", format!("{error}; write it again"));
        self.put_chunk(id, self.chunks().get(id).await.map_err(gone)?).await
    }

    /// Stores and pins a chunk.
    pub(crate) async fn store_chunk(&self, pieces: Vec<Bytes>) -> Result<StoredChunk> {
        let (chunk, content) = self.chunks().replicas().make_chunk(pieces).await?;
        let pins = self.references().pin(vec![chunk.id]);
        self.put_chunk(chunk.id, content).await?;
        Ok(StoredChunk { chunk, pins })
    }

    /// Stores a pinned chunk. If no majority of its owners is available, a sole voter stores it on
    /// its own disk, since the record will be no more durable than that.
    pub(crate) async fn put_chunk(&self, id: ChunkId, content: Bytes) -> Result<()> {
        let put = self.chunks().replicas().put(id, &content).await;
        if put.is_err() && self.lead().borrow().voters.iter().eq([&self.node()]) {
            return self.chunks().local().put(id, content).await;
        }
        put
    }
}
