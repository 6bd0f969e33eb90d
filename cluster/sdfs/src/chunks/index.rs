//! Index chunks, which hold long chunk lists so that records stay small.
//!
//! An index chunk is stored like any other. Each entry is a chunk's hash followed by its length as
//! four little-endian bytes. One index chunk covers about 450 GiB. This is version 1, which has no
//! header.

use bytes::Bytes;
use rainstorm_base::format::Format;

use super::id::ChunkId;
use super::list::{ChunkList, ChunkRef, length_of};
use super::node::Chunks;
use crate::config::CHUNK_BYTES;
use crate::error::{FsError, Result};

/// The maximum number of data chunks that a record lists directly.
pub(crate) const DIRECT_CHUNKS: usize = 3;
const ENTRY_BYTES: usize = 36;
const FORMAT: Format = Format::new("index", 1);

/// Encodes a list of chunks as the contents of index chunks.
pub(crate) fn encode(chunks: &[ChunkRef]) -> Vec<Bytes> {
    let entry =
        |chunk: &ChunkRef| (*chunk.id.as_bytes()).into_iter().chain(chunk.length.to_le_bytes());
    chunks
        .chunks(CHUNK_BYTES / ENTRY_BYTES)
        .map(|some| some.iter().flat_map(entry).collect())
        .collect()
}

/// Returns the entries of an index chunk with this content.
pub(crate) fn decode(id: ChunkId, bytes: &[u8]) -> Result<Vec<ChunkRef>> {
    let what = format!("chunk {id}");
    FORMAT.check_header(bytes).map_err(|newer| FsError::unsupported(&what, newer))?;
    let entry = |entry: &[u8]| {
        let (hash, length) = entry.split_last_chunk()?;
        Some(ChunkRef { id: ChunkId::from_slice(hash)?, length: u32::from_le_bytes(*length) })
    };
    let chunks: Option<_> = bytes.chunks(ENTRY_BYTES).map(entry).collect();
    chunks.ok_or_else(|| FsError::corrupt(what, "it is not a valid index chunk"))
}

/// Returns the number of data chunks in a list.
pub(crate) fn count(list: &ChunkList) -> u64 {
    if list.is_indexed {
        length_of(&list.chunks) / ENTRY_BYTES as u64
    } else {
        list.chunks.len() as u64
    }
}

impl Chunks {
    /// Returns the data chunks of a list, reading its index chunks if it has any.
    ///
    /// # Errors
    /// `Corrupt` if no node has one of its index chunks.
    pub(crate) async fn resolve(&self, list: &ChunkList) -> Result<Vec<ChunkRef>> {
        if !list.is_indexed {
            return Ok(list.chunks.to_vec());
        }
        let mut chunks = Vec::new();
        for index in list.ids() {
            chunks.extend(self.read_index(index).await?);
        }
        Ok(chunks)
    }

    /// Returns the entries of an index chunk.
    pub(crate) async fn read_index(&self, id: ChunkId) -> Result<Vec<ChunkRef>> {
        decode(id, &self.get(id).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_that_is_too_long_for_one_index_chunk_gets_two() {
        let id = ChunkId::of(&[]);
        let chunks: Vec<_> = (0..120_000).map(|length| ChunkRef { id, length }).collect();
        let indexes = encode(&chunks);
        assert!(indexes.len() == 2 && indexes[0].len() <= CHUNK_BYTES);
        assert!(indexes.iter().flat_map(|index| decode(id, index).unwrap()).eq(chunks));
        assert!(matches!(decode(id, &indexes[1][1..]), Err(FsError::Corrupt { .. })));
    }

    #[test]
    fn a_newer_version_is_refused_even_if_it_has_the_length_of_an_entry() {
        let bytes = format!("{:ENTRY_BYTES$}", "rainstorm index 2\n");
        let error = decode(ChunkId::of(&[]), bytes.as_bytes()).unwrap_err();
        assert!(error.to_string().contains("version 2 of the format 'index'"), "{error}");
    }
}
