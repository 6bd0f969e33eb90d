//! Reads a text file or a pipe as a sequence of decompressed blocks.

use std::ops::Range;

use bytes::{Buf, Bytes};
use object_store::ObjectMeta;
use rainstorm_core::storage::InputBlocks;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, Decompressor, RECORD_BYTES_MAX, RecordEnds};
use rainstorm_table::options::Options;
use rainstorm_table::table_root::TableRoot;
use tokio_util::task::AbortOnDropHandle;

/// The size of one fetch: large enough to amortize its cost, and small enough for a task that reads
/// hundreds of files concurrently.
const BLOCK_BYTES: u64 = 1 << 20;
/// The size of the first fetch: few rows may be needed, and many files are small.
const FIRST_BLOCK_BYTES: u64 = 128 << 10;
/// The compressed bytes passed to the decompressor at once. It may consume fewer.
const STEP_BYTES: usize = 64 << 10;

/// Fetches and decompresses a range of a text file, or a pipe.
pub(crate) struct Blocks {
    origin: Origin,
    fetched: Bytes,
    /// The size of the last fetched block.
    fetched_bytes: usize,
    decompressor: Option<Decompressor>,
    /// The number of content bytes still to skip, and the number to return after that.
    skip: u64,
    left: u64,
    ended: bool,
}

/// The source of the blocks.
enum Origin {
    /// A file, and the prefetch of its next block, if any.
    File(Box<FileBlocks>, Option<Ahead>),
    /// A pipe. If it has lines, only complete records are returned, so that rows already read
    /// never wait for the rest of a partial record.
    Input(InputBlocks, Option<WholeRecords>),
    /// The unread part of a file in memory.
    Memory(Bytes),
}

/// Buffers a partial record until its end arrives.
struct WholeRecords {
    ends: RecordEnds,
    begun: Vec<u8>,
}

impl WholeRecords {
    /// Adds a block and returns the complete records, if any. At the end of input there is no
    /// block, and the last record counts as complete.
    fn push(&mut self, block: Option<&Bytes>) -> Option<Bytes> {
        let begun = self.begun.len();
        self.begun.extend_from_slice(block.map_or_default(|block| &block[..]));
        let end = match block.map(|block| self.ends.push(block)) {
            Some(Some(end)) => begun + end,
            Some(None) if self.begun.len() <= RECORD_BYTES_MAX => return None,
            // The decoder applies the limit on the length of a record.
            Some(None) | None => self.begun.len(),
        };
        let rest = self.begun.split_off(end);
        let whole = std::mem::replace(&mut self.begun, rest);
        (!whole.is_empty()).then(|| whole.into())
    }
}

/// A prefetch that runs while the previous block is decoded. It also returns the advanced file.
type Ahead = AbortOnDropHandle<Result<(Option<Bytes>, FileBlocks)>>;

/// Fetches a file.
#[derive(Clone)]
struct FileBlocks {
    root: TableRoot,
    meta: ObjectMeta,
    /// The file's identity, which survives renaming.
    identity: String,
    /// The etag that the file must keep, if nothing else distinguishes it from a replacement.
    etag: Option<String>,
    /// The next byte to fetch, and the exclusive end of the range.
    next: u64,
    end: u64,
    block_bytes: u64,
}

impl Blocks {
    /// Reads a range of a file's content.
    pub(crate) fn of_file(
        root: &TableRoot,
        meta: ObjectMeta,
        options: &Options,
        content: Range<u64>,
    ) -> Result<Self> {
        let compression = options.compression_of(meta.location.as_ref());
        let (skip, left) = (content.start, content.end.saturating_sub(content.start));
        let plain = compression == Compression::None;
        let file = FileBlocks {
            identity: root.identity_of(&meta),
            root: root.clone(),
            etag: meta.e_tag.clone().filter(|_| root.is_remote() && !options.follow),
            end: if plain { meta.size.min(content.end) } else { meta.size },
            meta,
            next: if plain { skip } else { 0 },
            block_bytes: FIRST_BLOCK_BYTES,
        };
        let mut blocks = Self::new(Origin::File(Box::new(file), None), compression)?;
        (blocks.skip, blocks.left) = (if plain { 0 } else { skip }, left);
        Ok(blocks)
    }

    /// Reads the standard input or a pipe.
    pub(crate) fn of_input(
        input: InputBlocks,
        compression: Compression,
        ends: Option<RecordEnds>,
    ) -> Result<Self> {
        let records = ends.map(|ends| WholeRecords { ends, begun: Vec::new() });
        Self::new(Origin::Input(input, records), compression)
    }

    /// Reads an uncompressed file in memory.
    pub(crate) fn of_memory(content: Bytes) -> Result<Self> {
        Self::new(Origin::Memory(content), Compression::None)
    }

    fn new(origin: Origin, compression: Compression) -> Result<Self> {
        let plain = compression == Compression::None;
        Ok(Self {
            origin,
            fetched: Bytes::new(),
            fetched_bytes: 0,
            decompressor: if plain { None } else { Some(Decompressor::new(compression)?) },
            skip: 0,
            left: u64::MAX,
            ended: false,
        })
    }

    /// Returns the next block, or `None` at the end. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            let block = self.next_block().await?;
            let Origin::Input(_, Some(records)) = &mut self.origin else { return Ok(block) };
            let whole = records.push(block.as_ref());
            if whole.is_some() || block.is_none() {
                return Ok(whole);
            }
        }
    }

    async fn next_block(&mut self) -> Result<Option<Bytes>> {
        while self.left > 0 {
            // One fetched block may decompress for seconds.
            tokio::task::coop::consume_budget().await;
            if self.fetched.is_empty() {
                self.fetch().await?;
            }
            let content = self
                .decompress()
                .map_err(|error| Error::io(format!("decompress '{}'", self.name()), error))?;
            match content {
                None => return Ok(None),
                Some(content) => {
                    let content = self.wanted(content);
                    if !content.is_empty() {
                        return Ok(Some(content));
                    }
                }
            }
        }
        Ok(None)
    }

    /// Fetches a range of the same file again. Returns `None` unless it is an uncompressed file.
    pub(crate) fn again(&self, range: Range<u64>) -> Option<Self> {
        let (Origin::File(file, _), None) = (&self.origin, &self.decompressor) else { return None };
        let file = FileBlocks { next: range.start, end: range.end, ..FileBlocks::clone(file) };
        Self::new(Origin::File(Box::new(file), None), Compression::None).ok()
    }

    /// Returns whether the input is a pipe, whose next block can take arbitrarily long.
    pub(crate) fn is_live(&self) -> bool {
        matches!(self.origin, Origin::Input(..))
    }

    /// Returns how much of the file is still to be fetched, in bytes.
    pub(crate) fn unfetched_bytes(&self) -> u64 {
        match &self.origin {
            Origin::File(file, _) => file.meta.size.saturating_sub(file.next).min(self.left),
            Origin::Input(..) | Origin::Memory(_) => 0,
        }
    }

    /// Returns the fetched bytes that are still in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        let is_ahead = matches!(self.origin, Origin::File(_, Some(_)));
        self.fetched_bytes + if is_ahead { BLOCK_BYTES as usize } else { 0 }
    }

    async fn fetch(&mut self) -> Result<()> {
        let block = match &mut self.origin {
            Origin::File(file, ahead) => file.next(ahead).await?,
            Origin::Input(input, _) => input.next().await?,
            Origin::Memory(rest) => Some(rest.split_to(rest.len().min(BLOCK_BYTES as usize))),
        };
        if let Some(block) = block {
            self.fetched_bytes = block.len();
            self.fetched = block;
        }
        Ok(())
    }

    fn name(&self) -> String {
        match &self.origin {
            Origin::File(file, _) => file.name(),
            Origin::Input(blocks, _) => blocks.input.to_string(),
            Origin::Memory(_) => "the file in memory".to_owned(),
        }
    }

    /// Returns decompressed content from the fetched bytes; `None` at the end.
    fn decompress(&mut self) -> std::io::Result<Option<Bytes>> {
        let Some(decompressor) = &mut self.decompressor else {
            let block = std::mem::take(&mut self.fetched);
            return Ok((!block.is_empty()).then_some(block));
        };
        if !self.fetched.is_empty() {
            let bytes = self.fetched.len().min(STEP_BYTES);
            let mut step = &self.fetched[..bytes];
            let content = decompressor.push(&mut step)?;
            let taken = bytes - step.len();
            self.fetched.advance(taken);
            return Ok(Some(content.into()));
        }
        if std::mem::replace(&mut self.ended, true) {
            return Ok(None);
        }
        decompressor.finish().map(|content| Some(content.into()))
    }

    /// Returns the part of the next content that lies within the requested range.
    fn wanted(&mut self, mut content: Bytes) -> Bytes {
        let passed = self.skip.min(content.len() as u64);
        self.skip -= passed;
        let mut content = content.split_off(passed as usize);
        content.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
        self.left -= content.len() as u64;
        content
    }
}

impl FileBlocks {
    /// Returns the next block. For a remote file, prefetching starts with the second call.
    async fn next(&mut self, ahead: &mut Option<Ahead>) -> Result<Option<Bytes>> {
        let is_first = self.block_bytes == FIRST_BLOCK_BYTES;
        let block;
        if let Some(fetch) = ahead {
            let fetched = fetch.await.map_err(|error| Error::io("read ahead", error.into()));
            *ahead = None;
            (block, *self) = fetched??;
        } else {
            block = self.fetch().await?;
        }
        if self.root.is_remote() && !is_first && self.next < self.end {
            let mut file = self.clone();
            let fetch = rainstorm_base::spawn(async move { Ok((file.fetch().await?, file)) });
            *ahead = Some(AbortOnDropHandle::new(fetch));
        }
        Ok(block)
    }

    async fn fetch(&mut self) -> Result<Option<Bytes>> {
        let end = self.end.min(self.next.saturating_add(self.block_bytes));
        if self.next >= end {
            return Ok(None);
        }
        let block = self.root.read(&mut self.meta, &self.identity, self.next..end).await?;
        let is_the_same = self.etag.is_none() || self.etag == self.meta.e_tag;
        let block = block.filter(|_| is_the_same).ok_or_else(|| self.gone())?;
        self.next = end;
        self.block_bytes = BLOCK_BYTES;
        Ok(Some(block))
    }

    /// Returns the file's name for messages.
    fn name(&self) -> String {
        self.root.display(&self.meta.location)
    }

    fn gone(&self) -> Error {
        Error::Invalid(format!("file '{}' was replaced or removed while it was read", self.name()))
    }
}
