//! Cuts a text file at record boundaries into pieces that are read in parallel.

use std::collections::VecDeque;

use bytes::Bytes;
use memchr::memchr_iter;
use rainstorm_core::connector::PieceSize;
use rainstorm_core::{Error, Result};
use rainstorm_formats::{RECORD_BYTES_MAX, RecordEnds};

use super::tail::Tail;
use super::text_content::TextContent;

/// Whether a file is a followed log, whose position must stay at a record boundary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Growth {
    /// The file is not followed.
    Fixed,
    /// The file may grow, so an unterminated last record is not read yet.
    Growing,
    /// The file was rotated and is complete.
    Closed,
}

/// Reads a text file once, sequentially, and cuts it at record boundaries.
pub(crate) struct TextPieces {
    content: TextContent,
    growth: Growth,
    size: PieceSize,
    ends: RecordEnds,
    /// The blocks that have been read and are not yet in a piece.
    blocks: VecDeque<Bytes>,
    bytes: usize,
    /// The bytes and lines before these blocks that were dropped, because a record of a log is too
    /// long to keep in memory.
    dropped: (u64, u64),
    /// The offset in `blocks` after the last complete record, or the end of the content.
    end: Option<usize>,
    ended: bool,
    /// The offset at which `blocks` begins.
    byte: u64,
    lines: u64,
    /// The fingerprint of the bytes before the next piece.
    tail: Option<Tail>,
}

impl TextPieces {
    /// Starts at a record boundary.
    pub(crate) fn new(
        content: TextContent,
        ends: RecordEnds,
        size: PieceSize,
        growth: Growth,
    ) -> Self {
        Self {
            growth,
            dropped: (0, 0),
            byte: content.byte(),
            lines: content.lines(),
            content,
            size,
            ends,
            blocks: VecDeque::new(),
            bytes: 0,
            end: None,
            ended: false,
            tail: None,
        }
    }

    /// Returns whether there is another piece.
    pub(crate) fn has_more(&self) -> bool {
        !self.ended
    }

    /// Returns where the next piece begins, in bytes and lines.
    pub(crate) fn position(&self) -> (u64, u64) {
        (self.byte, self.lines)
    }

    /// Returns the fingerprint of the bytes before the next piece; `None` before the first cut.
    pub(crate) fn tail(&self) -> Option<Tail> {
        self.tail
    }

    /// Returns the current length of the unterminated last record of a growing log.
    pub(crate) fn unfinished_bytes(&self) -> u64 {
        if self.ended && self.growth == Growth::Growing {
            self.dropped.0 + self.bytes as u64
        } else {
            0
        }
    }

    /// Returns the next piece. An empty file has one empty piece. If a record of a file that is not
    /// followed exceeds the size limit, the piece is the rest of the file. Cancel safe.
    pub(crate) async fn next(&mut self) -> Result<TextContent> {
        let wanted = self.wanted_bytes();
        // Reads beyond the piece, to learn whether it is the last one.
        while self.bytes < wanted || self.end.is_none_or(|end| end == self.bytes) {
            let is_too_long = self.bytes > RECORD_BYTES_MAX && self.end.is_none();
            if is_too_long && self.growth != Growth::Fixed {
                self.drop_blocks();
            } else if is_too_long {
                self.ended = true;
                let blocks = std::mem::take(&mut self.blocks);
                return Ok(self.content.take_behind(blocks, self.byte, self.lines));
            }
            let Some(block) = self.content.block().await? else {
                self.ended = true;
                if self.growth != Growth::Growing {
                    self.end = Some(self.bytes);
                }
                break;
            };
            if let Some(end) = self.ends.push(&block) {
                self.end = Some(self.bytes + end);
            }
            self.bytes += block.len();
            self.blocks.push_back(block);
        }
        if self.dropped.0 == 0 || self.end.is_none() {
            return Ok(self.cut());
        }
        let (byte, lines) = self.position();
        let dropped = std::mem::take(&mut self.dropped);
        (self.byte, self.lines) = (byte + dropped.0, lines + dropped.1);
        self.cut();
        let again = self.content.again(byte..self.byte, lines);
        again.ok_or_else(|| Error::Internal("a followed log is not a plain file".to_owned()))
    }

    /// Drops all blocks but the last, which the tail may need.
    fn drop_blocks(&mut self) {
        for block in self.blocks.drain(..(self.blocks.len() - 1).max(1)) {
            self.bytes -= block.len();
            self.dropped.0 += block.len() as u64;
            self.dropped.1 += memchr_iter(b'\n', &block).count() as u64;
        }
    }

    /// Returns the size of the next piece.
    fn wanted_bytes(&self) -> usize {
        let PieceSize { readers, bytes } = &self.size;
        let left = self.bytes as u64 + self.content.unfetched_bytes();
        let share = usize::try_from(left).unwrap_or(usize::MAX) / (2 * readers);
        share.min(*bytes.end()).max(*bytes.start())
    }

    /// Cuts off the complete records as a piece.
    fn cut(&mut self) -> TextContent {
        let end = self.end.take().unwrap_or_default();
        self.bytes -= end;
        let (byte, lines) = (self.byte, self.lines);
        self.byte += end as u64;
        let mut left = end;
        let mut piece = VecDeque::new();
        while left > 0
            && let Some(mut block) = self.blocks.pop_front()
        {
            if block.len() > left {
                self.blocks.push_front(block.split_off(left));
            }
            left -= block.len();
            self.lines += memchr_iter(b'\n', &block).count() as u64;
            piece.push_back(block);
        }
        if end > 0 {
            self.tail = Some(Tail::of(&piece));
        }
        TextContent::new(piece, None, byte, lines).before_dropped_rows(self.content.dropped_rows())
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use proptest::prelude::*;
    use rainstorm_formats::CsvStyle;

    use super::*;

    const SIZE: PieceSize = PieceSize { readers: 2, bytes: 1..=20 };

    /// Cuts a string that is fetched in blocks of some size, and returns the pieces with their
    /// start positions.
    fn cut(content: &[u8], block: usize) -> Vec<(u64, u64, Vec<u8>)> {
        let blocks = content.chunks(block).map(Bytes::copy_from_slice).collect();
        let content = TextContent::new(blocks, None, 0, 0);
        let mut pieces =
            TextPieces::new(content, RecordEnds::csv(&CsvStyle::default()), SIZE, Growth::Fixed);
        let mut found = Vec::new();
        while pieces.has_more() {
            let (byte, lines) = pieces.position();
            let mut piece = pieces.next().now_or_never().expect("all is in memory").unwrap();
            assert_eq!((piece.byte(), piece.lines()), (byte, lines));
            let mut text = Vec::new();
            while let Some(block) = piece.block().now_or_never().expect("in memory").unwrap() {
                text.extend_from_slice(&block);
            }
            found.push((byte, lines, text));
        }
        found
    }

    #[test]
    fn pieces_end_behind_records() {
        let pieces = cut(b"1,a\n2,\"b\nc\"\n3,d\n4,e\n5,f", 5);
        let texts: Vec<_> = pieces.iter().map(|(.., text)| String::from_utf8_lossy(text)).collect();
        assert_eq!(texts, ["1,a\n", "2,\"b\nc\"\n", "3,d\n4,e\n", "5,f"]);
        let places: Vec<_> = pieces.iter().map(|(byte, lines, _)| (*byte, *lines)).collect();
        assert_eq!(places, [(0, 0), (4, 1), (12, 3), (20, 5)]);
        assert_eq!(cut(b"", 5), [(0, 0, Vec::new())], "there is always a piece");
    }

    #[test]
    fn an_unterminated_record_takes_all_that_follows() {
        let mut content = b"1\n\"2".to_vec();
        content.resize(RECORD_BYTES_MAX + (3 << 20), b'x');
        let pieces = cut(&content, 1 << 20);
        let sizes: Vec<_> = pieces.iter().map(|(.., text)| text.len()).collect();
        assert_eq!(sizes, [2, content.len() - 2]);
    }

    proptest! {
        #[test]
        fn pieces_are_the_text(content in "[ab,\"\n]{0,200}", block in 1..30_usize) {
            let pieces = cut(content.as_bytes(), block);
            let all: Vec<u8> = pieces.iter().flat_map(|(.., text)| text.clone()).collect();
            prop_assert_eq!(String::from_utf8(all).unwrap(), content.clone());
            for (byte, lines, _) in pieces {
                let before = &content.as_bytes()[..byte as usize];
                prop_assert_eq!(lines, memchr_iter(b'\n', before).count() as u64);
                let end = RecordEnds::csv(&CsvStyle::default()).push(before).unwrap_or(0);
                prop_assert_eq!(end, before.len());
            }
        }
    }
}
