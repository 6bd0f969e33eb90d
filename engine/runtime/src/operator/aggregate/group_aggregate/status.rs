//! The row count and flush status of each group.

use crate::state::memory::pages::Pages;

/// The status of groups, by id.
#[derive(Default)]
pub(crate) struct GroupStatus {
    /// Insertions minus retractions.
    pub(crate) rows: Pages<i64>,
    /// Whether a result was emitted and not retracted.
    pub(crate) emitted: Pages<bool>,
    /// Whether it may have changed since the last flush.
    is_dirty: Pages<bool>,
    pub(crate) dirty: Vec<u32>,
}

impl GroupStatus {
    /// Makes room for ids below `groups`.
    pub(crate) fn grow(&mut self, groups: usize) {
        self.rows.grow(groups, || 0);
        self.emitted.grow(groups, || false);
        self.is_dirty.grow(groups, || false);
    }

    /// Marks groups as dirty. Returns those whose emitted results must be recorded before they
    /// change.
    pub(crate) fn touch(&mut self, ids: &[u32]) -> Vec<u32> {
        let mut emitted = Vec::new();
        for id in ids {
            let index = *id as usize;
            if !self.is_dirty[index] {
                self.is_dirty[index] = true;
                self.dirty.push(*id);
                if self.emitted[index] {
                    emitted.push(*id);
                }
            }
        }
        emitted
    }

    /// Returns whether a group may have changed since the last flush.
    pub(crate) fn is_dirty(&self, id: u32) -> bool {
        self.is_dirty[id as usize]
    }

    /// Marks a group as dirty without listing it, so that no flush emits it yet.
    pub(crate) fn withhold(&mut self, id: u32) {
        self.is_dirty[id as usize] = true;
    }

    /// Marks a group as flushed.
    pub(crate) fn settle(&mut self, id: u32, emitted: bool) {
        self.is_dirty[id as usize] = false;
        self.emitted[id as usize] = emitted;
    }

    /// Returns an estimate of the memory in use, in bytes.
    pub(crate) fn memory_bytes(&self) -> usize {
        self.rows.memory_bytes()
            + self.emitted.memory_bytes()
            + self.is_dirty.memory_bytes()
            + self.dirty.capacity() * size_of::<u32>()
    }
}
