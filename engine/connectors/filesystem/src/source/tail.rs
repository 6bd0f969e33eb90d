//! The fingerprint of the bytes before a position in a followed file.

use bytes::Bytes;
use rainstorm_core::hash::hash_bytes;
use serde_json::{Value, json};

/// The length and hash of the last bytes that were read. They identify the file after it has grown.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Tail {
    pub bytes: usize,
    pub hash: u64,
}

impl Tail {
    /// How many bytes are compared.
    pub(crate) const BYTES_MAX: usize = 64;

    /// Fingerprints the end of these blocks.
    pub fn of<'a>(
        text: impl IntoIterator<Item = &'a Bytes, IntoIter: DoubleEndedIterator>,
    ) -> Self {
        let bytes = text.into_iter().rev().flat_map(|block| block.iter().rev());
        let mut bytes: Vec<u8> = bytes.take(Self::BYTES_MAX).copied().collect();
        bytes.reverse();
        Self { bytes: bytes.len(), hash: hash_bytes(&bytes) }
    }

    /// Returns whether `text` begins with the fingerprinted bytes.
    pub(crate) fn begins(self, text: &[u8]) -> bool {
        text.get(..self.bytes).is_some_and(|tail| hash_bytes(tail) == self.hash)
    }

    pub(crate) fn to_json(self) -> Value {
        json!({ "bytes": self.bytes, "hash": self.hash })
    }

    pub(crate) fn of_json(value: &Value) -> Option<Self> {
        let bytes = usize::try_from(value.get("bytes")?.as_u64()?).ok()?;
        Some(Self { bytes, hash: value.get("hash")?.as_u64()? })
    }
}
