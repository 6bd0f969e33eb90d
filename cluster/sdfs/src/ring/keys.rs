//! Keys and key ranges of the ring.

/// A position on the ring, which wraps around to 0.
pub(crate) type Key = u64;

/// Returns the key of a chunk: the first eight bytes of its hash.
pub(crate) fn key_of(hash: &[u8; 32]) -> Key {
    hash[..size_of::<Key>()].iter().fold(0, |key, byte| (key << 8) | Key::from(*byte))
}

/// An inclusive range of keys. A range that wraps around is represented as two.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRange {
    /// The first key.
    pub(super) first: Key,
    /// The last key.
    pub(super) last: Key,
}

impl KeyRange {
    /// The whole ring.
    pub(crate) const ALL: Self = Self { first: 0, last: Key::MAX };
    /// The maximum number of parts that a range is split into.
    pub(crate) const PARTS: usize = 16;

    /// Creates a range, unless its last key comes before its first.
    pub(crate) fn new(first: Key, last: Key) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }

    pub(crate) fn first(self) -> Key {
        self.first
    }

    pub(crate) fn last(self) -> Key {
        self.last
    }

    /// Returns whether the range contains a key.
    #[cfg(test)]
    pub(crate) fn contains(self, key: Key) -> bool {
        (self.first..=self.last).contains(&key)
    }

    /// Splits the range into [`PARTS`](Self::PARTS) equal parts, or fewer if it has few keys.
    pub(crate) fn parts(self) -> impl Iterator<Item = Self> {
        let length = (self.last - self.first) / Self::PARTS as Key + 1;
        let firsts =
            (0..Self::PARTS as Key).map_while(move |part| self.first.checked_add(part * length));
        firsts.filter_map(move |first| {
            Self::new(first, first.saturating_add(length - 1).min(self.last))
        })
    }

    /// Returns the complement of sorted ranges.
    pub(crate) fn gaps(ranges: &[Self]) -> Vec<Self> {
        let mut gaps = Vec::new();
        let mut next = Some(0);
        for range in ranges {
            gaps.extend(next.zip(range.first.checked_sub(1)).and_then(|(a, b)| Self::new(a, b)));
            next = range.last.checked_add(1);
        }
        gaps.extend(next.and_then(|first| Self::new(first, Key::MAX)));
        gaps
    }

    /// Returns the range's fraction of the ring.
    pub(crate) fn share(self) -> f64 {
        ((self.last - self.first) as f64 + 1.0) / 2_f64.powi(64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_key_of_a_chunk_is_the_start_of_its_hash() {
        let mut hash = [0xff; 32];
        hash[..8].copy_from_slice(&[0x01, 0x23, 0x45, 0x67, 0x89, 0xab, 0xcd, 0xef]);
        assert_eq!(key_of(&hash), 0x0123_4567_89ab_cdef);
    }

    #[test]
    fn gaps_are_what_is_left_of_the_ring() {
        let range = |first, last| KeyRange::new(first, last).unwrap();
        assert_eq!(KeyRange::gaps(&[]), [KeyRange::ALL]);
        assert_eq!(KeyRange::gaps(&[KeyRange::ALL]), []);
        assert_eq!(KeyRange::gaps(&[range(0, 4), range(7, 8)]), [range(5, 6), range(9, Key::MAX)]);
        assert_eq!(KeyRange::gaps(&[range(3, Key::MAX)]), [range(0, 2)]);
    }

    #[test]
    fn the_parts_of_a_range_cover_it() {
        let top = Key::MAX;
        for (first, last) in [(0, top), (7, 7), (3, 5), (0, 15), (0, 16), (top - 20, top), (9, top)]
        {
            let range = KeyRange::new(first, last).unwrap();
            let parts: Vec<KeyRange> = range.parts().collect();
            assert!(parts.len() <= KeyRange::PARTS);
            assert_eq!((parts[0].first, parts[parts.len() - 1].last), (first, last));
            assert!(parts.windows(2).all(|two| two[0].last + 1 == two[1].first), "{parts:?}");
        }
    }
}
