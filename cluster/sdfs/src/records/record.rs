//! Records: what is known of one path.

use std::ops::Range;

use bytes::Bytes;
use rainstorm_proto::files as proto;
use uuid::Uuid;

use crate::chunks::chunk::{CHUNK_BYTES, ChunkId};
use crate::error::{FsError, Result};

/// Content up to this size is kept in the record.
pub(crate) const INLINE_BYTES: usize = 32 << 10;

/// The metadata of one path, with small content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// Unique per write.
    pub(crate) etag: Uuid,
    pub(crate) size: u64,
    pub(crate) last_modified_ms: i64,
    pub(crate) chunks: ChunkList,
    /// The content behind that of the chunks: all of a small file, or what was appended last.
    pub(crate) tail: Bytes,
    pub(crate) attributes: Vec<(String, String)>,
}

/// The chunks that a record names, in order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct ChunkList {
    pub(crate) chunks: Box<[ChunkRef]>,
    /// Whether they are [index chunks](crate::chunks::index), which list those that have the content.
    pub(crate) is_indexed: bool,
}

/// A chunk of a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ChunkRef {
    pub(crate) id: ChunkId,
    pub(crate) length: u32,
}

impl Record {
    /// Returns the etag as text.
    pub(crate) fn etag_text(&self) -> String {
        etag_text(self.etag)
    }

    /// Returns the part of the tail that lies in a range of the file.
    pub(crate) fn tail_within(&self, range: &Range<u64>) -> Bytes {
        let start = self.size - self.tail.len() as u64;
        self.tail.slice(
            range.start.saturating_sub(start) as usize..range.end.saturating_sub(start) as usize,
        )
    }

    /// Returns a hash of the chunk list and the first bytes of the tail, if it has as many.
    pub(crate) fn fingerprint(&self, tail_bytes: usize) -> Option<blake3::Hash> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&[u8::from(self.chunks.is_indexed)]);
        for id in self.chunks.ids() {
            hasher.update(id.as_bytes());
        }
        Some(hasher.update(self.tail.get(..tail_bytes)?).finalize())
    }

    /// Makes a record with a new etag that holds its content itself.
    #[cfg(test)]
    pub(crate) fn inline(content: impl Into<Bytes>) -> Self {
        let (etag, tail) = (rainstorm_base::ids::unique_id(), content.into());
        Self { etag, size: tail.len() as u64, tail, ..Self::default() }
    }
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
        let impossible = || FsError::corrupt("record", "it names an impossible chunk");
        Ok(Self { chunks: chunks.ok_or_else(impossible)?, is_indexed })
    }
}

/// Returns the bytes of chunks together.
pub(crate) fn length_of(chunks: &[ChunkRef]) -> u64 {
    chunks.iter().map(|chunk| u64::from(chunk.length)).sum()
}

/// Returns the chunks that a range touches, and where the first of them begins.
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

/// Finds the chunks that a range touches, and the part of each.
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

/// Returns an etag as text.
pub(crate) fn etag_text(etag: Uuid) -> String {
    etag.simple().to_string()
}

impl From<&Record> for proto::Record {
    fn from(record: &Record) -> Self {
        Self {
            etag: Bytes::copy_from_slice(record.etag.as_bytes()),
            size: record.size,
            last_modified_ms: record.last_modified_ms,
            inline: record.tail.clone(),
            chunks: record.chunks.to_proto(),
            indexed: record.chunks.is_indexed,
            attributes: crate::client::wire::attributes_to_proto(&record.attributes),
        }
    }
}

impl TryFrom<proto::Record> for Record {
    type Error = FsError;

    fn try_from(record: proto::Record) -> Result<Self> {
        let damaged = |reason: &str| FsError::corrupt("record", reason);
        let etag =
            Uuid::from_slice(&record.etag).map_err(|_| damaged("its etag has no 16 bytes"))?;
        let chunks = ChunkList::from_proto(&record.chunks, record.indexed)?;
        // Copied, so that it does not keep the whole log's bytes in memory.
        let (size, tail) = (record.size, Bytes::copy_from_slice(&record.inline));
        let in_chunks = size.checked_sub(tail.len() as u64);
        if !in_chunks.is_some_and(|bytes| chunks.is_indexed || bytes == length_of(&chunks.chunks)) {
            return Err(damaged("its size is not that of its content"));
        }
        let last_modified_ms = record.last_modified_ms;
        let attributes = crate::client::wire::attributes_from_proto(record.attributes);
        Ok(Self { etag, size, last_modified_ms, chunks, tail, attributes })
    }
}

fn chunk_from_proto(chunk: &proto::Chunk) -> Option<ChunkRef> {
    let id = ChunkId::from_slice(&chunk.hash)?;
    let possible = chunk.length > 0 && chunk.length as usize <= CHUNK_BYTES;
    possible.then_some(ChunkRef { id, length: chunk.length })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn check_round_trip(chunks: &[ChunkRef], is_indexed: bool, tail: &'static str, size: u64) {
        let record = Record {
            etag: Uuid::from_u128(7),
            size,
            last_modified_ms: 1_700_000_000_123,
            chunks: ChunkList { chunks: chunks.into(), is_indexed },
            tail: tail.into(),
            attributes: vec![("content-type".into(), "text/csv".into())],
        };
        assert_eq!(Record::try_from(proto::Record::from(&record)).unwrap(), record);
    }

    #[test]
    fn a_range_touches_the_same_bytes_of_all_chunks_and_of_those_within_it() {
        let id = ChunkId::of(&[]);
        let chunks = [3, 5, 2].map(|length| ChunkRef { id, length });
        for (from, to) in (0..=10).flat_map(|from| (from..=10).map(move |to| (from, to))) {
            let (start, some) = within(&chunks, &(from..to));
            let shifted = from.saturating_sub(start)..to.saturating_sub(start);
            assert_eq!(cut(some, &shifted), cut(&chunks, &(from..to)), "{from}..{to}");
        }
    }

    #[test]
    fn records_round_trip() {
        check_round_trip(&[], false, "abc", 3);
        check_round_trip(&[], false, "", 0);
        let id = ChunkId::of(&[Bytes::from_static(b"x")]);
        let chunks = [ChunkRef { id, length: 4 << 20 }, ChunkRef { id, length: 1 }];
        check_round_trip(&chunks, false, "abc", (4 << 20) + 4);
        check_round_trip(&chunks, true, "", 1 << 40);
    }

    #[test]
    fn a_record_whose_size_is_wrong_is_refused() {
        let record = proto::Record {
            etag: Bytes::from_static(&[0; 16]),
            size: 2,
            inline: Bytes::from_static(b"abc"),
            ..Default::default()
        };
        assert!(matches!(Record::try_from(record), Err(FsError::Corrupt { .. })));
    }
}
