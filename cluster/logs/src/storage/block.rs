//! Blocks: a few thousand lines that are stored, compressed and read together.

use std::borrow::Cow;
use std::sync::Arc;

use crate::record::{Level, Record, Text, fields};
use crate::varint::{Reader, put, put_bytes, put_signed};

/// The terminator of each line in a block's text. It never occurs within a line.
pub(crate) const END: u8 = 0;

/// Statistics that let a search skip a block.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Stats {
    /// The number of its first line. The others follow without gaps.
    pub(crate) first: u64,
    pub(crate) count: u64,
    /// The time range. Clocks can go back, so these need not be the first and last lines.
    pub(crate) earliest_us: i64,
    pub(crate) latest_us: i64,
    /// A bit for each level.
    pub(crate) levels: u8,
}

impl Stats {
    /// The statistics of an empty block.
    pub(crate) const NONE: Self =
        Self { first: 0, count: 0, earliest_us: i64::MAX, latest_us: i64::MIN, levels: 0 };

    /// Returns the number that follows the last line.
    pub(crate) fn end(&self) -> u64 {
        self.first + self.count
    }

    pub(crate) fn write(&self, bytes: &mut Vec<u8>) {
        put(bytes, self.first);
        put(bytes, self.count);
        put_signed(bytes, self.earliest_us);
        put_signed(bytes, self.latest_us);
        bytes.push(self.levels);
    }

    pub(crate) fn read(bytes: &mut Reader<'_>) -> Option<Self> {
        let (first, count) = (bytes.number()?, bytes.number()?);
        first.checked_add(count)?;
        let (earliest_us, latest_us) = (bytes.signed()?, bytes.signed()?);
        Some(Self { first, count, earliest_us, latest_us, levels: bytes.take(1)?[0] })
    }
}

/// Consecutive lines of one node.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Block {
    pub(crate) stats: Stats,
    /// The node's name at the time of writing.
    pub(crate) node: Arc<str>,
    /// The lines, each with its [`END`].
    text: Vec<u8>,
    /// The encoded time, level, target and field lengths of each line.
    heads: Vec<u8>,
}

/// A line, borrowed from its block.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Line<'a> {
    pub(crate) number: u64,
    pub(crate) time_us: i64,
    pub(crate) level: Level,
    pub(crate) target: &'a str,
    pub(crate) text: &'a str,
    lengths: &'a [u8],
}

impl Line<'_> {
    /// Returns the value of a field.
    pub(crate) fn field(&self, name: &str) -> Option<&str> {
        fields(self.text, self.lengths).find(|(found, _)| *found == name).map(|(_, value)| value)
    }

    pub(crate) fn to_record(self) -> Record {
        Record {
            time_us: self.time_us,
            level: self.level,
            target: Cow::Owned(self.target.to_owned()),
            text: Text { line: self.text.to_owned(), lengths: self.lengths.to_vec() },
        }
    }
}

impl<'a> From<&'a Record> for Line<'a> {
    fn from(record: &'a Record) -> Self {
        let Record { time_us, level, target, text } = record;
        let (text, lengths) = (&*text.line, &*text.lengths);
        Self { number: 0, time_us: *time_us, level: *level, target, text, lengths }
    }
}

impl Block {
    /// Returns all lines, each with its [`END`].
    pub(crate) fn text(&self) -> &[u8] {
        &self.text
    }

    pub(crate) fn lines(&self) -> Lines<'_> {
        Lines {
            heads: Reader(&self.heads),
            text: &self.text,
            targets: Vec::new(),
            number: self.stats.first,
            time_us: 0,
        }
    }

    /// Encodes the uncompressed header.
    pub(crate) fn write_head(&self, bytes: &mut Vec<u8>) {
        self.stats.write(bytes);
        put_bytes(bytes, self.node.as_bytes());
        put(bytes, self.text.len() as u64);
    }

    /// Returns the body: the text, then the metadata of the lines.
    pub(crate) fn body(&self) -> Vec<u8> {
        [&*self.text, &self.heads].concat()
    }

    /// Decodes a block, using `body` to decompress it. Returns `None` if it is malformed.
    pub(crate) fn read<'a>(
        bytes: &'a [u8],
        body: impl FnOnce(&'a [u8]) -> Option<Vec<u8>>,
    ) -> Option<Self> {
        let mut head = Reader(bytes);
        let stats = Stats::read(&mut head)?;
        let (node, length) = (head.text()?.into(), head.size()?);
        let mut text = body(head.0)?;
        let heads = if length <= text.len() { text.split_off(length) } else { return None };
        Some(Self { stats, node, text, heads })
    }
}

/// The lines of a block.
#[derive(Debug)]
pub(crate) struct Lines<'a> {
    heads: Reader<'a>,
    text: &'a [u8],
    targets: Vec<&'a str>,
    number: u64,
    time_us: i64,
}

impl<'a> Iterator for Lines<'a> {
    type Item = Line<'a>;

    /// In a well-formed block, decoding fails only after the last line.
    fn next(&mut self) -> Option<Line<'a>> {
        let time_us = self.time_us.wrapping_add(self.heads.signed()?);
        let level = *Level::ALL.get(self.heads.size()?)?;
        let target = self.heads.size()?;
        if target == self.targets.len() {
            self.targets.push(self.heads.text()?);
        }
        let target = *self.targets.get(target)?;
        let length = self.heads.size()?;
        let (text, rest) = self.text.split_at_checked(length)?;
        let (text, rest) = (std::str::from_utf8(text).ok()?, rest.get(1..)?);
        let line = Line {
            number: self.number,
            time_us,
            level,
            target,
            text,
            lengths: self.heads.bytes()?,
        };
        (self.text, self.time_us, self.number) = (rest, time_us, self.number + 1);
        Some(line)
    }
}

/// Builds a block line by line.
#[derive(Debug)]
pub(crate) struct Builder {
    block: Block,
    targets: Vec<String>,
    time_us: i64,
}

impl Builder {
    /// Starts a block of a node's lines.
    pub(crate) fn new(node: Arc<str>) -> Self {
        let block = Block { stats: Stats::NONE, node, text: Vec::new(), heads: Vec::new() };
        Self { block, targets: Vec::new(), time_us: 0 }
    }

    /// Returns the size of the text so far.
    pub(crate) fn bytes(&self) -> usize {
        self.block.text.len()
    }

    pub(crate) fn push(&mut self, line: Line<'_>) {
        let Block { stats, text, heads, .. } = &mut self.block;
        put_signed(heads, line.time_us.wrapping_sub(self.time_us));
        self.time_us = line.time_us;
        heads.push(line.level as u8);
        let known = self.targets.iter().position(|target| target == line.target);
        put(heads, known.unwrap_or(self.targets.len()) as u64);
        if known.is_none() {
            put_bytes(heads, line.target.as_bytes());
            self.targets.push(line.target.to_owned());
        }
        put(heads, line.text.len() as u64);
        put_bytes(heads, line.lengths);
        text.extend(line.text.as_bytes());
        text.push(END);
        stats.count += 1;
        stats.earliest_us = stats.earliest_us.min(line.time_us);
        stats.latest_us = stats.latest_us.max(line.time_us);
        stats.levels |= 1 << line.level as u8;
    }

    /// Returns the block, unless it is empty, and starts a new one.
    pub(crate) fn take(&mut self, first: u64) -> Option<Block> {
        if self.block.stats.count == 0 {
            return None;
        }
        let next = Self::new(Arc::clone(&self.block.node));
        let mut block = std::mem::replace(self, next).block;
        block.stats.first = first;
        Some(block)
    }
}

#[cfg(test)]
mod tests {
    use proptest::collection::vec;
    use proptest::prelude::*;

    use super::*;
    use crate::tests::record;

    proptest! {
        #[test]
        fn lines_round_trip(records in vec(record(), 0..20)) {
            let mut builder = Builder::new("a".into());
            for record in &records {
                builder.push(record.into());
            }
            let Some(block) = builder.take(7) else {
                assert!(records.is_empty());
                return Ok(());
            };
            let mut bytes = Vec::new();
            block.write_head(&mut bytes);
            bytes.extend(block.body());
            let block = Block::read(&bytes, |body| Some(body.to_vec())).unwrap();
            let lines = block.lines().map(|line| (line.number, line.to_record()));
            assert_eq!(lines.collect::<Vec<_>>(), (7..).zip(records).collect::<Vec<_>>());
        }

        #[test]
        fn garbage_decodes_to_no_block_or_a_short_one(bytes in vec(any::<u8>(), 0..99)) {
            if let Some(block) = Block::read(&bytes, |body| Some(body.to_vec())) {
                assert!(block.lines().count() < 99);
            }
        }
    }
}
