//! Additive digests of sets of chunks.

use std::ops::{AddAssign, Range, SubAssign};

use super::ChunkHash;
use crate::ring::keys::{Key, KeyRange};

/// The digest of the chunks in a range. Equal digests mean the same chunks with the same lengths.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Digest {
    /// The number of chunks.
    pub(crate) chunks: u32,
    /// The sum of a value per chunk, derived from its hash and length.
    pub(crate) sum: u128,
}

impl Digest {
    /// Returns the digest of one chunk.
    pub(super) fn of(hash: &ChunkHash, length: u32) -> Self {
        let [first, second] = [0, 16].map(|from| {
            hash[from..from + 16].iter().fold(0, |all, byte| (all << 8) | u128::from(*byte))
        });
        // Lengths are weighted by the hash, so that errors in two lengths do not cancel out.
        let sum = first.wrapping_add((second | 1).wrapping_mul(u128::from(length)));
        Self { chunks: 1, sum }
    }
}

impl AddAssign for Digest {
    fn add_assign(&mut self, other: Self) {
        self.chunks = self.chunks.wrapping_add(other.chunks);
        self.sum = self.sum.wrapping_add(other.sum);
    }
}

impl SubAssign for Digest {
    fn sub_assign(&mut self, other: Self) {
        self.chunks = self.chunks.wrapping_sub(other.chunks);
        self.sum = self.sum.wrapping_sub(other.sum);
    }
}

/// Digests of all prefixes of keys up to 12 bits.
#[derive(Debug)]
pub(super) struct Digests {
    /// A binary tree in heap order: index 1 is the whole ring, and the children of `i` are `2i` and
    /// `2i + 1`.
    prefixes: Vec<Digest>,
}

impl Digests {
    const BITS: u32 = 12;
    const LEAVES: usize = 1 << Self::BITS;

    pub(super) fn new() -> Self {
        Self { prefixes: vec![Digest::default(); 2 * Self::LEAVES] }
    }

    /// Returns the leaf that contains a key.
    pub(super) fn leaf(key: Key) -> usize {
        (key >> (Key::BITS - Self::BITS)) as usize
    }

    /// Returns the keys of a leaf.
    pub(super) fn keys(leaf: usize) -> KeyRange {
        let first = (leaf as Key) << (Key::BITS - Self::BITS);
        KeyRange { first, last: first | (Key::MAX >> Self::BITS) }
    }

    /// Changes the digests of all prefixes of a key.
    pub(super) fn change(&mut self, key: Key, change: impl Fn(&mut Digest)) {
        let mut place = Self::LEAVES + Self::leaf(key);
        while place > 0 {
            change(&mut self.prefixes[place]);
            place /= 2;
        }
    }

    /// Sums a range of leaves, using inner nodes.
    pub(super) fn sum(&self, leaves: Range<usize>) -> Digest {
        let mut sum = Digest::default();
        let (mut first, mut end) = (leaves.start + Self::LEAVES, leaves.end + Self::LEAVES);
        while first < end {
            if first % 2 == 1 {
                sum += self.prefixes[first];
                first += 1;
            }
            if end % 2 == 1 {
                end -= 1;
                sum += self.prefixes[end];
            }
            (first, end) = (first / 2, end / 2);
        }
        sum
    }
}
