//! A multimap from hashes to row numbers.

use hashbrown::hash_table::Entry;

use super::pages::Pages;
use super::partitioned_table::PartitionedTable;

/// The end of a chain.
const NONE: u32 = u32::MAX;

/// Finds row numbers by hash. Those with the same hash form a doubly linked list, so removal takes
/// constant time however long the chain is.
#[derive(Debug, Default)]
pub(crate) struct HashChains {
    /// The first number of each hash.
    heads: PartitionedTable<u32>,
    /// By number.
    links: Pages<Link>,
}

#[derive(Debug, Clone, Copy)]
struct Link {
    hash: u64,
    before: u32,
    after: u32,
}

impl HashChains {
    /// Inserts a number that is not yet present.
    pub(crate) fn insert(&mut self, number: u32, hash: u64) {
        let Self { heads, links } = self;
        links.grow(number as usize + 1, || Link { hash: 0, before: NONE, after: NONE });
        let known = |other: &u32| links[*other as usize].hash;
        let after = match heads.entry(hash, |other| known(other) == hash, known) {
            Entry::Occupied(mut head) => std::mem::replace(head.get_mut(), number),
            Entry::Vacant(place) => {
                place.insert(number);
                NONE
            }
        };
        links[number as usize] = Link { hash, before: NONE, after };
        if after != NONE {
            links[after as usize].before = number;
        }
    }

    /// Removes a number that is present.
    pub(crate) fn remove(&mut self, number: u32) {
        let Link { hash, before, after } = self.links[number as usize];
        if after != NONE {
            self.links[after as usize].before = before;
        }
        if before != NONE {
            self.links[before as usize].after = after;
        } else if let Ok(mut head) = self.heads.find_entry(hash, |other| *other == number) {
            if after == NONE {
                head.remove();
            } else {
                *head.get_mut() = after;
            }
        }
    }

    /// Visits the numbers of a hash.
    pub(crate) fn find(&self, hash: u64, mut visit: impl FnMut(u32)) {
        let is_same = |number: &u32| self.links[*number as usize].hash == hash;
        let mut next = self.heads.find(hash, is_same).copied().unwrap_or(NONE);
        while next != NONE {
            visit(next);
            next = self.links[next as usize].after;
        }
    }

    /// Returns the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.heads.memory_bytes() + self.links.memory_bytes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_are_found_by_their_hash_until_they_are_taken_out() {
        let mut chains = HashChains::default();
        let hash = |number: u32| u64::from(number % 7).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let found = |chains: &HashChains, class: u32| {
            let mut found = Vec::new();
            chains.find(hash(class), |number| found.push(number));
            found.sort_unstable();
            found
        };
        (0..100).for_each(|number| chains.insert(number, hash(number)));
        let mut there = (0..100).collect::<Vec<u32>>();
        // Removes from the start, the end and the middle of chains.
        for number in [99, 0, 50, 57, 43, 1, 8, 15, 92] {
            chains.remove(number);
            there.retain(|other| *other != number);
            for class in 0..7 {
                let expected = there.iter().copied().filter(|number| number % 7 == class);
                assert_eq!(found(&chains, class), expected.collect::<Vec<_>>());
            }
        }
        for number in there {
            chains.remove(number);
        }
        assert!((0..7).all(|class| found(&chains, class).is_empty()));
        chains.insert(3, hash(3));
        assert_eq!(found(&chains, 3), [3]);
    }
}
