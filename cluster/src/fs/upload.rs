//! A write in progress: bytes come in pieces and are cut into chunks, which are stored while more
//! comes; the record at the end makes them a file.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use uuid::Uuid;

use super::chunks::chunk::CHUNK_BYTES;
use super::chunks::index::{self, DIRECT_CHUNKS};
use super::chunks::references::Pins;
use super::error::{FsError, Result};
use super::records::command::{Condition, Operation, Request, RequestId};
use super::records::record::{ChunkList, ChunkRef, INLINE_BYTES, Record, length_of};
use super::sdfs::Sdfs;
use crate::raft::Term;

/// What is to be written.
#[derive(Debug, Clone)]
pub(crate) struct PutTarget {
    pub(crate) path: Arc<str>,
    /// Becomes the etag; the same one twice is the same write.
    pub(crate) request_id: RequestId,
    pub(crate) condition: Condition,
    pub(crate) attributes: Vec<(String, String)>,
}

/// A chunk that is on disk and pinned.
#[derive(Debug)]
pub(crate) struct StoredChunk {
    pub(crate) chunk: ChunkRef,
    pub(crate) pins: Pins,
}

/// Chunks that are stored for a request which is still to be submitted.
#[derive(Debug)]
pub(super) struct Staged {
    fs: Sdfs,
    /// In which this node led before the first was stored.
    term: Option<Term>,
    pins: Vec<Pins>,
}

impl Staged {
    pub(super) fn new(fs: Sdfs) -> Self {
        let term = fs.lead().borrow().own_term;
        Self { fs, term, pins: Vec::new() }
    }

    fn keep(&mut self, stored: StoredChunk) -> ChunkRef {
        self.pins.push(stored.pins);
        stored.chunk
    }

    pub(super) async fn store(&mut self, bytes: Bytes) -> Result<ChunkRef> {
        let stored = self.fs.store_chunk(vec![bytes]).await?;
        Ok(self.keep(stored))
    }

    /// Returns what a record says of these chunks, and stores index chunks where they are many.
    pub(super) async fn list(&mut self, mut chunks: Vec<ChunkRef>) -> Result<ChunkList> {
        let is_indexed = chunks.len() > DIRECT_CHUNKS;
        if is_indexed {
            for index in index::encode(&std::mem::take(&mut chunks)) {
                chunks.push(self.store(index).await?);
            }
        }
        Ok(ChunkList { chunks: chunks.into(), is_indexed })
    }

    /// Has the request done that refers to the chunks.
    ///
    /// # Errors
    /// `NotLeading` where another master has led meanwhile: it knew nothing of the pins, and may have had the chunks
    /// collected. Else those of the request.
    pub(super) async fn submit(&mut self, request: Request) -> Result<()> {
        if !self.pins.is_empty() && self.fs.lead().borrow().own_term != self.term {
            return Err(FsError::NotLeading);
        }
        self.fs.submit(request, std::mem::take(&mut self.pins)).await
    }
}

/// A chunk on its way to disk.
pub(crate) type PendingChunk = BoxFuture<'static, Result<()>>;

/// A write in progress. Dropped without [`complete`](Self::complete) it leaves nothing but chunks
/// that are swept.
#[derive(Debug)]
pub(crate) struct Upload {
    staged: Staged,
    target: PutTarget,
    /// Bytes that do not fill a chunk yet.
    buffer: Vec<Bytes>,
    buffered_bytes: usize,
    /// One per chunk that was cut, filled when it is stored.
    slots: Vec<Arc<OnceLock<StoredChunk>>>,
}

impl Upload {
    pub(crate) fn new(fs: Sdfs, target: PutTarget) -> Self {
        Self {
            staged: Staged::new(fs),
            target,
            buffer: Vec::new(),
            buffered_bytes: 0,
            slots: Vec::new(),
        }
    }

    /// Takes the next bytes and returns the chunks that they fill. All must have been waited for
    /// before the upload is completed.
    pub(crate) fn push(&mut self, mut bytes: Bytes) -> Vec<PendingChunk> {
        let mut pending = Vec::new();
        while self.buffered_bytes + bytes.len() >= CHUNK_BYTES {
            let rest = bytes.split_off(CHUNK_BYTES - self.buffered_bytes);
            self.buffer.push(bytes);
            pending.push(self.cut_chunk());
            bytes = rest;
        }
        if !bytes.is_empty() {
            self.buffered_bytes += bytes.len();
            self.buffer.push(bytes);
        }
        pending
    }

    /// Stores the last chunk and makes the file visible. Returns its etag.
    ///
    /// # Errors
    /// `Invalid` where a chunk was not waited for; `AlreadyExists` or `Precondition` where the
    /// condition does not hold; `Full`, `Io`, `Failed`.
    pub(crate) async fn complete(&mut self) -> Result<Uuid> {
        let PutTarget { path, request_id: id, condition, attributes } = self.target.clone();
        let mut record = Record { etag: id.uuid, attributes, ..Record::default() };
        let is_small = self.slots.is_empty() && self.buffered_bytes <= INLINE_BYTES;
        if is_small && self.staged.fs.has_inline_budget(self.buffered_bytes) {
            record.tail = std::mem::take(&mut self.buffer).concat().into();
            record.size = record.tail.len() as u64;
            self.staged.fs.check_space(record.size).await?;
        } else {
            if self.buffered_bytes > 0 {
                self.cut_chunk().await?;
            }
            let chunks = self.take_chunks()?;
            record.size = length_of(&chunks);
            record.chunks = self.staged.list(chunks).await?;
        }
        let operation = Operation::Put { path, record, condition };
        self.staged.submit(Request { id, operation }).await?;
        Ok(id.uuid)
    }

    fn cut_chunk(&mut self) -> PendingChunk {
        let pieces = std::mem::take(&mut self.buffer);
        self.buffered_bytes = 0;
        let slot = Arc::new(OnceLock::new());
        self.slots.push(Arc::clone(&slot));
        let fs = self.staged.fs.clone();
        Box::pin(async move {
            let stored = fs.store_chunk(pieces).await?;
            slot.set(stored).expect("a chunk is stored once");
            Ok(())
        })
    }

    fn take_chunks(&mut self) -> Result<Vec<ChunkRef>> {
        let mut chunks = Vec::with_capacity(self.slots.len());
        for slot in std::mem::take(&mut self.slots) {
            let stored = Arc::into_inner(slot).and_then(OnceLock::into_inner);
            let stored = stored.ok_or_else(|| {
                FsError::Invalid(format!("part of {} was not stored", self.target.path))
            })?;
            chunks.push(self.staged.keep(stored));
        }
        Ok(chunks)
    }
}
