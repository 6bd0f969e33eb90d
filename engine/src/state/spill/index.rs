//! Finds the rows of a run by the positions of their keys, without reading the run.

use std::ops::Range;

use super::Positions;

const FINGERPRINT_BITS: u32 = 16;
/// A bucket has this many rows on average, or up to twice as many.
const BUCKET_ROWS: usize = 8;

/// The leading bits of each row's position, in 3.5 bytes per row or less. The first bits select a
/// bucket, and the next 16 are the row's fingerprint. An absent key matches a fingerprint about once
/// in 5,000 lookups.
#[derive(Debug)]
pub(super) struct PositionIndex {
    /// The number of trailing bits that are not stored.
    shift: u32,
    /// The first row of each bucket, and then the number of rows.
    starts: Vec<u32>,
    fingerprints: Vec<u16>,
    /// The next 8 bits of each position, which make a false match 256 times rarer. Narrow rows go
    /// without, because their index would take too much of the budget.
    suffixes: Vec<u8>,
}

impl PositionIndex {
    /// Indexes ascending positions.
    pub(super) fn new(positions: impl ExactSizeIterator<Item = u64>, has_suffixes: bool) -> Self {
        let bucket_bits = (positions.len() / BUCKET_ROWS).max(1).ilog2();
        let shift = u64::BITS - FINGERPRINT_BITS - bucket_bits;
        let mut starts = vec![0; (1 << bucket_bits) + 1];
        let mut fingerprints = Vec::with_capacity(positions.len());
        let mut suffixes = Vec::with_capacity(if has_suffixes { positions.len() } else { 0 });
        for position in positions {
            suffixes.extend(has_suffixes.then_some((position >> (shift - u8::BITS)) as u8));
            starts[(position >> shift >> FINGERPRINT_BITS) as usize + 1] += 1;
            fingerprints.push((position >> shift) as u16);
        }
        for bucket in 1..starts.len() {
            starts[bucket] += starts[bucket - 1];
        }
        Self { shift, starts, fingerprints, suffixes }
    }

    #[inline]
    fn bucket(&self, number: usize) -> Range<usize> {
        self.starts[number] as usize..self.starts[number + 1] as usize
    }

    /// Returns the rows whose keys may lie in `positions`.
    #[inline]
    pub(super) fn rows(&self, positions: &Positions) -> Range<usize> {
        let (first, last) = (positions.start() >> self.shift, positions.end() >> self.shift);
        let bucket = self.bucket((first >> FINGERPRINT_BITS) as usize);
        let fingerprints = &self.fingerprints[bucket.clone()];
        let skipped = fingerprints.partition_point(|it| *it < first as u16);
        let start = bucket.start + skipped;
        if first == last && fingerprints.get(skipped) != Some(&(first as u16)) {
            return start..start;
        }
        let bucket = self.bucket((last >> FINGERPRINT_BITS) as usize);
        start..bucket.start + self.fingerprints[bucket].partition_point(|it| *it <= last as u16)
    }

    /// Returns whether one of the [`rows`](Self::rows) for `positions` also passes the finer test.
    #[inline]
    pub(super) fn confirms(&self, row: usize, positions: &Positions) -> bool {
        let suffix = (positions.start() >> (self.shift - u8::BITS)) as u8;
        positions.start() != positions.end()
            || self.suffixes.get(row).is_none_or(|it| *it == suffix)
    }

    /// Returns the positions that the key of each of the ascending `rows` may have.
    pub(super) fn positions(
        &self,
        rows: impl Iterator<Item = usize>,
    ) -> impl Iterator<Item = Positions> {
        let mut bucket = 0;
        rows.map(move |row| {
            if row >= self.bucket(bucket).end {
                bucket = self.starts.partition_point(|start| *start as usize <= row) - 1;
            }
            let prefix = (bucket as u64) << FINGERPRINT_BITS | u64::from(self.fingerprints[row]);
            prefix << self.shift..=prefix << self.shift | ((1 << self.shift) - 1)
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.starts) + size_of_val(&*self.fingerprints) + self.suffixes.len()
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_and_positions_find_each_other(
            keys in prop::collection::vec((any::<u64>(), 1..4_usize), 1..300),
            bounds in any::<[u64; 2]>(),
        ) {
            let repeated = keys.iter().flat_map(|(key, rows)| std::iter::repeat_n(*key, *rows));
            let mut all: Vec<u64> = repeated.chain([0, u64::MAX]).collect();
            all.sort_unstable();
            let index = PositionIndex::new(all.iter().copied(), true);
            let range = bounds[0].min(bounds[1])..=bounds[0].max(bounds[1]);
            for ((row, key), near) in all.iter().enumerate().zip(index.positions(0..all.len())) {
                prop_assert!(near.contains(key));
                prop_assert!(index.rows(&(*key..=*key)).contains(&row));
                prop_assert!(index.confirms(row, &(*key..=*key)));
                let other = key ^ 1 << (index.shift - 1);
                prop_assert!(!index.confirms(row, &(other..=other)));
                prop_assert!(!range.contains(key) || index.rows(&range).contains(&row));
            }
        }
    }
}
