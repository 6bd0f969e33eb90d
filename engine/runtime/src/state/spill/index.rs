//! Finds the rows of a run by the positions of their keys, without reading the run.

use std::ops::{Range, RangeInclusive};

use arrow::datatypes::ToByteSlice;
use rainstorm_core::Result;
use rainstorm_core::memory::{Extent, SpillFile};

use super::Positions;

const FINGERPRINT_BITS: u32 = 16;
/// A bucket has this many rows on average, or up to twice as many.
const BUCKET_ROWS: usize = 8;
/// The number of buckets that are read from disk together.
const PAGE_BUCKETS: usize = 2048;

/// The leading bits of each row's position, in 3.5 bytes per row or less. The first bits select a
/// bucket, and the next 16 are the row's fingerprint. An absent key matches a fingerprint about once
/// in 5,000 lookups.
///
/// An index that was [loaded](StoredIndex::load) may have only some of the buckets.
#[derive(Debug, Clone, Default)]
pub(super) struct PositionIndex {
    /// The number of trailing bits that are not stored.
    shift: u32,
    first_bucket: usize,
    /// The first row of each bucket, and then the end of the last.
    starts: Vec<u32>,
    fingerprints: Vec<u16>,
    /// The next 8 bits of each position, which make a false match 256 times rarer. Narrow rows go
    /// without, because their index would take too much of the budget.
    suffixes: Vec<u8>,
    /// The level of each row in the run's [agenda](super::agenda); empty if all have the first.
    levels: Vec<u8>,
}

impl PositionIndex {
    /// Indexes ascending positions.
    pub(super) fn new(
        positions: impl ExactSizeIterator<Item = u64>,
        has_suffixes: bool,
        levels: Vec<u8>,
    ) -> Self {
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
        Self { shift, first_bucket: 0, starts, fingerprints, suffixes, levels }
    }

    /// Returns the index of a row in the vectors that have an entry for each row.
    #[inline]
    fn place(&self, row: usize) -> usize {
        row - self.starts[0] as usize
    }

    /// Returns the first row and the fingerprints of the bucket of a shifted position.
    #[inline]
    fn bucket(&self, prefix: u64) -> (usize, &[u16]) {
        let number = (prefix >> FINGERPRINT_BITS) as usize - self.first_bucket;
        let (start, end) = (self.starts[number] as usize, self.starts[number + 1] as usize);
        (start, &self.fingerprints[self.place(start)..self.place(end)])
    }

    /// Returns the rows whose keys may lie in `positions`.
    #[inline]
    #[expect(clippy::needless_bitwise_bool, reason = "a loop without branches is vectorised")]
    pub(super) fn rows(&self, positions: &Positions) -> Range<usize> {
        let (first, last) = (positions.start() >> self.shift, positions.end() >> self.shift);
        let (start, fingerprints) = self.bucket(first);
        if first == last && !fingerprints.iter().fold(false, |has, it| has | (*it == first as u16))
        {
            return start..start;
        }
        let start = start + fingerprints.partition_point(|it| *it < first as u16);
        let (end, fingerprints) = self.bucket(last);
        start..end + fingerprints.partition_point(|it| *it <= last as u16)
    }

    /// Returns whether one of the [`rows`](Self::rows) for `positions` also passes the finer test.
    #[inline]
    pub(super) fn confirms(&self, row: usize, positions: &Positions) -> bool {
        let suffix = (positions.start() >> (self.shift - u8::BITS)) as u8;
        positions.start() != positions.end()
            || self.suffixes.get(self.place(row)).is_none_or(|it| *it == suffix)
    }

    #[inline]
    pub(super) fn level(&self, row: usize) -> usize {
        self.levels.get(self.place(row)).copied().unwrap_or(0).into()
    }

    /// Returns the positions that the key of each of the ascending `rows` may have.
    pub(super) fn positions(
        &self,
        rows: impl Iterator<Item = usize>,
    ) -> impl Iterator<Item = Positions> {
        let mut bucket = 0;
        rows.map(move |row| {
            if row >= self.starts[bucket + 1] as usize {
                bucket = self.starts.partition_point(|start| *start as usize <= row) - 1;
            }
            let fingerprint = u64::from(self.fingerprints[self.place(row)]);
            let prefix = ((self.first_bucket + bucket) as u64) << FINGERPRINT_BITS | fingerprint;
            prefix << self.shift..=prefix << self.shift | ((1 << self.shift) - 1)
        })
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&*self.starts)
            + size_of_val(&*self.fingerprints)
            + self.suffixes.len()
            + self.levels.len()
    }

    /// Appends a complete index to a file.
    pub(super) fn store(&self, file: &mut SpillFile) -> Result<StoredIndex> {
        let buckets = self.starts.len() - 1;
        let page_buckets = PAGE_BUCKETS.min(buckets);
        let page = |first: usize| {
            let starts = &self.starts[first..=first + page_buckets];
            let rows = starts[0] as usize..starts[page_buckets] as usize;
            let parts = [
                starts.to_byte_slice(),
                self.fingerprints[rows.clone()].to_byte_slice(),
                self.suffixes.get(rows.clone()).unwrap_or_default(),
                self.levels.get(rows).unwrap_or_default(),
            ];
            file.append(&parts.concat())
        };
        let pages = (0..buckets).step_by(page_buckets).map(page).collect::<Result<_>>()?;
        let has_suffixes = !self.suffixes.is_empty();
        Ok(StoredIndex { shift: self.shift, page_buckets, has_suffixes, pages })
    }
}

/// The location of an index in the file of its run.
#[derive(Debug)]
pub(super) struct StoredIndex {
    shift: u32,
    page_buckets: usize,
    has_suffixes: bool,
    pages: Vec<Extent>,
}

impl StoredIndex {
    fn pages_of(&self, span: &Positions) -> RangeInclusive<usize> {
        let page = |it: &u64| (it >> self.shift >> FINGERPRINT_BITS) as usize / self.page_buckets;
        page(span.start())..=page(span.end())
    }

    /// Reads the part of the index that answers for the positions in `span`.
    pub(super) fn load(&self, file: &SpillFile, span: &Positions) -> Result<PositionIndex> {
        let pages = self.pages_of(span);
        let first_bucket = pages.start() * self.page_buckets;
        let mut index = PositionIndex { shift: self.shift, first_bucket, ..Default::default() };
        for extent in &self.pages[pages] {
            let page = file.read(*extent)?;
            let (starts, rest) = page.split_at((self.page_buckets + 1) * size_of::<u32>());
            // The end of a page is the start of the next.
            index.starts.pop();
            index.starts.extend(starts.as_chunks().0.iter().map(|it| u32::from_ne_bytes(*it)));
            let end = index.starts[index.starts.len() - 1];
            let rows = index.place(end as usize) - index.fingerprints.len();
            let (fingerprints, rest) = rest.split_at(rows * size_of::<u16>());
            let (suffixes, levels) = rest.split_at(if self.has_suffixes { rows } else { 0 });
            let fingerprints = fingerprints.as_chunks().0.iter();
            index.fingerprints.extend(fingerprints.map(|it| u16::from_ne_bytes(*it)));
            index.suffixes.extend_from_slice(suffixes);
            index.levels.extend_from_slice(levels);
        }
        Ok(index)
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use proptest::prelude::*;
    use rainstorm_core::memory::SpillDisk;

    use super::*;
    use crate::state::spill::position;

    proptest! {
        #[test]
        fn rows_and_positions_find_each_other(
            keys in prop::collection::vec((any::<u64>(), 1..4_usize), 1..300),
            bounds in any::<[u64; 2]>(),
        ) {
            let repeated = keys.iter().flat_map(|(key, rows)| std::iter::repeat_n(*key, *rows));
            let mut all: Vec<u64> = repeated.chain([0, u64::MAX]).collect();
            all.sort_unstable();
            let index = PositionIndex::new(all.iter().copied(), true, Vec::new());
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

    #[test]
    fn a_part_that_is_read_from_disk_answers_like_the_whole_index() {
        let mut all: Vec<u64> = (0..200_000).map(position).collect();
        all.sort_unstable();
        let disk = Arc::new(SpillDisk::new(std::env::temp_dir()));
        for (has_suffixes, levels) in [(false, 0), (true, 0), (false, all.len()), (true, all.len())]
        {
            let levels = all[..levels].iter().map(|key| (key >> 8) as u8).collect();
            let whole = PositionIndex::new(all.iter().copied(), has_suffixes, levels);
            let mut file = SpillFile::create(&disk).unwrap();
            let span = all[60_000]..=all[130_000];
            let part = whole.store(&mut file).unwrap().load(&file, &span).unwrap();
            assert!(part.memory_bytes() < whole.memory_bytes() * 2 / 3);
            let rows = whole.rows(&span);
            assert_eq!(part.rows(&span), rows);
            assert!(part.positions(rows.clone()).eq(whole.positions(rows)));
            for (row, key) in all.iter().enumerate().take(130_000).skip(60_000) {
                assert!(part.rows(&(*key..=*key)).contains(&row));
                assert!(part.confirms(row, &(*key..=*key)));
                assert_eq!(part.level(row), whole.level(row));
            }
        }
    }
}
