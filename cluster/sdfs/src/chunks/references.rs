//! Reference counts of chunks. Records reference chunks, and writes and reads in progress pin them.
//!
//! A referenced index chunk references all the chunks that it lists. The Raft log does not contain
//! those lists, so no chunk is garbage until every index chunk has been read.

use std::collections::{BTreeSet, HashMap};
use std::sync::{Arc, Mutex};

use rainstorm_base::sync::lock;

use super::id::ChunkId;
use super::list::{ChunkList, ChunkRef};
use crate::ring::inventory::comparison::{Answer, Summary};
use crate::ring::inventory::{Held, Inventory};

/// Counts the references to chunks, and keeps an inventory of those that records reference.
#[derive(Debug, Default)]
pub(crate) struct References {
    inner: Mutex<Inner>,
}

#[derive(Debug, Default)]
struct Inner {
    needs: HashMap<ChunkId, Needs>,
    /// The chunks that records reference.
    catalog: Inventory,
    /// The entries of the referenced index chunks that have been read.
    listed: HashMap<ChunkId, Vec<ChunkRef>>,
    /// The referenced index chunks that have not been read yet.
    unread: BTreeSet<ChunkId>,
    has_garbage: bool,
}

/// The reference counts of one chunk.
#[derive(Debug, Default)]
struct Needs {
    records: u32,
    pins: u32,
}

impl References {
    /// Adds a record's reference to each of its chunks.
    pub(crate) fn add(&self, list: &ChunkList) {
        let inner = &mut *lock(&self.inner);
        inner.add(&list.chunks);
        if list.is_indexed {
            inner.unread.extend(list.ids().into_iter().filter(|id| !inner.listed.contains_key(id)));
        }
    }

    /// Removes a record's reference to each of its chunks.
    pub(crate) fn remove(&self, list: &ChunkList) {
        lock(&self.inner).remove(&list.chunks);
    }

    /// Returns the referenced index chunks that have not been read yet.
    pub(crate) fn unread_indexes(&self) -> Vec<ChunkId> {
        lock(&self.inner).unread.iter().copied().collect()
    }

    /// Adds references to the entries of an index chunk.
    pub(crate) fn note_index(&self, index: ChunkId, listed: Vec<ChunkRef>) {
        let mut inner = lock(&self.inner);
        if inner.unread.remove(&index) {
            inner.add(&listed);
            inner.listed.insert(index, listed);
        }
    }

    /// Protects chunks from garbage collection until the guard is dropped.
    pub(crate) fn pin(self: &Arc<Self>, chunks: Vec<ChunkId>) -> Pins {
        let mut inner = lock(&self.inner);
        for chunk in &chunks {
            inner.needs.entry(*chunk).or_default().pins += 1;
        }
        drop(inner);
        Pins { references: Arc::clone(self), chunks }
    }

    pub(crate) fn is_needed(&self, chunk: &ChunkId) -> bool {
        lock(&self.inner).needs.contains_key(chunk)
    }

    /// Returns those of `chunks` that are neither referenced nor pinned.
    pub(crate) fn unneeded(&self, mut chunks: Vec<ChunkId>) -> Vec<ChunkId> {
        let inner = lock(&self.inner);
        chunks.retain(|chunk| inner.unread.is_empty() && !inner.needs.contains_key(chunk));
        chunks
    }

    /// Compares a node's digests with the chunks that records reference.
    pub(crate) fn answer(&self, question: &[Summary]) -> Vec<Answer> {
        lock(&self.inner).catalog.answer(question)
    }

    /// Returns whether any chunk has become garbage since the last call.
    pub(crate) fn take_garbage(&self) -> bool {
        std::mem::take(&mut lock(&self.inner).has_garbage)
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

/// A guard that protects chunks from garbage collection during a read or write.
#[derive(Debug)]
pub(crate) struct Pins {
    references: Arc<References>,
    chunks: Vec<ChunkId>,
}

impl Drop for Pins {
    fn drop(&mut self) {
        let mut inner = lock(&self.references.inner);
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
    fn a_chunk_is_kept_by_references_and_by_pins() {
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
