//! The open sessions that precede the latest one of their key.

use std::collections::BTreeMap;

use rainstorm_core::time::TimestampMs;

use crate::state::memory::pages::Pages;

/// The size of a tree with one node.
const LEAF_BYTES: usize = 160;

/// Session numbers by key and start. Each key has its own tree, which is usually one node.
#[derive(Default)]
pub(super) struct EarlierSessions {
    by_key: Pages<BTreeMap<TimestampMs, u32>>,
    trees: usize,
    len: usize,
}

impl EarlierSessions {
    pub(super) fn insert(&mut self, key: u32, start: TimestampMs, number: u32) {
        self.by_key.grow(key as usize + 1, BTreeMap::new);
        let tree = &mut self.by_key[key as usize];
        self.trees += usize::from(tree.is_empty());
        self.len += 1;
        tree.insert(start, number);
    }

    /// Returns the start and the number of a key's last session that starts at or before `time`.
    pub(super) fn last_until(&self, key: u32, time: TimestampMs) -> Option<(TimestampMs, u32)> {
        let tree = ((key as usize) < self.by_key.len()).then(|| &self.by_key[key as usize])?;
        tree.range(..=time).next_back().map(|(start, number)| (*start, *number))
    }

    /// Removes a session that has been inserted, and returns its number.
    pub(super) fn remove(&mut self, key: u32, start: TimestampMs) -> Option<u32> {
        let tree = &mut self.by_key[key as usize];
        let number = tree.remove(&start)?;
        self.len -= 1;
        if tree.is_empty() {
            // An emptied tree keeps its node.
            *tree = BTreeMap::new();
            self.trees -= 1;
        }
        Some(number)
    }

    /// Returns an estimate of the memory in use, assuming half-full nodes.
    pub(super) fn memory_bytes(&self) -> usize {
        self.by_key.memory_bytes()
            + self.trees * LEAF_BYTES
            + 2 * (self.len - self.trees) * size_of::<(TimestampMs, u32)>()
    }
}
