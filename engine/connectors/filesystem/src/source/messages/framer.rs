//! Finds the messages in the content of a file.

use std::ops::Range;
use std::sync::Arc;

use arrow::array::{BinaryArray, BinaryBuilder};
use rainstorm_core::batch::{TARGET_BATCH_BYTES, TARGET_BATCH_ROWS};
use rainstorm_formats::avro::Container;
use rainstorm_formats::{
    ExceededLimit, MESSAGE_BYTES_MAX, Malformed, decode_varint, without_line_break,
};

/// The longest varint.
const LENGTH_BYTES_MAX: usize = 10;

/// What separates messages.
pub(super) enum Frames {
    Lines,
    LengthPrefixed,
    /// The blocks of an Avro container, each of many messages.
    Blocks(Arc<Container>),
}

/// Collects batches of messages, and numbers them from 1 as lines are numbered.
///
/// An error of its methods means that no further message can be found. It is never tolerated,
/// because the lost rows could not be counted.
pub(super) struct Framer {
    frames: Frames,
    /// Content, of which the first `start` bytes have been cut into messages.
    pending: Vec<u8>,
    start: usize,
    /// How many bytes after `start` are known to have no line feed.
    searched: usize,
    /// Whether the current line exceeds the limit, so that it is dropped.
    is_oversized: bool,
    /// The number of messages so far.
    count: u64,
    messages: BinaryBuilder,
    numbers: Vec<u64>,
    /// The messages that are too long or incomplete.
    dropped: Vec<Malformed>,
}

impl Framer {
    /// Starts after `count` messages.
    pub(super) fn new(frames: Frames, count: u64) -> Self {
        Self {
            frames,
            pending: Vec::new(),
            start: 0,
            searched: 0,
            is_oversized: false,
            count,
            messages: BinaryBuilder::new(),
            numbers: Vec::new(),
            dropped: Vec::new(),
        }
    }

    /// Returns the number of messages so far.
    pub(super) fn count(&self) -> u64 {
        self.count
    }

    /// Returns the length of the content that follows the last message.
    pub(super) fn pending_bytes(&self) -> usize {
        self.pending.len() - self.start
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.pending.capacity() + self.messages.values_slice().len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.numbers.is_empty() && self.dropped.is_empty()
    }

    pub(super) fn is_full(&self) -> bool {
        self.numbers.len() + self.dropped.len() >= TARGET_BATCH_ROWS
            || self.messages.values_slice().len() >= TARGET_BATCH_BYTES
    }

    /// Returns the current line as malformed if it exceeds the limit. Its end may never arrive.
    pub(super) fn oversized(&self) -> Option<Malformed> {
        self.is_oversized.then(|| self.next_malformed(ExceededLimit::MessageBytes.to_string()))
    }

    /// Appends content.
    pub(super) fn push(&mut self, content: &[u8]) {
        self.pending.drain(..std::mem::take(&mut self.start));
        self.pending.extend_from_slice(content);
    }

    /// Cuts messages from the content until the batch is full.
    pub(super) fn cut(&mut self) -> Result<(), Malformed> {
        let mut has_more = true;
        while has_more && !self.is_full() {
            let found = match &self.frames {
                Frames::Lines => Ok(self.cut_line()),
                Frames::LengthPrefixed => self.cut_prefixed(),
                Frames::Blocks(container) => {
                    let block = container.read_block(&self.pending[self.start..]);
                    block.map(|block| block.map(|(all, length)| self.add_block(&all, length)))
                }
            };
            has_more = found.map_err(|reason| self.next_malformed(reason))?.is_some();
        }
        Ok(())
    }

    /// Ends the content, after all complete messages have been cut.
    pub(super) fn finish(&mut self) -> Result<(), Malformed> {
        if self.pending_bytes() == 0 && !self.is_oversized {
            return Ok(());
        }
        match self.frames {
            Frames::Lines => self.end_line(self.pending.len()),
            Frames::LengthPrefixed => {
                let reason = "the file ends inside the message".to_owned();
                let bytes = Some(self.pending.split_off(self.start));
                self.dropped.push(Malformed { bytes, ..self.next_malformed(reason) });
                self.count += 1;
            }
            Frames::Blocks(_) => {
                return Err(self.next_malformed("the file ends inside an Avro block".to_owned()));
            }
        }
        Ok(())
    }

    /// Removes the messages of the batch.
    pub(super) fn take_messages(&mut self) -> BinaryArray {
        self.messages.finish()
    }

    /// Removes the numbers of the batch's messages, and the dropped messages.
    pub(super) fn take_places(&mut self) -> (Vec<u64>, Vec<Malformed>) {
        (std::mem::take(&mut self.numbers), std::mem::take(&mut self.dropped))
    }

    fn next_malformed(&self, reason: String) -> Malformed {
        Malformed::new(self.count + 1, reason)
    }

    fn add(&mut self, message: Range<usize>) {
        self.count += 1;
        self.numbers.push(self.count);
        self.messages.append_value(&self.pending[message]);
    }

    fn add_block(&mut self, messages: &BinaryArray, length: usize) {
        for message in messages {
            self.count += 1;
            self.numbers.push(self.count);
            self.messages.append_option(message);
        }
        self.start += length;
    }

    fn cut_line(&mut self) -> Option<()> {
        let from = self.start + self.searched;
        if let Some(end) = memchr::memchr(b'\n', &self.pending[from..]) {
            self.end_line(from + end + 1);
            return Some(());
        }
        // The last byte may be a carriage return.
        self.is_oversized |= self.pending_bytes() > MESSAGE_BYTES_MAX + 1;
        if self.is_oversized {
            (self.pending, self.start) = (Vec::new(), 0);
        }
        self.searched = self.pending_bytes();
        None
    }

    fn end_line(&mut self, end: usize) {
        let length = without_line_break(&self.pending[self.start..end]).len();
        self.is_oversized |= length > MESSAGE_BYTES_MAX;
        if let Some(oversized) = self.oversized() {
            self.dropped.push(oversized);
            self.count += 1;
        } else {
            self.add(self.start..self.start + length);
        }
        (self.start, self.searched, self.is_oversized) = (end, 0, false);
    }

    fn cut_prefixed(&mut self) -> Result<Option<()>, String> {
        let mut rest = &self.pending[self.start..];
        let length = match decode_varint(&mut rest) {
            Ok(length) if length <= MESSAGE_BYTES_MAX as u64 => length as usize,
            Err(_) if self.pending_bytes() < LENGTH_BYTES_MAX => return Ok(None),
            _ => {
                let limit = ExceededLimit::MessageBytes;
                return Err(format!("{limit}, or it does not follow its length as a varint"));
            }
        };
        if rest.len() < length {
            return Ok(None);
        }
        let begin = self.pending.len() - rest.len();
        self.add(begin..begin + length);
        self.start = begin + length;
        Ok(Some(()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the messages of content that arrives byte by byte, and the dropped ones.
    fn messages(frames: Frames, content: &[u8]) -> Result<(Vec<Vec<u8>>, Vec<u64>), Malformed> {
        let mut framer = Framer::new(frames, 0);
        for byte in content {
            framer.push(&[*byte]);
            framer.cut()?;
        }
        framer.finish()?;
        let messages = framer.take_messages().iter().flatten().map(<[u8]>::to_vec).collect();
        Ok((messages, framer.take_places().1.iter().map(|dropped| dropped.line).collect()))
    }

    #[test]
    fn the_last_line_needs_no_line_break() {
        let (found, _) = messages(Frames::Lines, b"a\r\n\nb\rc\nd").unwrap();
        assert_eq!(found, [&b"a"[..], b"", b"b\rc", b"d"]);
    }

    #[test]
    fn an_incomplete_last_message_is_malformed() {
        let content = [&[0, 0x80, 1][..], &[b'\n'; 128], &[3, 1]].concat();
        let found = messages(Frames::LengthPrefixed, &content);
        assert_eq!(found, Ok((vec![vec![], vec![b'\n'; 128]], vec![3])));
    }

    #[test]
    fn an_impossible_length_ends_the_file() {
        for length in [&[0xff; 10][..], &[0xff, 0xff, 0xff, 0xff, 1]] {
            let content = [&[1, 7], length].concat();
            assert_eq!(messages(Frames::LengthPrefixed, &content).unwrap_err().line, 2);
        }
    }

    #[test]
    fn a_line_past_the_limit_is_not_kept() {
        let mut framer = Framer::new(Frames::Lines, 0);
        let block = vec![b'x'; MESSAGE_BYTES_MAX / 2 + 1];
        for content in [&block[..], &block, &block, b"\ny\n"] {
            framer.push(content);
            framer.cut().unwrap();
            assert!(framer.memory_bytes() < MESSAGE_BYTES_MAX);
        }
        let (numbers, dropped) = framer.take_places();
        assert_eq!((numbers, dropped.len(), dropped[0].line), (vec![2], 1, 1));
    }
}
