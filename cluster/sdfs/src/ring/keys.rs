//! Places on the ring.

/// A place on the ring. Behind the greatest comes 0.
pub(crate) type Key = u64;

/// Returns where a chunk lies, by the hash that names it.
pub(crate) fn key_of(hash: &[u8; 32]) -> Key {
    hash[..size_of::<Key>()].iter().fold(0, |key, byte| (key << 8) | Key::from(*byte))
}

/// The keys from one to another, both included. What goes across the ring's end is two of these.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct KeyRange {
    /// The least of them.
    pub(super) first: Key,
    /// The greatest.
    pub(super) last: Key,
}

impl KeyRange {
    /// The whole ring.
    pub(crate) const ALL: Self = Self { first: 0, last: Key::MAX };
    /// Into how many parts a range is cut, at most.
    pub(crate) const PARTS: usize = 16;

    /// Makes a range, unless its last key comes before its first.
    pub(crate) fn new(first: Key, last: Key) -> Option<Self> {
        (first <= last).then_some(Self { first, last })
    }

    pub(crate) fn first(self) -> Key {
        self.first
    }

    pub(crate) fn last(self) -> Key {
        self.last
    }

    /// Tells whether a key is among them.
    #[cfg(test)]
    pub(crate) fn contains(self, key: Key) -> bool {
        (self.first..=self.last).contains(&key)
    }

    /// Cuts it into [`PARTS`](Self::PARTS) of equal length, or fewer where it has few keys.
    pub(crate) fn parts(self) -> impl Iterator<Item = Self> {
        let length = (self.last - self.first) / Self::PARTS as Key + 1;
        let firsts =
            (0..Self::PARTS as Key).map_while(move |part| self.first.checked_add(part * length));
        firsts.filter_map(move |first| {
            Self::new(first, first.saturating_add(length - 1).min(self.last))
        })
    }

    /// Returns what lies between ranges that are in order.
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

    /// Returns which part of the ring it is, from 0 to 1.
    pub(crate) fn share(self) -> f64 {
        ((self.last - self.first) as f64 + 1.0) / 2_f64.powi(64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_lies_where_its_hash_begins() {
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
    fn parts_are_together_the_whole() {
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
