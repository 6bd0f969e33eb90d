//! Reads relations through the keyed store, or from their files if it lacks their rows.
//!
//! - `search`: finds rows through a key or an index
//! - `at_once`: does that without a snapshot
//! - `scan`: serves the scans of queries
//! - `keys`: finds rows by their keys for writers; `new_keys`: checks many new keys on a worker
//! - `overlay`: adds the changes of a transaction to cached rows
//! - `update`: loads a relation into the store, and keeps it current

mod at_once;
mod keys;
mod new_keys;
mod overlay;
mod scan;
mod search;
#[cfg(test)]
mod tests;
mod update;

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch};
use arrow::compute::filter_record_batch;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_base::sync::lock;
use rainstorm_core::Result;
use rainstorm_core::batch::Batch;
use rainstorm_core::connector::timeline::Definition;
use rainstorm_macros::boxed;
use rainstorm_relation::{Part, Snapshot};

pub use self::new_keys::KeyCheck;
pub use self::overlay::with_uncommitted;
pub use self::search::{Found, Probe};
use crate::keyed::values::{conform, failed};
use crate::keyed::{Entry, PinnedRows, Status};
use crate::timeline::{Timeline, on_thread};

/// A reader waits for the load of a relation with up to this many stored bytes. It reads a larger one
/// from its runs or its files meanwhile.
const AWAITED_BYTES: u64 = 16 << 20;
/// Work on up to this many rows stays on the calling thread.
const TINY_ROWS: usize = 256;
/// A larger row counts as several.
const TINY_ROW_BYTES: usize = 2 << 10;

/// Whether a reader waits while a relation is loaded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Loading {
    IfSmall,
    Always,
}

impl Timeline {
    /// Returns all rows of a snapshot, if the relation is cached. They begin with the columns of
    /// `relation`, the reader's definition.
    #[boxed]
    pub async fn cached_rows(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        relation: &Arc<Definition>,
    ) -> Option<BoxStream<'static, Result<RecordBatch>>> {
        let batches =
            self.cached(snapshot, relation, None, None, Loading::IfSmall).await?.visible.scan();
        let batches = batches.map(|(rows, mask)| match mask {
            Some(mask) => Ok(Batch::insert(rows).filter(&mask)?.into_parts().0),
            None => Ok(rows),
        });
        let Some(overlay) = self.overlay(snapshot, relation, None).await.ok()? else {
            return Some(stream::iter(batches).boxed());
        };
        let uncommitted = overlay.rows.clone();
        let kept = batches.map(move |rows| {
            let rows = conform(&rows?, &overlay.rows.schema())?;
            filter_record_batch(&rows, &overlay.keeps(&rows)?).map_err(failed)
        });
        Some(stream::iter(kept.chain([Ok(uncommitted)])).boxed())
    }

    /// Drops the cached rows of a relation, so that its changes cost nothing here until it is read again.
    pub fn uncache(&self, url: &str) {
        if let Some(entry) = lock(&self.keyed.entries).remove(url) {
            entry.ended.cancel();
        }
    }

    /// Returns the rows of a snapshot from the store, with any index that the reader needs. Returns
    /// `None` if they must be read from the files. They lack any uncommitted changes, and perhaps the rows
    /// that have other `values` in that index.
    async fn cached(
        self: &Arc<Self>,
        snapshot: &Snapshot,
        relation: &Arc<Definition>,
        index: Option<&[usize]>,
        values: Option<&[ArrayRef]>,
        loading: Loading,
    ) -> Option<PinnedRows> {
        if !self.has_rows_of(snapshot, relation) {
            return None;
        }
        let uncommitted = overlay::uncommitted(snapshot);
        if relation.key.is_empty() && !uncommitted.is_empty() || !overlay::fits(uncommitted) {
            return None;
        }
        // Without a key, a scan of the files is nearly as fast.
        let may_load = index.is_some() || !relation.key.is_empty();
        let mut entry = self.entry(snapshot.relation.url(), relation, may_load)?;
        while !entry.keeps(index, values) {
            entry = self.widened(&entry);
        }
        entry.note_use(index, self.context.clock.instant());
        let is_settled = |status: &Status| match status {
            Status::Loading => {
                loading == Loading::IfSmall && stored_bytes(snapshot) > AWAITED_BYTES
            }
            Status::Ready(rows, reached) => {
                *reached >= snapshot.changed && index.is_none_or(|index| rows.has_index(index))
            }
            Status::Unavailable => true,
        };
        let rows_of = |status: &Status| match status {
            Status::Ready(rows, _) => rows.at(snapshot.changed),
            Status::Loading | Status::Unavailable => None,
        };
        if let Some(status) = Some(entry.status.borrow()).filter(|status| is_settled(status)) {
            return rows_of(&status);
        }
        // The timeline may have forgotten the relation since the snapshot.
        self.with(&entry.url, |known| known.stored.changed >= snapshot.changed)
            .ok()?
            .then_some(())?;
        entry.awaited.notify_one();
        let mut status = entry.status.subscribe();
        status.wait_for(is_settled).await.ok().and_then(|status| rows_of(&status))
    }

    /// Returns whether a snapshot has the rows and the key of a reader's definition, and not those of a
    /// predecessor.
    fn has_rows_of(&self, snapshot: &Snapshot, relation: &Definition) -> bool {
        let stored = &snapshot.relation;
        !stored.is_log
            && relation.key_names() == stored.key_names()
            && (relation.url() == stored.url() || !self.is_replaced(stored.url()))
    }

    /// Returns the entry that has a reader's columns. A new one replaces any that lacks added columns.
    fn entry(
        self: &Arc<Self>,
        url: &str,
        relation: &Arc<Definition>,
        may_load: bool,
    ) -> Option<Arc<Entry>> {
        let is_stored = || self.with(url, |it| covers(&it.stored.definition, relation));
        let is_known = |entry: &Arc<Entry>| covers(&entry.relation, relation);
        if let Some(entry) = lock(&self.keyed.entries).get(url).filter(|entry| is_known(entry)) {
            return Some(Arc::clone(entry));
        }
        let is_stored = is_stored().unwrap_or(false);
        let mut entries = lock(&self.keyed.entries);
        match entries.get(url) {
            Some(entry) if covers(&entry.relation, relation) => return Some(Arc::clone(entry)),
            Some(entry) if may_load && covers(relation, &entry.relation) => entry.ended.cancel(),
            Some(entry) if may_load && entry.relation.key != relation.key => entry.ended.cancel(),
            // A column has been dropped.
            Some(entry) if may_load && is_stored => entry.ended.cancel(),
            None if may_load => {}
            _ => return None,
        }
        let (ended, now) = (self.stopped.child_token(), self.context.clock.instant());
        let entry = Arc::new(Entry::new(url, relation, ended, now));
        entries.insert(url.to_owned(), Arc::clone(&entry));
        drop(entries);
        self.start_updating(&entry);
        Some(entry)
    }

    /// Replaces an entry that keeps only some keys by one that loads all rows.
    fn widened(self: &Arc<Self>, narrow: &Arc<Entry>) -> Arc<Entry> {
        let mut entries = lock(&self.keyed.entries);
        let is_successor = |listed: &&Arc<Entry>| {
            !Arc::ptr_eq(listed, narrow) && covers(&listed.relation, &narrow.relation)
        };
        if let Some(listed) = entries.get(&narrow.url).filter(is_successor) {
            return Arc::clone(listed);
        }
        let now = self.context.clock.instant();
        let entry = Entry::new(&narrow.url, &narrow.relation, self.stopped.child_token(), now);
        *lock(&entry.polling) = lock(&narrow.polling).after_miss();
        let entry = Arc::new(entry);
        let replaced = entries.insert(narrow.url.clone(), Arc::clone(&entry));
        drop(entries);
        replaced.inspect(|replaced| replaced.ended.cancel());
        self.start_updating(&entry);
        entry
    }
}

/// Returns whether one definition has the key of another, and begins with its columns.
fn covers(wide: &Definition, narrow: &Definition) -> bool {
    let (all, first) = (wide.schema.fields(), narrow.schema.fields());
    let mut pairs = all.iter().zip(first);
    wide.key == narrow.key
        && all.len() >= first.len()
        && pairs
            .all(|(one, other)| one.name() == other.name() && one.data_type() == other.data_type())
}

/// Returns the size of a snapshot's files and changes.
pub fn stored_bytes(snapshot: &Snapshot) -> u64 {
    let parts = snapshot.changes.iter().flat_map(|change| &change.parts);
    snapshot.files.bytes() + parts.map(Part::bytes).sum::<u64>()
}

/// Returns whether parts are in memory, and have few rows.
pub fn are_tiny<'a>(parts: impl Iterator<Item = &'a Part>) -> bool {
    let size = |part: &Part| match part {
        Part::Rows(batch) => batch.num_rows().max(batch.memory_bytes() / TINY_ROW_BYTES),
        Part::File(_) => TINY_ROWS + 1,
    };
    parts.map(size).sum::<usize>() <= TINY_ROWS
}

/// Runs work on a thread of its own, unless it is tiny.
async fn run<T: Send + 'static>(
    is_tiny: bool,
    work: impl Future<Output = Result<T>> + Send + 'static,
) -> Result<T> {
    let work = Box::pin(work);
    if is_tiny { work.await } else { on_thread(work).await }
}
