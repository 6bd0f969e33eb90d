//! The in-memory inventory of a node's chunks, which lets two nodes be compared without disk
//! access.

pub(crate) mod comparison;
mod digest;

use std::collections::BTreeMap;
use std::ops::Bound;

pub(crate) use self::digest::Digest;
use self::digest::Digests;
use super::keys::{KeyRange, key_of};

/// The id of a chunk: the BLAKE3 hash of its content.
pub(crate) type ChunkHash = [u8; 32];

/// The inventory's entry for a chunk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Held {
    /// Its length in bytes.
    pub(crate) length: u32,
    /// The number of the last local write or confirmation of it.
    pub(crate) touched: u64,
}

/// A set of chunks with range digests. It takes 256 KiB plus about 80 bytes per chunk.
#[derive(Debug)]
pub(crate) struct Inventory {
    chunks: BTreeMap<ChunkHash, Held>,
    digests: Digests,
    bytes: u64,
}

impl Default for Inventory {
    fn default() -> Self {
        Self { chunks: BTreeMap::new(), digests: Digests::new(), bytes: 0 }
    }
}

impl Inventory {
    /// Lists all chunks.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (&ChunkHash, &Held)> {
        self.chunks.iter()
    }

    /// Inserts a chunk. An existing entry gets the new length and the later `touched`.
    pub(crate) fn insert(&mut self, hash: ChunkHash, mut held: Held) {
        if let Some(before) = self.remove(&hash) {
            held.touched = held.touched.max(before.touched);
        }
        let digest = Digest::of(&hash, held.length);
        self.digests.change(key_of(&hash), |all| *all += digest);
        self.bytes += u64::from(held.length);
        self.chunks.insert(hash, held);
    }

    /// Marks a chunk as in use, and returns whether it exists.
    pub(crate) fn touch(&mut self, hash: &ChunkHash, write: u64) -> bool {
        let held = self.chunks.get_mut(hash);
        held.map(|held| held.touched = held.touched.max(write)).is_some()
    }

    /// Removes a chunk.
    pub(crate) fn remove(&mut self, hash: &ChunkHash) -> Option<Held> {
        let held = self.chunks.remove(hash)?;
        let digest = Digest::of(hash, held.length);
        self.digests.change(key_of(hash), |all| *all -= digest);
        self.bytes -= u64::from(held.length);
        Some(held)
    }

    /// Returns the entry of a chunk.
    pub(crate) fn get(&self, hash: &ChunkHash) -> Option<Held> {
        self.chunks.get(hash).copied()
    }

    /// Returns the chunk that comes next after a hash.
    pub(crate) fn after(&self, hash: &ChunkHash) -> Option<ChunkHash> {
        let mut behind =
            self.chunks.range::<ChunkHash, _>((Bound::Excluded(hash), Bound::Unbounded));
        behind.next().map(|(hash, _)| *hash)
    }

    /// Returns the number of chunks.
    pub(crate) fn len(&self) -> usize {
        self.chunks.len()
    }

    /// Returns the total size of the chunks in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Returns the chunks whose keys are in a range, in the order of their hashes.
    pub(crate) fn within(&self, range: KeyRange) -> impl Iterator<Item = (&ChunkHash, Held)> {
        let [mut first, mut last] = [[0; 32], [0xff; 32]];
        first[..8].copy_from_slice(&range.first.to_be_bytes());
        last[..8].copy_from_slice(&range.last.to_be_bytes());
        self.chunks.range(first..=last).map(|(hash, held)| (hash, *held))
    }

    /// Returns the digest of a range. The cost hardly depends on the number of chunks.
    pub(crate) fn digest(&self, range: KeyRange) -> Digest {
        let (first, last) = (Digests::leaf(range.first), Digests::leaf(range.last));
        if last - first < 2 {
            return self.add_up(range);
        }
        let mut digest = self.digests.sum(first + 1..last);
        digest += self.add_up(KeyRange { last: Digests::keys(first).last, ..range });
        digest += self.add_up(KeyRange { first: Digests::keys(last).first, ..range });
        digest
    }

    fn add_up(&self, range: KeyRange) -> Digest {
        self.within(range).fold(Digest::default(), |mut all, (hash, held)| {
            all += Digest::of(hash, held.length);
            all
        })
    }
}
