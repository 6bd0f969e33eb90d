//! A hash table that grows in parts.

use hashbrown::HashTable;
use hashbrown::hash_table::{AbsentEntry, Entry, OccupiedEntry};

const PARTS: usize = 64;
/// So many entries are in one part; a table that is small is dense.
const WHOLE_ENTRIES_MAX: usize = 1 << 16;
/// The bits of a hash that tell its part: those that the parts themselves do not look at, which go
/// by the lowest and the highest.
const PART_SHIFT: u32 = 32;

/// Entries by their hash. One large table holds what it had and twice as much again while it grows.
/// The parts of this one grow one after the other.
#[derive(Debug)]
pub(crate) struct PartedTable<T> {
    parts: Vec<HashTable<T>>,
}

impl<T> Default for PartedTable<T> {
    fn default() -> Self {
        Self { parts: vec![HashTable::new()] }
    }
}

impl<T> PartedTable<T> {
    /// Returns the place of the entry with this hash that `is_same` takes; see
    /// [`HashTable::entry`].
    pub(crate) fn entry(
        &mut self,
        hash: u64,
        is_same: impl FnMut(&T) -> bool,
        hash_of: impl Fn(&T) -> u64,
    ) -> Entry<'_, T> {
        if let [whole] = self.parts.as_mut_slice()
            && whole.len() >= WHOLE_ENTRIES_MAX
        {
            let whole = std::mem::take(whole);
            let capacity = 2 * whole.len() / PARTS;
            self.parts = (0..PARTS).map(|_| HashTable::with_capacity(capacity)).collect();
            for entry in whole {
                let hash = hash_of(&entry);
                self.part(hash).insert_unique(hash, entry, &hash_of);
            }
        }
        self.part(hash).entry(hash, is_same, hash_of)
    }

    /// Returns the entry with this hash that `is_same` takes; see [`HashTable::find`].
    #[inline]
    pub(crate) fn find(&self, hash: u64, is_same: impl FnMut(&T) -> bool) -> Option<&T> {
        self.parts[self.part_of(hash)].find(hash, is_same)
    }

    /// Brings the places of hashes into the processor's cache, if the table is large. In a loop that does nothing else
    /// many are fetched at once.
    pub(crate) fn warm(&self, hashes: &[u64]) {
        if self.parts.len() > 1 {
            std::hint::black_box(
                hashes.iter().filter(|hash| self.find(**hash, |_| true).is_some()).count(),
            );
        }
    }

    /// Finds the entry with this hash that `is_same` takes; see [`HashTable::find_entry`].
    pub(crate) fn find_entry(
        &mut self,
        hash: u64,
        is_same: impl FnMut(&T) -> bool,
    ) -> Result<OccupiedEntry<'_, T>, AbsentEntry<'_, T>> {
        self.part(hash).find_entry(hash, is_same)
    }

    fn part(&mut self, hash: u64) -> &mut HashTable<T> {
        let index = self.part_of(hash);
        &mut self.parts[index]
    }

    fn part_of(&self, hash: u64) -> usize {
        (hash >> PART_SHIFT) as usize & (self.parts.len() - 1)
    }

    /// Returns the entries, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.parts.iter().flatten()
    }

    /// Drops the entries that `is_kept` does not take.
    pub(crate) fn retain(&mut self, mut is_kept: impl FnMut(&mut T) -> bool) {
        self.parts.iter_mut().for_each(|part| part.retain(&mut is_kept));
    }

    /// Returns the bytes that it holds, without what its entries have elsewhere.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.parts.iter().map(HashTable::allocation_size).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes that have few bits in common with the numbers.
    fn hash_of(number: u64) -> u64 {
        number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31)
    }

    fn insert(table: &mut PartedTable<u64>, number: u64) -> bool {
        match table.entry(hash_of(number), |other| *other == number, |other| hash_of(*other)) {
            Entry::Occupied(_) => false,
            Entry::Vacant(place) => {
                place.insert(number);
                true
            }
        }
    }

    #[test]
    fn entries_are_found_however_many_there_are() {
        let mut table = PartedTable::default();
        let count = 3 * WHOLE_ENTRIES_MAX as u64;
        assert!((0..count).all(|number| insert(&mut table, number)));
        assert!((0..count).all(|number| !insert(&mut table, number)));
        table.retain(|number| *number % 2 == 0);
        for number in 0..count {
            let found = table.find_entry(hash_of(number), |other| *other == number);
            assert_eq!(found.is_ok(), number % 2 == 0, "{number}");
        }
        assert_eq!(table.iter().sum::<u64>(), (0..count).step_by(2).sum::<u64>());
    }

    #[test]
    fn a_large_table_grows_in_small_steps() {
        let mut table = PartedTable::default();
        for number in 0..4 * WHOLE_ENTRIES_MAX as u64 {
            let before = table.memory_bytes();
            insert(&mut table, number);
            let step = table.memory_bytes() - before;
            assert!(
                number <= WHOLE_ENTRIES_MAX as u64 || step <= before / 16,
                "{step} of {before}"
            );
        }
    }
}
