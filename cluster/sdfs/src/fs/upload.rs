//! A write in progress: bytes come in pieces and are cut into chunks, which are stored while more
//! comes; the record at the end makes them a file.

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

/// What is to be written.
#[derive(Debug, Clone)]
pub(crate) struct PutTarget {
    pub(crate) path: Arc<str>,
    /// Becomes the etag; the same one twice is the same write.
    pub(crate) request_id: RequestId,
    pub(crate) condition: Condition,
    pub(crate) attributes: Vec<(String, String)>,
}

impl PutTarget {
    /// Returns the request that writes it with the content of a record.
    pub(crate) fn request(self, content: Record) -> Request {
        let Self { path, request_id: id, condition, attributes } = self;
        let record = Record { etag: id.uuid, attributes, ..content };
        Request { id, operation: Operation::Put { path, record, condition } }
    }
}

/// The pieces of a chunk, and the place for what comes of storing it.
pub(crate) type Cut<T> = (Vec<Bytes>, Arc<OnceLock<T>>);

/// Cuts bytes into chunks, and keeps their order while they are stored in any.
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

    /// Takes the next bytes and returns the chunks that they fill.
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

    /// Makes a chunk of what has come since the last one.
    pub(crate) fn cut(&mut self) -> Option<Cut<T>> {
        if std::mem::take(&mut self.buffered_bytes) == 0 {
            return None;
        }
        let slot = Arc::default();
        self.slots.push(Arc::clone(&slot));
        Some((std::mem::take(&mut self.buffer), slot))
    }

    /// Returns all that has come, if a record can hold it.
    pub(crate) fn small(&self) -> Option<Bytes> {
        (self.slots.is_empty() && self.buffered_bytes <= INLINE_BYTES)
            .then(|| self.buffer.concat().into())
    }

    /// Returns what has come of each chunk.
    ///
    /// # Errors
    /// `Invalid` where one has failed or was not waited for.
    pub(crate) fn finish(&mut self) -> Result<Vec<T>> {
        let stored = self.slots.drain(..).map(|slot| Arc::into_inner(slot)?.into_inner());
        stored
            .collect::<Option<_>>()
            .ok_or_else(|| FsError::Invalid("part of the file was not stored".to_owned()))
    }
}

/// A chunk on its way to disk.
pub(crate) type PendingChunk = BoxFuture<'static, Result<()>>;

/// A write in progress. Dropped without [`complete`](Self::complete) it leaves nothing but chunks
/// that are swept.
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

    /// Takes the next bytes and returns the chunks that they fill. All must have been waited for
    /// before the upload is completed.
    pub(crate) fn push(&mut self, bytes: Bytes) -> Vec<PendingChunk> {
        self.chunker.push(bytes).into_iter().map(|cut| self.store(cut)).collect()
    }

    /// Stores the last chunk and makes the file visible. Returns its etag.
    ///
    /// # Errors
    /// `Invalid` where a chunk was not waited for; `AlreadyExists` or `Precondition` where the
    /// condition does not hold; `Full`, `Io`, `Failed`.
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
