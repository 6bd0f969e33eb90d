//! A hash table that is resized one partition at a time.

use hashbrown::HashTable;
use hashbrown::hash_table::{AbsentEntry, Entry, OccupiedEntry};

const PARTS: usize = 64;
/// A table of up to this many entries has a single partition, which keeps it dense.
const WHOLE_ENTRIES_MAX: usize = 1 << 16;
/// Selects the partition by middle bits of the hash, because the partitions use the lowest and
/// highest.
const PART_SHIFT: u32 = 32;

/// A hash table split into partitions that resize independently. A single large table would need
/// three times its size while it doubles.
#[derive(Debug)]
pub(crate) struct PartitionedTable<T> {
    parts: Vec<HashTable<T>>,
}

impl<T> Default for PartitionedTable<T> {
    fn default() -> Self {
        Self { parts: vec![HashTable::new()] }
    }
}

impl<T> PartitionedTable<T> {
    /// See [`HashTable::entry`].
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

    /// Inserts an entry that is known to be new, unless that would allocate memory.
    ///
    /// # Errors
    /// The entry, if its partition is full.
    #[inline]
    pub(crate) fn insert_within_capacity(
        &mut self,
        hash: u64,
        entry: T,
        hash_of: impl Fn(&T) -> u64,
    ) -> Result<(), T> {
        let part = self.part(hash);
        if part.len() == part.capacity() {
            return Err(entry);
        }
        part.insert_unique(hash, entry, hash_of);
        Ok(())
    }

    /// See [`HashTable::find`].
    #[inline]
    pub(crate) fn find(&self, hash: u64, is_same: impl FnMut(&T) -> bool) -> Option<&T> {
        self.parts[self.part_of(hash)].find(hash, is_same)
    }

    /// See [`HashTable::iter_hash`].
    #[inline]
    pub(crate) fn iter_hash(&self, hash: u64) -> impl Iterator<Item = &T> {
        self.parts[self.part_of(hash)].iter_hash(hash)
    }

    /// Returns whether it is too large for the CPU's cache.
    pub(crate) fn is_large(&self) -> bool {
        self.parts.len() > 1
    }

    /// See [`HashTable::find_entry`].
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

    /// Returns the entries in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &T> {
        self.parts.iter().flatten()
    }

    /// Returns the allocated bytes, excluding any heap memory of the entries.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.parts.iter().map(HashTable::allocation_size).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Hashes that are unrelated to the numbers' own bits.
    fn hash_of(number: u64) -> u64 {
        number.wrapping_mul(0x9e37_79b9_7f4a_7c15).rotate_left(31)
    }

    fn insert(table: &mut PartitionedTable<u64>, number: u64) -> bool {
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
        let mut table = PartitionedTable::default();
        let count = 3 * WHOLE_ENTRIES_MAX as u64;
        assert!((0..count).all(|number| insert(&mut table, number)));
        assert!((0..count).all(|number| !insert(&mut table, number)));
        for odd in (1..count).step_by(2) {
            table.find_entry(hash_of(odd), |other| *other == odd).unwrap().remove();
        }
        for number in 0..count {
            let found = table.find_entry(hash_of(number), |other| *other == number);
            assert_eq!(found.is_ok(), number % 2 == 0, "{number}");
        }
        assert_eq!(table.iter().sum::<u64>(), (0..count).step_by(2).sum::<u64>());
    }

    #[test]
    fn a_large_table_grows_in_small_steps() {
        let mut table = PartitionedTable::default();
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
