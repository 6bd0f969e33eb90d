//! A buffered cursor over the content of a text file.

use std::collections::VecDeque;
use std::ops::Range;

use bytes::{Buf, Bytes};
use futures::FutureExt;
use rainstorm_core::Result;

use super::text_blocks::TextBlocks;

/// The buffered blocks of a text file, and the source of the remaining ones.
pub(crate) struct TextContent {
    blocks: VecDeque<Bytes>,
    rest: Option<Box<TextBlocks>>,
    /// The offset of the next byte in the content.
    byte: u64,
    /// The number of lines before the initial position.
    lines: u64,
    /// The number of rows that were dropped after the last piece of a file.
    dropped_rows: u64,
}

impl TextContent {
    /// Starts at offset `byte`, after `lines` lines, with `blocks` followed by `rest`.
    pub(crate) fn new(
        blocks: VecDeque<Bytes>,
        rest: Option<Box<TextBlocks>>,
        byte: u64,
        lines: u64,
    ) -> Self {
        Self { blocks, rest, byte, lines, dropped_rows: 0 }
    }

    /// Returns the offset of the next byte.
    pub(crate) fn byte(&self) -> u64 {
        self.byte
    }

    /// Returns the number of lines before the initial position.
    pub(crate) fn lines(&self) -> u64 {
        self.lines
    }

    /// Returns the number of separator-only rows that were dropped at the end, once it is reached.
    pub(crate) fn dropped_rows(&self) -> u64 {
        self.dropped_rows + self.rest.as_ref().map_or(0, |rest| rest.dropped_rows())
    }

    /// Makes a piece count the rows that were dropped after it.
    pub(crate) fn before_dropped_rows(self, dropped_rows: u64) -> Self {
        Self { dropped_rows, ..self }
    }

    /// Returns the next bytes without consuming them, or `None` at the end. Cancel safe.
    pub(crate) async fn peek(&mut self) -> Result<Option<&Bytes>> {
        if self.blocks.is_empty()
            && let Some(rest) = &mut self.rest
        {
            self.blocks.extend(rest.next().await?);
        }
        Ok(self.blocks.front())
    }

    /// Like [`peek`](Self::peek), but returns `None` instead of waiting.
    pub(crate) fn peek_at_once(&mut self) -> Option<Result<Option<&Bytes>>> {
        self.peek().now_or_never()
    }

    /// Returns whether the input is a pipe, whose next block can take arbitrarily long.
    pub(crate) fn is_live(&self) -> bool {
        self.rest.as_ref().is_some_and(|rest| rest.is_live())
    }

    /// Consumes bytes that [`peek`](Self::peek) has returned.
    pub(crate) fn advance(&mut self, bytes: usize) {
        self.byte += bytes as u64;
        if let Some(block) = self.blocks.front_mut() {
            block.advance(bytes);
        }
        self.blocks.pop_front_if(|block| block.is_empty());
    }

    /// Consumes the next block. Cancel safe.
    pub(crate) async fn block(&mut self) -> Result<Option<Bytes>> {
        let Some(block) = self.peek().await?.cloned() else { return Ok(None) };
        self.advance(block.len());
        Ok(Some(block))
    }

    /// Takes the remaining content and prepends `blocks`, which start at offset `byte` after
    /// `lines` lines.
    pub(crate) fn take_behind(
        &mut self,
        mut blocks: VecDeque<Bytes>,
        byte: u64,
        lines: u64,
    ) -> Self {
        blocks.append(&mut self.blocks);
        Self::new(blocks, self.rest.take(), byte, lines)
    }

    /// Returns a range of the same file, which begins after `lines` lines and is fetched again.
    pub(crate) fn again(&self, range: Range<u64>, lines: u64) -> Option<Self> {
        let rest = self.rest.as_ref()?.again(range.clone())?;
        Some(Self::new(VecDeque::new(), Some(Box::new(rest)), range.start, lines))
    }

    /// Returns how much of the file is still to be fetched, in bytes.
    pub(crate) fn unfetched_bytes(&self) -> u64 {
        self.rest.as_ref().map_or(0, |rest| rest.unfetched_bytes())
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        // A block may share its memory with the last fetch.
        let blocks = self.blocks.iter().map(Bytes::len).sum::<usize>();
        blocks.max(self.rest.as_ref().map_or(0, |rest| rest.memory_bytes()))
    }
}
