//! A part file that is being written.

use std::collections::VecDeque;
use std::sync::Arc;

use arrow::array::ArrayRef;
use bytes::Bytes;
use object_store::ObjectStore;
use object_store::buffered::BufWriter;
use object_store::path::Path;
use rainstorm_core::batch::Batch;
use rainstorm_core::memory::buffer_bytes;
use rainstorm_core::time::Instant;
use rainstorm_core::{Error, Result};
use rainstorm_formats::WidenedCopy;
use rainstorm_macros::boxed;
use tokio::io::AsyncWriteExt;

use super::encoder::PartEncoder;
use super::spool::{Extent, Spool};
use super::writer::Staged;
use crate::commit::record::TableFile;

/// Files up to this size are uploaded whole, and larger ones in parts of this size.
const UPLOAD_BYTES: usize = 8 << 20;
/// The most bytes of a file that are being uploaded at once.
const UPLOADING_BYTES: usize = 64 << 20;

/// A part file that is being written.
pub struct Part {
    pub(crate) begun_at: Instant,
    /// The file's name until it is committed, relative to the table.
    staged: String,
    /// Its name in the table.
    name: String,
    rows: u64,
    /// Spooled rows that have not been encoded yet, and their size in the spool.
    deferred: Vec<Extent>,
    deferred_bytes: u64,
    encoder: PartEncoder,
    content: Content,
}

impl Part {
    pub fn new(
        begun_at: Instant,
        staged: String,
        name: String,
        encoder: PartEncoder,
        content: Content,
    ) -> Self {
        Self {
            begun_at,
            staged,
            name,
            rows: 0,
            deferred: Vec::new(),
            deferred_bytes: 0,
            encoder,
            content,
        }
    }

    /// Returns the number of bytes that have been encoded.
    pub fn bytes(&self) -> u64 {
        self.content.bytes
    }

    /// Returns the bytes of the file that are in memory: content awaiting upload, plus the
    /// encoder's buffers.
    pub fn held_bytes(&self) -> u64 {
        self.content.waiting_bytes as u64 + self.encoder.held_bytes()
    }

    /// Returns whether the file has about `bytes` or more. The encoder is flushed to find out if
    /// what it holds could make the difference.
    pub(crate) fn is_about(&mut self, bytes: u64) -> Result<bool> {
        if self.bytes() + self.encoder.held_bytes() >= bytes {
            self.content.push(self.encoder.flush()?);
        }
        Ok(self.bytes() >= bytes - bytes / 8)
    }

    /// Queues spooled rows for encoding, and returns the total size of the queue.
    pub(crate) fn defer(&mut self, rows: Extent) -> u64 {
        self.deferred.push(rows);
        self.deferred_bytes += rows.bytes as u64;
        self.deferred_bytes
    }

    /// Encodes the deferred rows, followed by the given ones.
    #[boxed]
    pub async fn write(&mut self, more: Option<Batch>, spool: &Spool) -> Result<()> {
        self.deferred_bytes = 0;
        let deferred = spool.get_rows(std::mem::take(&mut self.deferred)).await?;
        for rows in deferred.into_iter().map(Batch::insert).chain(more) {
            self.rows += rows.num_rows() as u64;
            self.content.push(self.encoder.encode(&rows).await?);
        }
        self.content.send_whole_parts(spool).await
    }

    /// Fills the new file with a copy, and makes it durable. `added` returns the added columns of a number of rows.
    pub(crate) async fn close_as_copy(
        self,
        mut copy: WidenedCopy,
        mut added: impl FnMut(usize) -> Result<Vec<ArrayRef>>,
    ) -> Result<Staged> {
        let Self { staged, name, mut rows, mut content, .. } = self;
        let spool = Spool::default();
        while let Some(count) = copy.next_rows() {
            rows += count as u64;
            content.push(copy.copy_group(&added(count)?).await?);
            content.send_whole_parts(&spool).await?;
        }
        content.push(copy.finish()?);
        let bytes = content.close(&spool).await?;
        Ok(Staged { name: staged, file: TableFile { name, rows: Some(rows), bytes } })
    }

    /// Returns the bytes that stay in memory until the file is closed.
    pub fn footer_bytes(&self) -> usize {
        self.encoder.footer_bytes() + size_of_val(&*self.deferred)
    }

    /// Moves buffered content to the spool to free memory.
    #[boxed]
    pub async fn spill(&mut self, spool: &mut Spool) -> Result<()> {
        self.content.push(self.encoder.flush()?);
        self.content.spill(spool).await
    }

    /// Finishes the file and makes it durable.
    #[boxed]
    pub async fn close(mut self, spool: &Spool) -> Result<Staged> {
        self.write(None, spool).await?;
        let Self { staged, name, rows, encoder, mut content, .. } = self;
        content.push(encoder.finish()?);
        let bytes = content.close(spool).await?;
        Ok(Staged { name: staged, file: TableFile { name, rows: Some(rows), bytes } })
    }
}

/// The encoded bytes of a file, buffered for upload.
pub struct Content {
    /// Receives only complete upload parts until the end, so that it buffers none.
    upload: BufWriter,
    /// The file's name in messages.
    display: String,
    bytes: u64,
    /// Content that has not been uploaded: first the spooled part, then the part in memory.
    spooled: Vec<Extent>,
    spooled_bytes: usize,
    waiting: VecDeque<Bytes>,
    waiting_bytes: usize,
}

impl Content {
    pub fn new(store: Arc<dyn ObjectStore>, path: Path, display: String) -> Self {
        let uploads = buffer_bytes(UPLOADING_BYTES) / UPLOAD_BYTES;
        Self {
            upload: BufWriter::with_capacity(store, path, UPLOAD_BYTES)
                .with_max_concurrency(uploads),
            display,
            bytes: 0,
            spooled: Vec::new(),
            spooled_bytes: 0,
            waiting: VecDeque::new(),
            waiting_bytes: 0,
        }
    }

    fn push(&mut self, bytes: Vec<u8>) {
        if !bytes.is_empty() {
            self.bytes += bytes.len() as u64;
            self.waiting_bytes += bytes.len();
            self.waiting.push_back(bytes.into());
        }
    }

    async fn spill(&mut self, spool: &mut Spool) -> Result<()> {
        if self.waiting_bytes > 0 {
            self.spooled.push(spool.put(self.waiting.drain(..).collect()).await?);
            self.spooled_bytes += std::mem::take(&mut self.waiting_bytes);
        }
        Ok(())
    }

    async fn send_whole_parts(&mut self, spool: &Spool) -> Result<()> {
        let parts = (self.spooled_bytes + self.waiting_bytes) / UPLOAD_BYTES;
        if parts > 0 { self.send(parts * UPLOAD_BYTES, spool).await } else { Ok(()) }
    }

    async fn close(mut self, spool: &Spool) -> Result<u64> {
        self.send(self.spooled_bytes + self.waiting_bytes, spool).await?;
        let closed = self.upload.shutdown().await;
        closed.map_err(|error| Error::io(format!("write '{}'", self.display), error))?;
        Ok(self.bytes)
    }

    /// Uploads the first `bytes` of the pending content.
    async fn send(&mut self, mut bytes: usize, spool: &Spool) -> Result<()> {
        for content in spool.get(std::mem::take(&mut self.spooled)).await?.into_iter().rev() {
            self.waiting.push_front(content);
        }
        self.waiting_bytes += std::mem::take(&mut self.spooled_bytes);
        self.waiting_bytes -= bytes;
        while bytes > 0
            && let Some(mut next) = self.waiting.pop_front()
        {
            if next.len() > bytes {
                self.waiting.push_front(next.split_off(bytes));
            }
            bytes -= next.len();
            let put = self.upload.put(next).await;
            put.map_err(|error| Error::storage(format!("write '{}'", self.display), error))?;
        }
        Ok(())
    }
}
