//! Paged vectors, which grow without reallocating.
//!
//! A `Vec` that outgrows its allocation is copied, and both allocations exist during the copy. With
//! millions of groups that doubles the memory and costs more time than the aggregation itself.
//! Pages never move.

use std::ops::{Index, IndexMut};

const PAGE_BITS: u32 = 16;
const PAGE_ITEMS: usize = 1 << PAGE_BITS;
const OFFSET_BITS: u32 = 20;
/// The size of a page of byte strings, unless a single string is longer.
const PAGE_BYTES: usize = (1 << OFFSET_BITS) - 1;

/// A paged vector, usually with one value per group id.
#[derive(Debug)]
pub(crate) struct Pages<T> {
    /// All but the last are full.
    pages: Vec<Vec<T>>,
}

impl<T> Default for Pages<T> {
    fn default() -> Self {
        Self { pages: vec![Vec::new()] }
    }
}

impl<T> Pages<T> {
    /// Returns the number of values.
    pub(crate) fn len(&self) -> usize {
        let last = self.pages.last().map_or(0, Vec::len);
        (self.pages.len() - 1) * PAGE_ITEMS + last
    }

    /// Appends values from `make` until the length is `len`.
    pub(crate) fn grow(&mut self, len: usize, mut make: impl FnMut() -> T) {
        let mut missing = len.saturating_sub(self.len());
        while missing > 0 {
            let page = self.open_page();
            let added = missing.min(PAGE_ITEMS - page.len());
            page.resize_with(page.len() + added, &mut make);
            missing -= added;
        }
    }

    /// Adds a value.
    pub(crate) fn push(&mut self, value: T) {
        self.open_page().push(value);
    }

    /// Returns a mutable iterator over all values.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut T> {
        self.pages.iter_mut().flatten()
    }

    /// Returns the last page, adding one if it is full. Only the first page grows gradually.
    fn open_page(&mut self) -> &mut Vec<T> {
        let last = self.pages.len() - 1;
        if self.pages[last].len() < PAGE_ITEMS {
            return &mut self.pages[last];
        }
        self.pages.push(Vec::with_capacity(PAGE_ITEMS));
        &mut self.pages[last + 1]
    }

    /// Returns the allocated bytes, excluding any heap memory of the values.
    pub(crate) fn memory_bytes(&self) -> usize {
        let last = self.pages.last().map_or(0, Vec::capacity);
        ((self.pages.len() - 1) * PAGE_ITEMS + last) * size_of::<T>()
    }
}

impl<T> Index<usize> for Pages<T> {
    type Output = T;

    #[inline]
    fn index(&self, index: usize) -> &T {
        &self.pages[index >> PAGE_BITS][index % PAGE_ITEMS]
    }
}

impl<T> IndexMut<usize> for Pages<T> {
    #[inline]
    fn index_mut(&mut self, index: usize) -> &mut T {
        &mut self.pages[index >> PAGE_BITS][index % PAGE_ITEMS]
    }
}

/// An append-only arena of byte strings.
#[derive(Debug, Default)]
pub(crate) struct ByteArena {
    pages: Vec<Vec<u8>>,
}

/// The location of a byte string in its arena: from the highest bits, its page, start and length.
/// The length [`PAGE_BYTES`] stands for a whole page of any size.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ArenaRef(u64);

impl ArenaRef {
    fn new(page: usize, start: usize, length: usize) -> Self {
        let start = (page as u64) << OFFSET_BITS | start as u64;
        Self(start << OFFSET_BITS | length.min(PAGE_BYTES) as u64)
    }

    pub(crate) fn to_bytes(self) -> [u8; 8] {
        self.0.to_ne_bytes()
    }

    pub(crate) fn from_bytes(bytes: [u8; 8]) -> Self {
        Self(u64::from_ne_bytes(bytes))
    }
}

impl ByteArena {
    /// Appends a byte string.
    pub(crate) fn push(&mut self, bytes: &[u8]) -> ArenaRef {
        let has_room = |page: &Vec<u8>| page.is_empty() || page.len() + bytes.len() < PAGE_BYTES;
        if !self.pages.last().is_some_and(has_room) {
            // Only the first page grows gradually.
            let capacity = if self.pages.is_empty() { 0 } else { PAGE_BYTES.max(bytes.len()) };
            self.pages.push(Vec::with_capacity(capacity));
        }
        let index = self.pages.len() - 1;
        let page = &mut self.pages[index];
        let start = page.len();
        page.extend_from_slice(bytes);
        ArenaRef::new(index, start, bytes.len())
    }

    /// Returns the byte string at `place`.
    #[inline]
    pub(crate) fn get(&self, place: ArenaRef) -> &[u8] {
        let page = &self.pages[(place.0 >> (2 * OFFSET_BITS)) as usize];
        let start = (place.0 >> OFFSET_BITS) as usize & PAGE_BYTES;
        match place.0 as usize & PAGE_BYTES {
            PAGE_BYTES => page,
            length => &page[start..start + length],
        }
    }

    /// Returns the total length of all byte strings.
    pub(crate) fn len_bytes(&self) -> usize {
        self.pages.iter().map(Vec::len).sum()
    }

    /// Returns the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.pages.iter().map(Vec::capacity).sum()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_stay_where_they_are_while_it_grows() {
        let mut numbers = Pages::default();
        let mut next = 0..;
        for len in [0, 1, 100, PAGE_ITEMS - 1, PAGE_ITEMS, 10, PAGE_ITEMS + 1, 3 * PAGE_ITEMS] {
            numbers.grow(len, || next.next().expect("a number"));
            assert!(numbers.len() >= len);
        }
        numbers.push(3 * PAGE_ITEMS);
        assert_eq!(numbers.len(), 3 * PAGE_ITEMS + 1);
        assert!((0..numbers.len()).all(|index| numbers[index] == index));
        let held = numbers.memory_bytes();
        assert_eq!(held, 4 * PAGE_ITEMS * size_of::<usize>());
    }

    #[test]
    fn few_values_take_little() {
        let mut numbers = Pages::default();
        numbers.grow(10, || 0_u64);
        assert!(numbers.memory_bytes() < 200, "{}", numbers.memory_bytes());
        let mut arena = ByteArena::default();
        arena.push(b"a key");
        assert!(arena.memory_bytes() < 100, "{}", arena.memory_bytes());
    }

    #[test]
    fn texts_of_any_length_are_found_again() {
        let mut arena = ByteArena::default();
        let lengths = [0, 5, PAGE_BYTES - 5, 1, 3 * PAGE_BYTES, 7, PAGE_BYTES, 0, 9];
        let bytes = |index: usize| vec![index as u8; lengths[index]];
        let places: Vec<ArenaRef> =
            (0..lengths.len()).map(|index| arena.push(&bytes(index))).collect();
        for (index, place) in places.into_iter().enumerate() {
            assert!(arena.get(place) == bytes(index), "text {index}");
        }
        assert_eq!(arena.len_bytes(), lengths.iter().sum::<usize>());
    }
}
