//! Copies the decompressed content of text files.

use std::ops::Range;

use bytes::{Buf as _, Bytes};
use object_store::ObjectStoreExt as _;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{Compression, Compressor, Decompressor};

use super::{Opened, Upload};

/// The size of one fetch.
const BLOCK_BYTES: u64 = 1 << 20;

/// Reads the decompressed content of a file, about a megabyte at a time.
pub(crate) struct Content<'a> {
    file: &'a Opened,
    next: u64,
    fetched: Bytes,
    /// `None` after the end.
    decompressor: Option<Decompressor>,
}

impl<'a> Content<'a> {
    pub(crate) fn new(file: &'a Opened) -> Result<Self> {
        let compression = Compression::of_file_name(file.meta.location.as_ref());
        let decompressor = Some(Decompressor::new(compression)?);
        Ok(Self { file, next: 0, fetched: Bytes::new(), decompressor })
    }

    /// Returns the next block, which may be empty, or `None` at the end.
    pub(crate) async fn next(&mut self) -> Result<Option<Vec<u8>>> {
        let Opened { root, meta } = self.file;
        tokio::task::coop::consume_budget().await;
        if self.fetched.is_empty() && self.next < meta.size {
            let end = meta.size.min(self.next + BLOCK_BYTES);
            let fetched = root.store.get_range(&meta.location, self.next..end).await;
            let failed = |error| Error::storage(format!("read '{}'", self.file.name()), error);
            (self.fetched, self.next) = (fetched.map_err(failed)?, end);
        }
        let Some(decompressor) = &mut self.decompressor else { return Ok(None) };
        let content = if self.fetched.is_empty() {
            let rest = decompressor.finish();
            self.decompressor = None;
            rest
        } else {
            let mut rest = &self.fetched[..];
            let content = decompressor.push(&mut rest);
            let taken = self.fetched.len() - rest.len();
            self.fetched.advance(taken);
            content
        };
        let failed = |error| Error::io(format!("decompress '{}'", self.file.name()), error);
        content.map(Some).map_err(failed)
    }
}

/// Writes a text file with the compression of its inputs.
pub(super) struct TextCopy(Compressor);

impl TextCopy {
    /// Begins the file with the `header` bytes of the first input.
    pub(super) async fn new(first: &Opened, header: u64, upload: &mut Upload) -> Result<Self> {
        let compression = Compression::of_file_name(first.meta.location.as_ref());
        let mut copy = Self(Compressor::new(compression)?);
        if header > 0 {
            let header = 0..header;
            copy.copy(first, &[header], upload).await?;
        }
        Ok(copy)
    }

    /// Copies ranges of whole lines, and returns the bytes and the lines of each.
    pub(super) async fn copy(
        &mut self,
        file: &Opened,
        ranges: &[Range<u64>],
        upload: &mut Upload,
    ) -> Result<Vec<(u64, u64)>> {
        let mut copied = vec![(0, 0); ranges.len()];
        let (mut content, mut start, mut last) = (Content::new(file)?, 0, b'\n');
        while ranges.last().is_some_and(|range| start < range.end)
            && let Some(block) = content.next().await?
        {
            let end = start + block.len() as u64;
            for (range, (bytes, lines)) in ranges.iter().zip(&mut copied) {
                let offset = |at: u64| (at.clamp(start, end) - start) as usize;
                let part = &block[offset(range.start)..offset(range.end)];
                let Some(byte) = part.last() else { continue };
                last = *byte;
                *bytes += part.len() as u64;
                *lines += memchr::memchr_iter(b'\n', part).count() as u64;
                self.0.push(part)?;
            }
            upload.put(self.0.take()).await?;
            start = end;
        }
        // A sink ends every line, and the next file must not continue one.
        if last == b'\n' { Ok(copied) } else { Err(file.changed()) }
    }

    pub(super) fn finish(self) -> Result<Vec<u8>> {
        self.0.finish()
    }
}
