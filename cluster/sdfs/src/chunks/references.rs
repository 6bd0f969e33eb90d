//! Who needs a chunk: records, writers that are about to refer to it, readers in the middle of it.
//!
//! An index chunk that is needed refers to all that it lists. The log does not say what that is, so until every one
//! has been read no chunk counts as unneeded.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex, PoisonError};

use super::id::ChunkId;
use super::list::{ChunkList, ChunkRef};
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::inventory::{Held, Inventory};

/// Counts references to chunks, and knows all that records refer to.
#[derive(Debug, Default)]
pub(crate) struct References {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    needs: HashMap<ChunkId, Needs>,
    /// What records refer to.
    catalog: Inventory,
    /// What the index chunks list that are needed and were read,
    listed: HashMap<ChunkId, Vec<ChunkRef>>,
    /// and those that are still to be.
    unread: BTreeSet<ChunkId>,
    has_garbage: bool,
}

/// How often a chunk is needed.
#[derive(Debug, Default)]
struct Needs {
    records: u32,
    pins: u32,
}

impl References {
    /// Adds a record's reference to each of its chunks.
    pub(crate) fn add(&self, list: &ChunkList) {
        let inner = &mut *self.locked();
        inner.add(&list.chunks);
        if list.is_indexed {
            inner.unread.extend(list.ids().into_iter().filter(|id| !inner.listed.contains_key(id)));
        }
    }

    /// Takes a record's reference to each of its chunks back.
    pub(crate) fn remove(&self, list: &ChunkList) {
        self.locked().remove(&list.chunks);
    }

    /// Returns the index chunks of which it is not known what they list.
    pub(crate) fn unread_indexes(&self) -> Vec<ChunkId> {
        self.locked().unread.iter().copied().collect()
    }

    /// Takes note of what an index chunk lists.
    pub(crate) fn note_index(&self, index: ChunkId, listed: Vec<ChunkRef>) {
        let mut inner = self.locked();
        if inner.unread.remove(&index) {
            inner.add(&listed);
            inner.listed.insert(index, listed);
        }
    }

    /// Keeps chunks from being removed until the guard is dropped.
    pub(crate) fn pin(self: &Arc<Self>, chunks: Vec<ChunkId>) -> Pins {
        let mut inner = self.locked();
        for chunk in &chunks {
            inner.needs.entry(*chunk).or_default().pins += 1;
        }
        drop(inner);
        Pins { references: Arc::clone(self), chunks }
    }

    pub(crate) fn is_needed(&self, chunk: &ChunkId) -> bool {
        self.locked().needs.contains_key(chunk)
    }

    /// Returns those of some chunks that nobody needs.
    pub(crate) fn unneeded(&self, mut chunks: Vec<ChunkId>) -> Vec<ChunkId> {
        let inner = self.locked();
        chunks.retain(|chunk| inner.unread.is_empty() && !inner.needs.contains_key(chunk));
        chunks
    }

    /// Tells how a node's chunks differ from those that records refer to.
    pub(crate) fn answer(&self, question: &[Summary]) -> Vec<Answer> {
        self.locked().catalog.answer(question)
    }

    /// Tells whether there are chunks that nobody needs any more since this was asked last.
    pub(crate) fn take_garbage(&self) -> bool {
        std::mem::take(&mut self.locked().has_garbage)
    }

    fn locked(&self) -> std::sync::MutexGuard<'_, Inner> {
        // Every change is a whole one, so a panic elsewhere leaves nothing half done.
        self.inner.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Inner {
    fn add(&mut self, chunks: &[ChunkRef]) {
        for ChunkRef { id, length } in chunks {
            let needs = self.needs.entry(*id).or_default();
            needs.records += 1;
            if needs.records == 1 {
                self.catalog.insert(*id.as_bytes(), Held { length: *length, touched: 0 });
            }
        }
    }

    fn remove(&mut self, chunks: &[ChunkRef]) {
        for ChunkRef { id, .. } in chunks {
            let Some(needs) = self.needs.get_mut(id) else { continue };
            needs.records -= 1;
            if needs.records == 0 {
                self.catalog.remove(id.as_bytes());
            }
            self.forget_unneeded(id);
        }
    }

    fn forget_unneeded(&mut self, chunk: &ChunkId) {
        if self.needs.get(chunk).is_some_and(|needs| needs.records + needs.pins == 0) {
            self.needs.remove(chunk);
            self.has_garbage = true;
            self.unread.remove(chunk);
            if let Some(listed) = self.listed.remove(chunk) {
                self.remove(&listed);
            }
        }
    }
}

/// Chunks that are in use by a reader or a writer.
#[derive(Debug)]
pub(crate) struct Pins {
    references: Arc<References>,
    chunks: Vec<ChunkId>,
}

impl Drop for Pins {
    fn drop(&mut self) {
        let mut inner = self.references.locked();
        for chunk in &self.chunks {
            if let Some(needs) = inner.needs.get_mut(chunk) {
                needs.pins -= 1;
            }
            inner.forget_unneeded(chunk);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_chunk_is_needed_by_records_and_by_whoever_is_at_work_with_it() {
        let references = Arc::new(References::default());
        let id = ChunkId::of(&[b"a".as_slice().into()]);
        let list = ChunkList { chunks: [ChunkRef { id, length: 1 }].into(), is_indexed: false };
        references.add(&list);
        let pins = references.pin(vec![id]);
        references.remove(&list);
        assert!(!references.take_garbage());
        assert_eq!(references.unneeded(vec![id]), []);
        drop(pins);
        assert!(references.take_garbage() && !references.take_garbage());
        assert_eq!(references.unneeded(vec![id]), [id]);
    }
}
