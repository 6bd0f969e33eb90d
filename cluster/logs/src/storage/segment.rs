//! Segments: files of blocks.
//!
//! A segment is [`MAGIC`] followed by frames, each with a tag, the payload's length and checksum,
//! and the payload. There is one frame per block. The last frame is an index with the statistics
//! and n-gram filters of all blocks, so that a search reads only those that may match. If the index
//! is missing or damaged, the frames are scanned and all intact blocks are recovered.

use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use rainstorm_base::format::Format;

use super::block::{Block, Stats};
use super::ngrams::NgramFilter;
use crate::varint::{Reader, put, put_bytes};

const FORMAT: Format = Format::new("log", 1);
pub(crate) const MAGIC: &[u8] = b"rainstorm log 1\n";
const BLOCK: [u8; 4] = *b"rlB\x01";
const INDEX: [u8; 4] = *b"rlI\x01";
/// The size of a frame's header.
const FRAME_HEAD: usize = 12;
/// The end marker of a complete segment, which follows the offset of the index.
const END: &[u8] = b"rlE\x01";
const END_BYTES: usize = 12;

/// A fast level, because the writer's CPU time matters more than the size.
const ZSTD_LEVEL: i32 = 1;
/// The largest valid block. A larger size means corruption.
const BLOCK_BYTES_MAX: usize = 256 << 20;

/// Encodes a complete segment.
pub(crate) fn encode(blocks: &[Block]) -> io::Result<Vec<u8>> {
    let (mut bytes, mut index) = (MAGIC.to_vec(), Vec::new());
    for block in blocks {
        let start = bytes.len();
        let body = zstd::bulk::compress(&block.body(), ZSTD_LEVEL)?;
        push_block(&mut bytes, block, true, &body);
        put(&mut index, start as u64);
        put(&mut index, (bytes.len() - start) as u64);
        block.stats.write(&mut index);
        put_bytes(&mut index, &NgramFilter::of(block.text()).to_bytes());
    }
    let at = bytes.len() as u64;
    push_frame(&mut bytes, INDEX, &index);
    bytes.extend(at.to_le_bytes());
    bytes.extend(END);
    Ok(bytes)
}

/// Encodes the frame that appends a block to an open segment.
pub(crate) fn addition(block: &Block) -> Vec<u8> {
    let mut bytes = Vec::new();
    push_block(&mut bytes, block, false, &block.body());
    bytes
}

fn push_block(bytes: &mut Vec<u8>, block: &Block, is_compressed: bool, body: &[u8]) {
    let mut payload = Vec::with_capacity(body.len() + 128);
    payload.push(u8::from(is_compressed));
    block.write_head(&mut payload);
    payload.extend(body);
    push_frame(bytes, BLOCK, &payload);
}

fn push_frame(bytes: &mut Vec<u8>, tag: [u8; 4], payload: &[u8]) {
    bytes.extend(tag);
    bytes.extend((payload.len() as u32).to_le_bytes());
    bytes.extend(crc32c::crc32c(payload).to_le_bytes());
    bytes.extend(payload);
}

/// Returns the payload of the frame at the start of `bytes`, if it is intact.
fn frame(bytes: &[u8], tag: [u8; 4]) -> Option<&[u8]> {
    let (head, rest) = bytes.split_at_checked(FRAME_HEAD)?;
    let (found, sizes) = head.as_chunks::<4>();
    assert!(sizes.is_empty());
    let [found, length, checksum] = found else { return None };
    let payload = rest.get(..u32::from_le_bytes(*length) as usize)?;
    let is_whole = *found == tag && crc32c::crc32c(payload) == u32::from_le_bytes(*checksum);
    is_whole.then_some(payload)
}

/// Returns whether `bytes` end before the frame that they start.
fn is_torn(bytes: &[u8]) -> bool {
    let [_, length, ..] = bytes.as_chunks::<4>().0 else { return true };
    bytes.len() < FRAME_HEAD + u32::from_le_bytes(*length) as usize
}

/// Where the bytes of a segment are.
#[derive(Debug)]
enum Source {
    File(File),
    Memory(Bytes),
    /// The segment's only block is already in memory.
    Nowhere,
}

impl Source {
    fn length(&self) -> io::Result<u64> {
        match self {
            Self::File(file) => Ok(file.metadata()?.len()),
            Self::Memory(bytes) => Ok(bytes.len() as u64),
            Self::Nowhere => Ok(0),
        }
    }

    fn read(&self, place: Range<u64>) -> io::Result<Bytes> {
        match self {
            Self::File(file) => {
                let mut bytes = vec![0; (place.end - place.start) as usize];
                file.read_exact_at(&mut bytes, place.start)?;
                Ok(bytes.into())
            }
            Self::Memory(bytes) => Ok(bytes.slice(place.start as usize..place.end as usize)),
            Self::Nowhere => Err(io::ErrorKind::UnexpectedEof.into()),
        }
    }
}

/// A segment that is open for reading.
#[derive(Debug)]
pub(crate) struct Segment {
    source: Source,
    pub(crate) blocks: Vec<BlockEntry>,
    /// The bytes that belong to no intact block.
    pub(crate) damaged_bytes: u64,
    /// The part of `damaged_bytes` that is a torn last frame.
    pub(crate) torn_bytes: u64,
}

/// The index entry of a block.
#[derive(Debug)]
pub(crate) struct BlockEntry {
    pub(crate) stats: Stats,
    /// Its n-gram filter, if the index has one.
    pub(crate) ngrams: Option<NgramFilter>,
    place: Place,
}

#[derive(Debug)]
enum Place {
    At(Range<u64>),
    Here(Arc<Block>),
}

impl Segment {
    /// Opens a segment on this machine's disk.
    ///
    /// # Errors
    /// If it cannot be read, or `Unsupported` if it has a newer format. Damage is not an error.
    pub(crate) fn open(path: &Path) -> io::Result<Self> {
        Self::read(Source::File(File::open(path)?))
    }

    /// Opens a segment that was fetched.
    pub(crate) fn from_bytes(bytes: Bytes) -> io::Result<Self> {
        Self::read(Source::Memory(bytes))
    }

    /// Wraps a block of the open segment.
    pub(crate) fn of_block(block: Arc<Block>) -> Self {
        let stored = BlockEntry { stats: block.stats, ngrams: None, place: Place::Here(block) };
        Self { source: Source::Nowhere, blocks: vec![stored], damaged_bytes: 0, torn_bytes: 0 }
    }

    fn read(source: Source) -> io::Result<Self> {
        let length = source.length()?;
        let header = source.read(0..length.min(Format::HEADER_BYTES_MAX))?;
        let unsupported = |newer| io::Error::new(io::ErrorKind::Unsupported, newer);
        FORMAT.check_header(&header).map_err(unsupported)?;
        match Self::by_index(&source, length)? {
            Some(blocks) => Ok(Self { source, blocks, damaged_bytes: 0, torn_bytes: 0 }),
            None => Self::by_frames(source, length),
        }
    }

    /// Reads the index, if the segment has an intact one.
    fn by_index(source: &Source, length: u64) -> io::Result<Option<Vec<BlockEntry>>> {
        let Some(end) = length.checked_sub(END_BYTES as u64) else { return Ok(None) };
        let last = source.read(end..length)?;
        let Some(start) = last.strip_suffix(END).and_then(|at| at.try_into().ok()) else {
            return Ok(None);
        };
        let start = u64::from_le_bytes(start);
        if start > end {
            return Ok(None);
        }
        let bytes = source.read(start..end)?;
        Ok(frame(&bytes, INDEX).and_then(|index| read_index(index, start)))
    }

    /// Scans for all intact blocks.
    fn by_frames(source: Source, length: u64) -> io::Result<Self> {
        let bytes = source.read(0..length)?;
        let (mut at, mut damaged_bytes, mut torn_bytes) = (0, 0, 0);
        let mut blocks = Vec::new();
        if bytes.starts_with(MAGIC) {
            at = MAGIC.len();
        }
        while at < bytes.len() {
            let rest = &bytes[at..];
            let found = if let Some(payload) = frame(rest, BLOCK)
                && let Some(stats) = payload.get(1..).and_then(|it| Stats::read(&mut Reader(it)))
            {
                let place = at as u64..(at + FRAME_HEAD + payload.len()) as u64;
                blocks.push(BlockEntry { stats, ngrams: None, place: Place::At(place) });
                Some(payload.len())
            } else {
                // The trailer follows the index.
                frame(rest, INDEX).map(|index| index.len() + END_BYTES)
            };
            if let Some(length) = found {
                at += FRAME_HEAD + length;
                continue;
            }
            let next = (at + 1..bytes.len()).find(|at| bytes[*at..].starts_with(&BLOCK[..3]));
            let next = next.unwrap_or(bytes.len());
            damaged_bytes += (next - at) as u64;
            if next == bytes.len() && is_torn(rest) {
                torn_bytes = rest.len() as u64;
            }
            at = next;
        }
        Ok(Self { source, blocks, damaged_bytes, torn_bytes })
    }

    /// Returns the node's name in the first block.
    pub(crate) fn node(&self) -> Option<Arc<str>> {
        let block = self.blocks.first().and_then(|stored| self.block(stored).ok().flatten());
        block.map(|block| Arc::clone(&block.node))
    }

    /// Reads a block. Returns `None` if it is damaged.
    pub(crate) fn block(&self, stored: &BlockEntry) -> io::Result<Option<Arc<Block>>> {
        match &stored.place {
            Place::Here(block) => Ok(Some(Arc::clone(block))),
            Place::At(place) => {
                let bytes = self.source.read(place.clone())?;
                Ok(frame(&bytes, BLOCK).and_then(read_block).map(Arc::new))
            }
        }
    }
}

fn read_index(index: &[u8], end: u64) -> Option<Vec<BlockEntry>> {
    let mut index = Reader(index);
    let mut blocks = Vec::new();
    while !index.0.is_empty() {
        let (start, length) = (index.number()?, index.number()?);
        let place = start..start.checked_add(length).filter(|place| *place <= end)?;
        let stats = Stats::read(&mut index)?;
        let ngrams = Some(NgramFilter::from_bytes(index.bytes()?)?);
        blocks.push(BlockEntry { stats, ngrams, place: Place::At(place) });
    }
    Some(blocks)
}

fn read_block(payload: &[u8]) -> Option<Block> {
    let (is_compressed, block) = payload.split_first()?;
    Block::read(block, |body| {
        if *is_compressed == 0 {
            return Some(body.to_vec());
        }
        let length = zstd::zstd_safe::get_frame_content_size(body).ok()??;
        let length = usize::try_from(length).ok().filter(|length| *length <= BLOCK_BYTES_MAX)?;
        zstd::bulk::decompress(body, length).ok()
    })
}
