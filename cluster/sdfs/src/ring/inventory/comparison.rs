//! How two nodes find out which chunks only one of them has.
//!
//! One asks and compares, the other one only answers. The one that asks says what its chunks of a range add
//! up to. Where the other one's add up to something else, it answers with the sums of the range's parts, or
//! with its chunks if they are few. So what is sent depends on how much is different, and hardly on how much
//! there is. After "Range-Based Set Reconciliation" (Meyer 2023).

use std::collections::BTreeMap;

use super::{ChunkHash, Digest, Inventory};
use crate::ring::keys::KeyRange;

/// Ranges in one question. An answer has at most some 600 KB.
const ASKED_MAX: usize = 512;
/// So many chunks are told one by one: they take as much as a few rounds of sums.
const TOLD_MAX: u32 = 32;

/// Asks what a node has in a range if it is not the same as this.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Summary {
    /// The range.
    pub(crate) range: KeyRange,
    /// What the asker has there.
    pub(crate) digest: Digest,
}

/// What a node has in a range that it was asked about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Answer {
    /// The same as the asker.
    Same,
    /// Too much to tell: what each of the range's [parts](KeyRange::parts) adds up to.
    Parts(Vec<Digest>),
    /// These chunks, with their lengths, and no others.
    Chunks(Vec<(ChunkHash, u32)>),
}

/// What two nodes do not both have. A chunk of which they have different lengths is on both sides.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Difference {
    /// What only the node has that asked.
    pub(crate) only_here: Vec<(ChunkHash, u32)>,
    /// What only the other one has.
    pub(crate) only_there: Vec<(ChunkHash, u32)>,
}

/// A comparison of this node's chunks with those of another one. Chunks may come and go meanwhile; those are
/// found or not.
#[derive(Debug)]
pub(crate) struct Comparison {
    /// Where the two may differ. The last of them are asked about next.
    open: Vec<KeyRange>,
}

impl Comparison {
    /// Begins to compare ranges.
    pub(crate) fn new(ranges: Vec<KeyRange>) -> Self {
        Self { open: ranges }
    }

    /// Returns what is to be asked of the other node, and nothing once all is known. The question is the same
    /// until its answer is taken, so that it can be repeated.
    pub(crate) fn question(&self, inventory: &Inventory) -> Vec<Summary> {
        let summary =
            |range: &KeyRange| Summary { range: *range, digest: inventory.digest(*range) };
        self.open[self.answered()..].iter().map(summary).collect()
    }

    /// Takes the answer to the question, and returns what of the difference it tells.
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

    /// Returns how many ranges wait until the present question is answered.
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
    /// Answers another node's question, range by range.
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
    use std::time::{Duration, Instant};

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

    /// Compares two nodes, and returns what differs and how many bytes were sent and how often.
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
        fn what_is_found_is_what_two_sorted_sets_differ_in(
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
            let ranges = cuts.chunks_exact(2).filter_map(|two| KeyRange::new(two[0], two[1]));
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
    fn ten_of_a_hundred_thousand_chunks_are_found_within_100_kb_and_100_ms() {
        let chunk = |number: u32| (*blake3::hash(&number.to_le_bytes()).as_bytes(), 4 << 20);
        let (one, two) = (inventory((5..100_005).map(chunk)), inventory((0..100_000).map(chunk)));
        let run = || {
            let start = Instant::now();
            let (found, bytes, rounds) = compare(&one, &two, vec![KeyRange::ALL]);
            (start.elapsed(), found, bytes, rounds)
        };
        let (elapsed, found, bytes, rounds) = (0..5).map(|_| run()).min().unwrap();
        println!("found after {rounds} questions, {bytes} bytes and {elapsed:?}");
        assert_eq!(found, [(100_000..100_005).map(chunk).collect(), (0..5).map(chunk).collect()]);
        assert!(bytes < 100_000 && elapsed < Duration::from_millis(100));
    }

    #[test]
    fn an_answer_that_lacks_something_leaves_it_open() {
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
