//! Buffers the records of a batch. A line that lies within one block of input is not copied.

use std::ops::Range;

use bytes::Bytes;
use memchr::memchr_iter;
use rainstorm_core::batch::TARGET_BATCH_BYTES;

use crate::limits::JSON_LINE_BYTES_MAX;

/// The complete records, and the current one. A blank record is dropped.
#[derive(Default)]
pub(super) struct Records {
    /// The records that were copied. The current one is last.
    copied: Vec<u8>,
    current_start: usize,
    /// The parts of the input that hold the other records.
    blocks: Vec<Bytes>,
    shared_bytes: usize,
    /// The block of each complete record, unless it was copied, and its range.
    places: Vec<(Option<u32>, Range<usize>)>,
    lines: Vec<u64>,
}

impl Records {
    /// Returns the complete records.
    pub(super) fn objects(&self) -> Vec<&[u8]> {
        let text = |(block, range): &(Option<u32>, Range<usize>)| match block {
            Some(block) => &self.blocks[*block as usize][range.clone()],
            None => &self.copied[range.clone()],
        };
        self.places.iter().map(text).collect()
    }

    /// Returns the complete records, unless one is not UTF-8. Whole blocks are validated, which is
    /// several times faster than validating each line.
    pub(super) fn texts(&self) -> Option<Vec<&str>> {
        let copied = str::from_utf8(&self.copied[..self.current_start]).ok()?;
        let blocks = self.blocks.iter().map(|block| str::from_utf8(block).ok());
        let blocks = blocks.collect::<Option<Vec<_>>>()?;
        let mut texts = Vec::with_capacity(self.places.len());
        for (block, range) in &self.places {
            texts.push(block.map_or(copied, |block| blocks[block as usize]).get(range.clone())?);
        }
        Some(texts)
    }

    /// Returns the line on which each complete record begins.
    pub(super) fn lines(&self) -> &[u64] {
        &self.lines
    }

    /// Returns the bytes that the complete records keep in memory.
    pub(super) fn complete_bytes(&self) -> usize {
        self.current_start + self.shared_bytes
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.copied.capacity()
            + self.shared_bytes
            + self.places.capacity() * size_of::<(Option<u32>, Range<usize>, u64)>()
    }

    pub(super) fn current(&self) -> &[u8] {
        &self.copied[self.current_start..]
    }

    pub(super) fn extend_current(&mut self, text: &[u8]) {
        let length = self.current().len();
        if length > JSON_LINE_BYTES_MAX / 8 {
            // Doubling the buffer would take twice the limit, and copy it several times.
            self.copied.reserve_exact(JSON_LINE_BYTES_MAX + 1 - length);
        }
        self.copied.extend_from_slice(text);
    }

    pub(super) fn drop_current(&mut self) {
        self.copied.truncate(self.current_start);
    }

    /// Completes the current record, which began on `line`.
    pub(super) fn end_current(&mut self, line: u64) {
        if is_blank(self.current()) {
            return self.drop_current();
        }
        self.places.push((None, self.current_start..self.copied.len()));
        self.lines.push(line);
        self.current_start = self.copied.len();
    }

    /// Adds the complete lines that begin a block, until there are `records_max` records or the
    /// bytes of a batch. Counts them in `line`, and returns their length.
    pub(super) fn share_lines(
        &mut self,
        block: &Bytes,
        line: &mut u64,
        records_max: usize,
    ) -> usize {
        let (before, index) = (self.lines.len(), Some(self.blocks.len() as u32));
        let bytes_max = TARGET_BATCH_BYTES.saturating_sub(self.complete_bytes());
        let mut start = 0;
        for end in memchr_iter(b'\n', block).map(|at| at + 1) {
            if !is_blank(&block[start..end]) {
                self.places.push((index, start..end));
                self.lines.push(*line);
            }
            (start, *line) = (end, *line + 1);
            if self.lines.len() >= records_max || end >= bytes_max {
                break;
            }
        }
        if self.lines.len() > before {
            self.shared_bytes += start;
            self.blocks.push(block.slice(..start));
        }
        start
    }

    pub(super) fn clear(&mut self) {
        self.copied.clear();
        self.blocks.clear();
        self.places.clear();
        self.lines.clear();
        (self.current_start, self.shared_bytes) = (0, 0);
    }
}

fn is_blank(text: &[u8]) -> bool {
    text.iter().all(u8::is_ascii_whitespace)
}
