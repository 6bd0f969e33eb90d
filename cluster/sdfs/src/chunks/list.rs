//! Lists of chunks, and the mapping from byte ranges of a file to its chunks.

use std::ops::Range;

use bytes::Bytes;
use rainstorm_proto::files as proto;

use super::id::ChunkId;
use crate::config::CHUNK_BYTES;
use crate::error::{FsError, Result};

/// The chunks that a record references, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ChunkList {
    pub(crate) chunks: Box<[ChunkRef]>,
    /// Whether they are [index chunks](crate::chunks::index), which list the data chunks.
    pub(crate) is_indexed: bool,
}

/// A chunk of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChunkRef {
    pub(crate) id: ChunkId,
    pub(crate) length: u32,
}

impl ChunkList {
    pub(crate) fn ids(&self) -> Vec<ChunkId> {
        self.chunks.iter().map(|chunk| chunk.id).collect()
    }

    pub(crate) fn to_proto(&self) -> Vec<proto::Chunk> {
        let chunk = |chunk: &ChunkRef| proto::Chunk {
            hash: Bytes::copy_from_slice(chunk.id.as_bytes()),
            length: chunk.length,
        };
        self.chunks.iter().map(chunk).collect()
    }

    pub(crate) fn from_proto(chunks: &[proto::Chunk], is_indexed: bool) -> Result<Self> {
        let chunks = chunks.iter().map(chunk_from_proto).collect::<Option<_>>();
        let impossible = || FsError::corrupt("record", "it references an invalid chunk");
        Ok(Self { chunks: chunks.ok_or_else(impossible)?, is_indexed })
    }
}

/// Returns the total length of chunks.
pub(crate) fn length_of(chunks: &[ChunkRef]) -> u64 {
    chunks.iter().map(|chunk| u64::from(chunk.length)).sum()
}

/// Returns the file offset of the first chunk that overlaps `range`, and all such chunks.
pub(crate) fn within<'a>(chunks: &'a [ChunkRef], range: &Range<u64>) -> (u64, &'a [ChunkRef]) {
    let (mut start, mut first) = (0, 0);
    while let Some(chunk) = chunks.get(first)
        && start + u64::from(chunk.length) <= range.start
    {
        start += u64::from(chunk.length);
        first += 1;
    }
    let (mut end, mut last) = (start, first);
    while let Some(chunk) = chunks.get(last).filter(|_| end < range.end) {
        end += u64::from(chunk.length);
        last += 1;
    }
    (start, &chunks[first..last])
}

/// Returns the chunks that overlap `range`, each with its part of the range.
pub(crate) fn cut(chunks: &[ChunkRef], range: &Range<u64>) -> Vec<(ChunkId, Range<usize>)> {
    let mut parts = Vec::new();
    let mut start = 0;
    for chunk in chunks {
        let end = start + u64::from(chunk.length);
        let (from, to) = (range.start.max(start), range.end.min(end));
        if from < to {
            parts.push((chunk.id, (from - start) as usize..(to - start) as usize));
        }
        start = end;
    }
    parts
}

fn chunk_from_proto(chunk: &proto::Chunk) -> Option<ChunkRef> {
    let id = ChunkId::from_slice(&chunk.hash)?;
    let possible = chunk.length > 0 && chunk.length as usize <= CHUNK_BYTES;
    possible.then_some(ChunkRef { id, length: chunk.length })
}
