//! Turns the blocks of a text file into the content that its decoder reads.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Buf, Bytes};
use rainstorm_core::{Error, Result};
use rainstorm_formats::{RECORD_BYTES_MAX, SeparatorRows, Transform};

use super::blocks::Blocks;

/// The blocks of a text file after its transforms. Its beginning can be examined first.
pub(crate) struct TextBlocks {
    stored: Blocks,
    /// The file's name for messages.
    name: String,
    transforms: Vec<Box<dyn Transform>>,
    /// The content that was examined and not yet returned.
    head: Bytes,
    ended: bool,
    /// The number of content bytes still to skip, and the number to return after that.
    skip: u64,
    left: u64,
    separator_rows: Option<SeparatorRows>,
    /// The blocks that `separator_rows` has released. It bounds their size.
    released: VecDeque<Bytes>,
    dropped_rows: u64,
}

impl TextBlocks {
    pub(super) fn new(stored: Blocks, name: String) -> Self {
        Self {
            stored,
            name,
            transforms: Vec::new(),
            head: Bytes::new(),
            ended: false,
            skip: 0,
            left: u64::MAX,
            separator_rows: None,
            released: VecDeque::new(),
            dropped_rows: 0,
        }
    }

    /// Reads ahead until `find` returns a value. Its second argument is true at the end of the
    /// input, or once the content exceeds the record size limit, and then it must return one.
    pub(super) async fn look<T>(&mut self, find: impl Fn(&[u8], bool) -> Option<T>) -> Result<T> {
        let mut head = Vec::from(std::mem::take(&mut self.head));
        let mut is_worth_it = !head.is_empty();
        loop {
            let ended = self.ended || head.len() > RECORD_BYTES_MAX;
            if (is_worth_it || ended)
                && let Some(found) = find(&head, ended)
            {
                self.head = head.into();
                return Ok(found);
            }
            let block = self.transformed().await?.unwrap_or_default();
            // A long first line is not parsed again for each of its blocks.
            is_worth_it = head.is_empty() || memchr::memchr2(b'\n', b'\r', &block).is_some();
            head.extend_from_slice(&block);
        }
    }

    /// Returns the content that [`look`](Self::look) has read.
    pub(super) fn head(&self) -> &[u8] {
        &self.head
    }

    /// Rewrites the content from its beginning.
    pub(super) fn transform(&mut self, mut transform: Box<dyn Transform>) -> Result<()> {
        self.head = apply(transform.as_mut(), &self.head, self.ended, &self.name)?;
        self.transforms.push(transform);
        Ok(())
    }

    /// Returns whether offsets in the content differ from those in the decompressed file.
    pub(super) fn is_transformed(&self) -> bool {
        !self.transforms.is_empty()
    }

    /// Returns only this range of the content.
    pub(super) fn restrict(&mut self, range: Range<u64>) {
        (self.skip, self.left) = (range.start, range.end.saturating_sub(range.start));
    }

    /// Drops the last rows if they hold only separators. The range must reach the end of the file.
    pub(super) fn drop_last(&mut self, rows: SeparatorRows) {
        self.separator_rows = Some(rows);
    }

    /// Returns the number of rows that were dropped, once the end has been reached.
    pub(super) fn dropped_rows(&self) -> u64 {
        self.dropped_rows
    }

    /// Returns the next block, or `None` at the end. Cancel safe.
    pub(super) async fn next(&mut self) -> Result<Option<Bytes>> {
        while self.released.is_empty() {
            match (self.next_in_range().await?, &mut self.separator_rows) {
                (Some(block), Some(rows)) => rows.push(block, &mut self.released),
                (Some(block), None) => return Ok(Some(block)),
                (None, rows) => {
                    self.dropped_rows += rows.take().map_or(0, SeparatorRows::finish);
                    break;
                }
            }
        }
        Ok(self.released.pop_front())
    }

    async fn next_in_range(&mut self) -> Result<Option<Bytes>> {
        while self.left > 0 {
            let mut block = std::mem::take(&mut self.head);
            if block.is_empty() {
                let Some(next) = self.transformed().await? else { break };
                block = next;
            }
            let passed = self.skip.min(block.len() as u64);
            self.skip -= passed;
            block.advance(passed as usize);
            block.truncate(usize::try_from(self.left).unwrap_or(usize::MAX));
            self.left -= block.len() as u64;
            if !block.is_empty() {
                return Ok(Some(block));
            }
        }
        Ok(None)
    }

    /// Returns the output for the next stored block, which may be empty.
    async fn transformed(&mut self) -> Result<Option<Bytes>> {
        if self.ended {
            return Ok(None);
        }
        let block = self.stored.next().await?;
        self.ended = block.is_none();
        let mut block = block.unwrap_or_default();
        for transform in &mut self.transforms {
            block = apply(transform.as_mut(), &block, self.ended, &self.name)?;
        }
        Ok(Some(block))
    }

    /// Fetches a range of the same file again. Returns `None` unless it is read as it is stored.
    pub(super) fn again(&self, range: Range<u64>) -> Option<Self> {
        let stored = self.stored.again(range).filter(|_| !self.is_transformed())?;
        Some(Self::new(stored, self.name.clone()))
    }

    /// Returns whether the input is a pipe, whose next block can take arbitrarily long.
    pub(super) fn is_live(&self) -> bool {
        self.stored.is_live()
    }

    /// Returns an estimate of the bytes that are still to be returned.
    pub(super) fn unfetched_bytes(&self) -> u64 {
        let unread = self.stored.unfetched_bytes() + self.head.len() as u64;
        unread.saturating_sub(self.skip).min(self.left)
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.stored.memory_bytes().max(self.head.len())
            + self.released.iter().map(Bytes::len).sum::<usize>()
            + self.separator_rows.as_ref().map_or(0, SeparatorRows::memory_bytes)
    }
}

fn apply(transform: &mut dyn Transform, input: &[u8], is_last: bool, name: &str) -> Result<Bytes> {
    let malformed = |reason| Error::MalformedRow { location: name.to_owned(), reason };
    let mut output = Vec::new();
    transform.push(input, &mut output).map_err(malformed)?;
    if is_last {
        transform.finish(&mut output).map_err(malformed)?;
    }
    Ok(output.into())
}
