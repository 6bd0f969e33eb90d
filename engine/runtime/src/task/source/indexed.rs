//! A collection of splits with an index, so that a source never scans all of its splits per batch.

use std::collections::BTreeMap;

/// Sort orders and sums over the items of an [`Indexed`] collection.
pub(crate) trait Index<T>: Default {
    /// Adds an item.
    fn insert(&mut self, key: usize, item: &T);

    /// Removes an item, which has not changed since it was added.
    fn remove(&mut self, key: usize, item: &T);
}

/// Items numbered in the order of their insertion. Every change updates the index.
#[derive(Debug)]
pub(crate) struct Indexed<T, I> {
    items: BTreeMap<usize, T>,
    index: I,
    next_key: usize,
}

impl<T, I: Default> Default for Indexed<T, I> {
    fn default() -> Self {
        Self { items: BTreeMap::new(), index: I::default(), next_key: 0 }
    }
}

impl<T, I: Index<T>> FromIterator<T> for Indexed<T, I> {
    fn from_iter<Items: IntoIterator<Item = T>>(items: Items) -> Self {
        let mut all = Self::default();
        for item in items {
            all.push(item);
        }
        all
    }
}

impl<T, I: Index<T>> Indexed<T, I> {
    /// Adds an item and returns its key, which is never used again.
    pub(crate) fn push(&mut self, item: T) -> usize {
        let key = self.next_key;
        self.next_key += 1;
        self.index.insert(key, &item);
        self.items.insert(key, item);
        key
    }

    pub(crate) fn remove(&mut self, key: usize) -> Option<T> {
        let item = self.items.remove(&key)?;
        self.index.remove(key, &item);
        Some(item)
    }

    /// Changes an item. Returns `None` if it has been removed.
    pub(crate) fn update<R>(&mut self, key: usize, change: impl FnOnce(&mut T) -> R) -> Option<R> {
        count_visit();
        let item = self.items.get_mut(&key)?;
        self.index.remove(key, item);
        let result = change(item);
        self.index.insert(key, item);
        Some(result)
    }

    pub(crate) fn get(&self, key: usize) -> Option<&T> {
        count_visit();
        self.items.get(&key)
    }

    /// Returns all items in the order of their insertion.
    pub(crate) fn values(&self) -> impl Iterator<Item = &T> {
        self.items.values().inspect(|_| count_visit())
    }

    pub(crate) fn index(&self) -> &I {
        &self.index
    }

    pub(crate) fn len(&self) -> usize {
        self.items.len()
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.items.is_empty()
    }
}

#[cfg(test)]
thread_local! {
    /// How often this thread has accessed an item, for complexity tests.
    pub(crate) static VISITS: std::cell::Cell<u64> = const { std::cell::Cell::new(0) };
}

fn count_visit() {
    #[cfg(test)]
    VISITS.set(VISITS.get() + 1);
}
