//! The metadata record of a file.

use std::ops::Range;

use bytes::Bytes;
use rainstorm_proto::files as proto;
use uuid::Uuid;

use crate::chunks::list::{ChunkList, length_of};
use crate::error::{FsError, Result};

/// Content up to this size is kept in the record.
pub(crate) const INLINE_BYTES: usize = 32 << 10;

/// The metadata of a file, with its inline content.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Record {
    /// Unique per write.
    pub(crate) etag: Uuid,
    pub(crate) size: u64,
    pub(crate) last_modified_ms: i64,
    pub(crate) chunks: ChunkList,
    /// The inline content, which follows the chunks: all of a small file, or the latest appends.
    pub(crate) tail: Bytes,
    pub(crate) attributes: Vec<(String, String)>,
}

impl Record {
    /// Returns the etag as a string.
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

    /// Hashes the chunk list and the first `tail_bytes` of the tail. Returns `None` if the tail is
    /// shorter.
    pub(crate) fn fingerprint(&self, tail_bytes: usize) -> Option<blake3::Hash> {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&[u8::from(self.chunks.is_indexed)]);
        for id in self.chunks.ids() {
            hasher.update(id.as_bytes());
        }
        Some(hasher.update(self.tail.get(..tail_bytes)?).finalize())
    }

    /// Creates a record with inline content and a new etag.
    #[cfg(test)]
    pub(crate) fn inline(content: impl Into<Bytes>) -> Self {
        let (etag, tail) = (rainstorm_base::ids::unique_id(), content.into());
        Self { etag, size: tail.len() as u64, tail, ..Self::default() }
    }
}

/// Returns the etag as a string.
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
            attributes: attributes_to_proto(&record.attributes),
        }
    }
}

impl TryFrom<proto::Record> for Record {
    type Error = FsError;

    fn try_from(record: proto::Record) -> Result<Self> {
        let damaged = |reason: &str| FsError::corrupt("record", reason);
        let etag =
            Uuid::from_slice(&record.etag).map_err(|_| damaged("its etag is not 16 bytes long"))?;
        let chunks = ChunkList::from_proto(&record.chunks, record.indexed)?;
        // Copied, so that it does not keep the whole log's bytes in memory.
        let (size, tail) = (record.size, Bytes::copy_from_slice(&record.inline));
        let in_chunks = size.checked_sub(tail.len() as u64);
        if !in_chunks.is_some_and(|bytes| chunks.is_indexed || bytes == length_of(&chunks.chunks)) {
            return Err(damaged("its size does not match its content"));
        }
        let last_modified_ms = record.last_modified_ms;
        let attributes = attributes_from_proto(record.attributes);
        Ok(Self { etag, size, last_modified_ms, chunks, tail, attributes })
    }
}

pub(crate) fn attributes_to_proto(attributes: &[(String, String)]) -> Vec<proto::Attribute> {
    let attribute = |(name, value): &(String, String)| proto::Attribute {
        name: name.clone(),
        value: value.clone(),
    };
    attributes.iter().map(attribute).collect()
}

pub(crate) fn attributes_from_proto(attributes: Vec<proto::Attribute>) -> Vec<(String, String)> {
    attributes.into_iter().map(|attribute| (attribute.name, attribute.value)).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::chunks::id::ChunkId;
    use crate::chunks::list::{ChunkRef, cut, within};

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
