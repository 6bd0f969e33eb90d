//! The distinct values of each group, with their counts.

use std::borrow::Borrow;
use std::hash::BuildHasher;

use hashbrown::DefaultHashBuilder;
use rainstorm_core::batch::size::allocated_bytes;

use super::values::Values;
use crate::state::memory::pages::Pages;
use crate::state::memory::partitioned_table::PartitionedTable;

/// A group with up to this many values keeps them in a list.
const LISTED_MAX: usize = 8;

/// How often a value occurs, which is never zero.
pub(super) trait Occurrences: Copy + Send + 'static {
    fn of(count: i64) -> Self;
    fn count(self) -> i64;
}

impl Occurrences for i64 {
    fn of(count: i64) -> Self {
        count
    }

    fn count(self) -> i64 {
        self
    }
}

/// The count of a value that is never retracted. It takes no memory.
#[derive(Clone, Copy)]
pub(super) struct Once;

impl Occurrences for Once {
    fn of(_count: i64) -> Self {
        Self
    }

    fn count(self) -> i64 {
        1
    }
}

/// One set for each group, so that saving or freeing a group does not visit the others.
pub(super) struct ValueCounts<V: Values, C> {
    sets: Pages<Set<(V::Owned, C)>>,
    hasher: DefaultHashBuilder,
    /// The heap memory of the sets and their values.
    heap_bytes: usize,
}

enum Set<T> {
    Few(Vec<T>),
    Many(Box<PartitionedTable<T>>),
}

impl<T> Default for Set<T> {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl<T> Set<T> {
    fn iter(&self) -> impl Iterator<Item = &T> {
        let (few, many) = match self {
            Self::Few(list) => (&list[..], None),
            Self::Many(table) => (&[][..], Some(table)),
        };
        few.iter().chain(many.into_iter().flat_map(|table| table.iter()))
    }

    /// Returns the heap memory, excluding that of the values.
    fn heap_bytes(&self) -> usize {
        match self {
            Self::Few(list) if list.capacity() == 0 => 0,
            Self::Few(list) => allocated_bytes(list.capacity() * size_of::<T>()),
            Self::Many(table) => table.memory_bytes() + 2 * size_of_val(&**table),
        }
    }
}

impl<V: Values, C> Default for ValueCounts<V, C> {
    fn default() -> Self {
        Self { sets: Pages::default(), hasher: DefaultHashBuilder::default(), heap_bytes: 0 }
    }
}

impl<V: Values, C: Occurrences> ValueCounts<V, C> {
    pub(super) fn grow(&mut self, groups: usize) {
        self.sets.grow(groups, Set::default);
    }

    #[inline]
    pub(super) fn hash(&self, value: &V::Borrowed) -> u64 {
        self.hasher.hash_one(value)
    }

    /// Prefetches the entries for pairs of a group and a hash. A loop that does nothing else lets
    /// the CPU overlap the cache misses.
    pub(super) fn warm(&self, wanted: &[(u32, u64)]) {
        let is_present = |(value, _): &(V::Owned, C)| self.hash(value.borrow()) != 0;
        let is_known = |(id, hash): &&(u32, u64)| match &self.sets[*id as usize] {
            Set::Few(list) => list.first().is_some_and(is_present),
            Set::Many(table) => table.find(*hash, is_present).is_some(),
        };
        std::hint::black_box(wanted.iter().filter(is_known).count());
    }

    /// Adds a weight, which is not zero, to a value's count. Returns the count before.
    #[inline]
    pub(super) fn add(&mut self, id: u32, value: &V::Borrowed, weight: i64) -> i64 {
        let hash = self.hash(value);
        let is_same = |(other, _): &(V::Owned, C)| other.borrow() == value;
        let before = match &mut self.sets[id as usize] {
            Set::Few(list) => list.iter().position(is_same).map(|place| {
                let before = list[place].1.count();
                list[place].1 = C::of(before + weight);
                if before + weight == 0 {
                    list.swap_remove(place);
                }
                before
            }),
            Set::Many(table) => table.find_entry(hash, is_same).ok().map(|mut entry| {
                let before = entry.get().1.count();
                entry.get_mut().1 = C::of(before + weight);
                if before + weight == 0 {
                    entry.remove();
                }
                before
            }),
        };
        match before {
            None => self.insert(id, hash, (value.into(), C::of(weight))),
            Some(before) if before + weight == 0 => self.heap_bytes -= V::heap_bytes(value),
            Some(_) => {}
        }
        before.unwrap_or(0)
    }

    fn insert(&mut self, id: u32, hash: u64, new: (V::Owned, C)) {
        self.heap_bytes += V::heap_bytes(new.0.borrow());
        let (set, hasher) = (&mut self.sets[id as usize], &self.hasher);
        let hash_of = |(value, _): &(V::Owned, C)| hasher.hash_one::<&V::Borrowed>(value.borrow());
        let new = match set {
            Set::Many(table) => table.insert_within_capacity(hash, new, hash_of),
            Set::Few(_) => Err(new),
        };
        let Err(new) = new else { return };
        self.heap_bytes -= set.heap_bytes();
        match set {
            Set::Few(list) if list.len() < LISTED_MAX => {
                if list.len() == list.capacity() {
                    list.reserve_exact(list.len().max(1));
                }
                list.push(new);
            }
            Set::Few(list) => {
                let mut table = PartitionedTable::default();
                for counted in list.drain(..).chain([new]) {
                    table.entry(hash_of(&counted), |_| false, hash_of).insert(counted);
                }
                *set = Set::Many(Box::new(table));
            }
            Set::Many(table) => drop(table.entry(hash, |_| false, hash_of).insert(new)),
        }
        self.heap_bytes += set.heap_bytes();
    }

    /// Returns the values of a group, in arbitrary order.
    pub(super) fn of_group(&self, id: u32) -> impl Iterator<Item = &(V::Owned, C)> {
        self.sets[id as usize].iter()
    }

    /// Removes the values of a group.
    pub(super) fn free(&mut self, id: u32) {
        let set = std::mem::take(&mut self.sets[id as usize]);
        let values: usize = set.iter().map(|(value, _)| V::heap_bytes(value.borrow())).sum();
        self.heap_bytes -= set.heap_bytes() + values;
    }

    pub(super) fn memory_bytes(&self) -> usize {
        self.sets.memory_bytes() + self.heap_bytes
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::super::values::RowValues;
    use super::*;

    #[test]
    fn small_and_large_groups_count_their_values_and_give_their_memory_back() {
        let mut counts = ValueCounts::<RowValues, i64>::default();
        counts.grow(3);
        let empty = counts.memory_bytes();
        for (id, size) in [(0, 3_u32), (1, 20), (2, 70_000)] {
            let mut expected = BTreeMap::new();
            for step in 0..2 * size {
                let value = (step % size).to_le_bytes();
                let weight = if step < size || step % 3 == 0 { 1 } else { -1 };
                let count: &mut i64 = expected.entry(value.to_vec()).or_default();
                assert_eq!(counts.add(id, &value[..], weight), *count);
                *count += weight;
            }
            expected.retain(|_, count| *count != 0);
            let found = counts.of_group(id).map(|(value, count)| (value.to_vec(), *count));
            assert_eq!(found.collect::<BTreeMap<_, _>>(), expected);
        }
        (0..3).for_each(|id| counts.free(id));
        assert_eq!(counts.memory_bytes(), empty);
    }
}
