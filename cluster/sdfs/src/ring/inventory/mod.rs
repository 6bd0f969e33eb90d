//! Which chunks a node has, in memory, so that two nodes find out what each of them lacks without opening a
//! file.

pub(crate) mod comparison;
mod digest;

use std::collections::BTreeMap;
use std::ops::Bound;

pub(crate) use self::digest::Digest;
use self::digest::Digests;
use super::keys::{KeyRange, key_of};

/// Names a chunk: the BLAKE3 hash of its bytes.
pub(crate) type ChunkHash = [u8; 32];

/// What is known of a chunk without reading it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Held {
    /// How many bytes it has.
    pub(crate) length: u32,
    /// Which write of this node, by number, wanted it to be there last.
    pub(crate) touched: u64,
}

/// The chunks of a node. It takes some 80 bytes for each, and 256 KiB.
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

    /// Takes in a chunk that is on the disk. One that is there already gets this length, and the later touch.
    pub(crate) fn insert(&mut self, hash: ChunkHash, mut held: Held) {
        if let Some(before) = self.remove(&hash) {
            held.touched = held.touched.max(before.touched);
        }
        let digest = Digest::of(&hash, held.length);
        self.digests.change(key_of(&hash), |all| *all += digest);
        self.bytes += u64::from(held.length);
        self.chunks.insert(hash, held);
    }

    /// Notes that somebody wants a chunk to be there, and tells whether it is.
    pub(crate) fn touch(&mut self, hash: &ChunkHash, write: u64) -> bool {
        let held = self.chunks.get_mut(hash);
        held.map(|held| held.touched = held.touched.max(write)).is_some()
    }

    /// Takes out a chunk that is no longer on the disk, or not whole.
    pub(crate) fn remove(&mut self, hash: &ChunkHash) -> Option<Held> {
        let held = self.chunks.remove(hash)?;
        let digest = Digest::of(hash, held.length);
        self.digests.change(key_of(hash), |all| *all -= digest);
        self.bytes -= u64::from(held.length);
        Some(held)
    }

    /// Returns what is known of a chunk, if it is there.
    pub(crate) fn get(&self, hash: &ChunkHash) -> Option<Held> {
        self.chunks.get(hash).copied()
    }

    /// Returns the chunk that comes next after a hash.
    pub(crate) fn after(&self, hash: &ChunkHash) -> Option<ChunkHash> {
        let mut behind =
            self.chunks.range::<ChunkHash, _>((Bound::Excluded(hash), Bound::Unbounded));
        behind.next().map(|(hash, _)| *hash)
    }

    /// Returns how many chunks there are.
    pub(crate) fn len(&self) -> usize {
        self.chunks.len()
    }

    /// Returns how many bytes all chunks have.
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

    /// Returns what the chunks of a range add up to. Its cost hardly depends on how many there are.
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
