//! Set reconciliation: finds the chunks that only one of two inventories has.
//!
//! The asker sends the digests of key ranges. If a digest differs, the other side replies with the
//! digests of the subranges, or with the chunks if they are few. Traffic therefore depends on the
//! size of the difference, and hardly on that of the inventories. It follows "Range-Based Set
//! Reconciliation" (Meyer, 2023).

use std::collections::BTreeMap;

use super::{ChunkHash, Digest, Inventory};
use crate::ring::keys::KeyRange;

/// The maximum number of ranges per request, which limits a reply to about 600 KB.
const ASKED_MAX: usize = 512;
/// Up to this many chunks are listed directly, which costs as much as a few rounds of digests.
const TOLD_MAX: u32 = 32;

/// The asker's digest of one key range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    /// The range.
    pub(crate) range: KeyRange,
    /// The digest of the asker's chunks in it.
    pub(crate) digest: Digest,
}

/// The reply for one key range.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The digests are equal.
    Same,
    /// The range has too many chunks to list, so these are the digests of its
    /// [parts](KeyRange::parts).
    Parts(Vec<Digest>),
    /// All chunks in the range, with their lengths.
    Chunks(Vec<(ChunkHash, u32)>),
}

/// The difference of two inventories. A chunk with different lengths is on both sides.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Difference {
    /// The chunks that only the asker has.
    pub(crate) only_here: Vec<(ChunkHash, u32)>,
    /// The chunks that only the other side has.
    pub(crate) only_there: Vec<(ChunkHash, u32)>,
}

/// The asker's side of a reconciliation. It may or may not notice concurrent changes.
#[derive(Debug)]
pub(crate) struct Comparison {
    /// The ranges that may differ. The last ones are requested next.
    open: Vec<KeyRange>,
}

impl Comparison {
    /// Starts to compare ranges.
    pub(crate) fn new(ranges: Vec<KeyRange>) -> Self {
        Self { open: ranges }
    }

    /// Returns the next request, which is empty when the comparison is complete. It covers the same
    /// ranges until it is answered, so it can be retried.
    pub(crate) fn question(&self, inventory: &Inventory) -> Vec<Summary> {
        let summary =
            |range: &KeyRange| Summary { range: *range, digest: inventory.digest(*range) };
        self.open[self.answered()..].iter().map(summary).collect()
    }

    /// Applies the reply to the current request, and returns the differences that it reveals.
    pub(crate) fn take(&mut self, inventory: &Inventory, answers: Vec<Answer>) -> Difference {
        let mut difference = Difference::default();
        let asked = self.open.split_off(self.answered());
        let mut answers = answers.into_iter();
        for range in asked {
            match answers.next() {
                Some(Answer::Same) => {}
                Some(Answer::Parts(digests)) => {
                    let is_open = |(place, part): &(usize, KeyRange)| {
                        digests.get(*place) != Some(&inventory.digest(*part))
                    };
                    let open = range.parts().enumerate().filter(is_open);
                    self.open.extend(open.map(|(_, part)| part));
                }
                Some(Answer::Chunks(chunks)) => difference.add(inventory, range, chunks),
                None => self.open.push(range),
            }
        }
        difference
    }

    /// Returns the number of open ranges that are not part of the current request.
    fn answered(&self) -> usize {
        self.open.len().saturating_sub(ASKED_MAX)
    }
}

impl Difference {
    /// Compares the chunks that two nodes have in a range.
    fn add(&mut self, here: &Inventory, range: KeyRange, there: Vec<(ChunkHash, u32)>) {
        let there: BTreeMap<ChunkHash, u32> = there.into_iter().collect();
        let held = here.within(range).map(|(hash, held)| (*hash, held.length));
        self.only_here.extend(held.filter(|(hash, length)| there.get(hash) != Some(length)));
        let is_missing = |(hash, length): &(ChunkHash, u32)| {
            here.get(hash).is_none_or(|held| held.length != *length)
        };
        self.only_there.extend(there.into_iter().filter(is_missing));
    }
}

impl Inventory {
    /// Answers another node's request, range by range.
    pub(crate) fn answer(&self, question: &[Summary]) -> Vec<Answer> {
        let answer = |asked: &Summary| {
            let (range, digest) = (asked.range, self.digest(asked.range));
            if digest == asked.digest {
                Answer::Same
            } else if digest.chunks <= TOLD_MAX || range.first == range.last {
                let chunks = self.within(range).map(|(hash, held)| (*hash, held.length));
                Answer::Chunks(chunks.collect())
            } else {
                Answer::Parts(range.parts().map(|part| self.digest(part)).collect())
            }
        };
        question.iter().take(ASKED_MAX).map(answer).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::super::{Held, key_of};
    use super::*;

    type Chunks = BTreeSet<(ChunkHash, u32)>;

    fn inventory(chunks: impl IntoIterator<Item = (ChunkHash, u32)>) -> Inventory {
        let mut inventory = Inventory::default();
        for (hash, length) in chunks {
            inventory.insert(hash, Held { length, touched: 0 });
        }
        inventory
    }

    /// Compares two inventories. Returns the difference, the bytes sent and the number of rounds.
    fn compare(
        one: &Inventory,
        two: &Inventory,
        ranges: Vec<KeyRange>,
    ) -> ([Chunks; 2], usize, u32) {
        let mut comparison = Comparison::new(ranges);
        let (mut found, mut bytes, mut rounds) = ([Chunks::new(), Chunks::new()], 0, 0);
        loop {
            let question = comparison.question(one);
            if question.is_empty() {
                return (found, bytes, rounds);
            }
            let answers = two.answer(&question);
            rounds += 1;
            bytes += question.len() * 36;
            bytes += answers.iter().map(size).sum::<usize>();
            let Difference { only_here, only_there } = comparison.take(one, answers);
            found[0].extend(only_here);
            found[1].extend(only_there);
        }
    }

    fn size(answer: &Answer) -> usize {
        match answer {
            Answer::Same => 1,
            Answer::Parts(digests) => 1 + digests.len() * 20,
            Answer::Chunks(chunks) => 1 + chunks.len() * 36,
        }
    }

    /// Some chunks lie close to each other, and some have the same key.
    fn some_chunks() -> impl Strategy<Value = Vec<(ChunkHash, u32)>> {
        let key = prop_oneof![any::<u64>(), 0..3_u64, 0..1000_u64, u64::MAX - 9..=u64::MAX];
        let hash = (key, any::<u8>()).prop_map(|(key, last)| {
            let mut hash = [last; 32];
            hash[..8].copy_from_slice(&key.to_be_bytes());
            hash
        });
        prop::collection::vec((hash, 0..3_u32), 0..400)
    }

    proptest! {
        #![proptest_config(ProptestConfig::with_cases(64))]

        #[test]
        fn reconciliation_finds_the_difference_of_two_sorted_sets(
            both in some_chunks(),
            some in some_chunks(),
            others in some_chunks(),
            cuts in prop::collection::btree_set(any::<u64>(), 2..6),
        ) {
            let mut one = inventory(both.iter().chain(&some).copied());
            let two = inventory(both.iter().chain(&others).copied());
            for (hash, _) in some.iter().take(50) {
                one.remove(hash);
            }
            let cuts: Vec<u64> = cuts.into_iter().collect();
            let ranges = cuts.as_chunks().0.iter().filter_map(|&[from, to]| KeyRange::new(from, to));
            for ranges in [vec![KeyRange::ALL], ranges.collect()] {
                let [here, there] = [&one, &two].map(|inventory| -> Chunks {
                    let all = inventory.within(KeyRange::ALL).map(|(hash, held)| (*hash, held.length));
                    let is_in = |(hash, _): &(ChunkHash, u32)| {
                        ranges.iter().any(|range| range.contains(key_of(hash)))
                    };
                    all.filter(is_in).collect()
                });
                let differ = [&here - &there, &there - &here];
                prop_assert_eq!(compare(&one, &two, ranges).0, differ);
            }
        }
    }

    #[test]
    fn ten_of_a_hundred_thousand_chunks_are_found_within_100_kb() {
        let chunk = |number: u32| (*blake3::hash(&number.to_le_bytes()).as_bytes(), 4 << 20);
        let (one, two) = (inventory((5..100_005).map(chunk)), inventory((0..100_000).map(chunk)));
        let (found, bytes, _) = compare(&one, &two, vec![KeyRange::ALL]);
        assert_eq!(found, [(100_000..100_005).map(chunk).collect(), (0..5).map(chunk).collect()]);
        assert!(bytes < 100_000, "{bytes} bytes");
    }

    #[test]
    fn ranges_missing_from_an_answer_stay_open() {
        let chunks =
            (0..100).map(|number: u32| (*blake3::hash(&number.to_le_bytes()).as_bytes(), 1));
        let (one, two) = (Inventory::default(), inventory(chunks));
        let mut comparison = Comparison::new(vec![KeyRange::ALL]);
        let question = comparison.question(&one);
        comparison.take(&one, Vec::new());
        assert_eq!(comparison.question(&one), question);
        comparison.take(&one, vec![Answer::Parts(Vec::new())]);
        let question = comparison.question(&one);
        assert_eq!(question.len(), KeyRange::PARTS);
        assert_eq!(comparison.take(&one, two.answer(&question)).only_there.len(), 100);
    }
}
