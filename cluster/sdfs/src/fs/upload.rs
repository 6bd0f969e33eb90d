//! Streaming writes. Incoming bytes are split into chunks, which are stored while more arrive.
//! Committing the record makes the file visible.

use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use futures::future::BoxFuture;
use uuid::Uuid;

use super::Sdfs;
use super::staging::{Draft, StoredChunk};
use crate::config::CHUNK_BYTES;
use crate::error::{FsError, Result};
use crate::metadata::command::{Condition, Operation, Request, RequestId};
use crate::metadata::record::{INLINE_BYTES, Record};

/// The destination and precondition of a write.
#[derive(Debug, Clone)]
pub(crate) struct PutTarget {
    pub(crate) path: Arc<str>,
    /// Becomes the etag. A repeated id is a retry of the same write.
    pub(crate) request_id: RequestId,
    pub(crate) condition: Condition,
    pub(crate) attributes: Vec<(String, String)>,
}

impl PutTarget {
    /// Returns the request that writes `content` to this target.
    pub(crate) fn request(self, content: Record) -> Request {
        let Self { path, request_id: id, condition, attributes } = self;
        let record = Record { etag: id.uuid, attributes, ..content };
        Request { id, operation: Operation::Put { path, record, condition } }
    }
}

/// The pieces of a chunk, and a slot for the result of storing it.
pub(crate) type Cut<T> = (Vec<Bytes>, Arc<OnceLock<T>>);

/// Splits bytes into chunks, and keeps their order while they are stored concurrently.
#[derive(Debug)]
pub(crate) struct Chunker<T> {
    /// Bytes that do not fill a chunk yet.
    buffer: Vec<Bytes>,
    buffered_bytes: usize,
    slots: Vec<Arc<OnceLock<T>>>,
}

impl<T> Chunker<T> {
    pub(crate) fn new() -> Self {
        Self { buffer: Vec::new(), buffered_bytes: 0, slots: Vec::new() }
    }

    /// Adds bytes and returns the chunks that they complete.
    pub(crate) fn push(&mut self, mut bytes: Bytes) -> Vec<Cut<T>> {
        let mut full = Vec::new();
        while !bytes.is_empty() {
            let piece = bytes.split_to(bytes.len().min(CHUNK_BYTES - self.buffered_bytes));
            self.buffered_bytes += piece.len();
            self.buffer.push(piece);
            if self.buffered_bytes == CHUNK_BYTES {
                full.extend(self.cut());
            }
        }
        full
    }

    /// Returns the buffered bytes as a chunk.
    pub(crate) fn cut(&mut self) -> Option<Cut<T>> {
        if std::mem::take(&mut self.buffered_bytes) == 0 {
            return None;
        }
        let slot = Arc::default();
        self.slots.push(Arc::clone(&slot));
        Some((std::mem::take(&mut self.buffer), slot))
    }

    /// Returns the whole content, if it is small enough to be inline.
    pub(crate) fn small(&self) -> Option<Bytes> {
        (self.slots.is_empty() && self.buffered_bytes <= INLINE_BYTES)
            .then(|| self.buffer.concat().into())
    }

    /// Returns the result of each chunk, in order.
    ///
    /// # Errors
    /// `Invalid` if a chunk has failed or was not awaited.
    pub(crate) fn finish(&mut self) -> Result<Vec<T>> {
        let stored = self.slots.drain(..).map(|slot| Arc::into_inner(slot)?.into_inner());
        stored
            .collect::<Option<_>>()
            .ok_or_else(|| FsError::Invalid("part of the file was not stored".to_owned()))
    }
}

/// A chunk that is being stored.
pub(crate) type PendingChunk = BoxFuture<'static, Result<()>>;

/// A write in progress. If it is dropped before [`complete`](Self::complete), its chunks are
/// garbage collected.
#[derive(Debug)]
pub(crate) struct Upload {
    fs: Sdfs,
    draft: Draft,
    target: PutTarget,
    chunker: Chunker<StoredChunk>,
}

impl Upload {
    pub(crate) fn new(fs: Sdfs, target: PutTarget) -> Self {
        Self { draft: fs.draft(), fs, target, chunker: Chunker::new() }
    }

    /// Adds bytes and returns the chunks that they complete. Await all of them before completing
    /// the upload.
    pub(crate) fn push(&mut self, bytes: Bytes) -> Vec<PendingChunk> {
        self.chunker.push(bytes).into_iter().map(|cut| self.store(cut)).collect()
    }

    /// Stores the last chunk and makes the file visible. Returns its etag.
    ///
    /// # Errors
    /// `Invalid` if a chunk was not waited for; `AlreadyExists` or `Precondition` if the condition
    /// does not hold; `Full`, `Io`, `Failed`.
    pub(crate) async fn complete(mut self) -> Result<Uuid> {
        if let Some(tail) = self.chunker.small().filter(|all| self.fs.has_inline_budget(all.len()))
        {
            let (etag, size) = (self.target.request_id.uuid, tail.len() as u64);
            self.fs.check_space(size)?;
            let request = self.target.request(Record { size, tail, ..Record::default() });
            return self.fs.submit(request, Vec::new()).await.map(|()| etag);
        }
        if let Some(last) = self.chunker.cut() {
            self.store(last).await?;
        }
        let chunks = self.chunker.finish()?.into_iter().map(|it| self.draft.keep(it)).collect();
        Box::pin(self.fs.put_chunks(self.draft, self.target, chunks)).await
    }

    fn store(&self, (pieces, slot): Cut<StoredChunk>) -> PendingChunk {
        let (fs, threads) = (self.fs.clone(), self.fs.chunks().replicas().threads.clone());
        Box::pin(async move {
            let stored = threads.in_background(async move { fs.store_chunk(pieces).await }).await?;
            slot.set(stored).expect("a chunk is stored once");
            Ok(())
        })
    }
}
