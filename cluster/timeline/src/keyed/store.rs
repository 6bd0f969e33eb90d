//! The cached relations, when they were used, and the memory that they share.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use arrow::array::ArrayRef;
use rainstorm_base::sync::lock;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_core::memory::{MemoryBudget, ProcessBudget};
use rainstorm_core::time::Instant;
use tokio::runtime::Handle;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

use super::MEMORY_HOLDER;
use super::polling::Polling;
use super::rows::Rows;

/// The store gets at most the process's memory limit divided by this.
const MEMORY_DIVISOR: usize = 4;
/// Relations are evicted to keep the budget divided by this free, for compaction.
const SPARE_DIVISOR: usize = 8;
/// A relation that was used within this time is not evicted, so that two do not evict each other.
const IN_USE: Duration = Duration::from_secs(10);
/// A relation or an index is dropped after this time without a use.
const IDLE: Duration = Duration::from_mins(10);

/// The cached relations of one master.
#[derive(Debug)]
pub(crate) struct KeyedStore {
    /// By the URLs of the relations.
    pub(crate) entries: Mutex<BTreeMap<String, Arc<Entry>>>,
    pub(crate) budget: Arc<MemoryBudget>,
    /// Runs the tasks that update the entries. A reader may be on the runtime of a query.
    pub(crate) runtime: Handle,
}

/// One relation in the store.
#[derive(Debug)]
pub(crate) struct Entry {
    pub(crate) url: String,
    /// The definition of its first reader, whose columns and key it has.
    pub(crate) relation: Arc<Definition>,
    pub(crate) status: watch::Sender<Status>,
    /// Notified when a reader waits for the status.
    pub(crate) awaited: Notify,
    /// Cancelled to drop it.
    pub(crate) ended: CancellationToken,
    pub(crate) polling: Mutex<Polling>,
    usage: Mutex<Usage>,
}

#[derive(Debug)]
pub(crate) enum Status {
    Loading,
    /// The rows have all changes up to a timestamp.
    Ready(Arc<Rows>, Timestamp),
    /// It does not fit, or has been dropped.
    Unavailable,
}

/// The last use of an entry, and of each of its indexes.
#[derive(Debug)]
struct Usage {
    any: Instant,
    indexes: BTreeMap<Vec<usize>, Instant>,
}

impl Default for KeyedStore {
    fn default() -> Self {
        let limit_bytes = ProcessBudget::global().limit_bytes() / MEMORY_DIVISOR;
        let budget = Arc::new(MemoryBudget::in_process(limit_bytes));
        Self { entries: Mutex::default(), budget, runtime: Handle::current() }
    }
}

impl KeyedStore {
    /// Evicts the least recently used relations until there is room for more bytes, or all others are
    /// in use.
    pub(crate) async fn make_room(&self, own: &Entry, bytes: usize, now: Instant) {
        while self.budget.check_spare(MEMORY_HOLDER, bytes, SPARE_DIVISOR).is_err() {
            let can_go = |entry: &&Arc<Entry>| {
                entry.url != own.url
                    && entry.last_use() + IN_USE <= now
                    && matches!(*entry.status.borrow(), Status::Ready(..))
            };
            let entries: Vec<_> = lock(&self.entries).values().cloned().collect();
            let Some(oldest) = entries.iter().filter(can_go).min_by_key(|it| it.last_use()) else {
                return;
            };
            oldest.ended.cancel();
            let mut status = oldest.status.subscribe();
            // This cannot fail, because the entry has the sender.
            let _ = status.wait_for(|status| matches!(status, Status::Unavailable)).await;
        }
    }

    /// Removes an entry, and sends its readers to the files.
    pub(crate) fn remove(&self, entry: &Arc<Entry>) {
        let mut entries = lock(&self.entries);
        if entries.get(&entry.url).is_some_and(|listed| Arc::ptr_eq(listed, entry)) {
            entries.remove(&entry.url);
        }
        drop(entries);
        entry.status.send_replace(Status::Unavailable);
    }
}

impl Entry {
    pub(crate) fn new(
        url: &str,
        relation: &Arc<Definition>,
        ended: CancellationToken,
        now: Instant,
    ) -> Self {
        Self {
            url: url.to_owned(),
            relation: Arc::clone(relation),
            status: watch::Sender::new(Status::Loading),
            awaited: Notify::new(),
            ended,
            polling: Mutex::default(),
            usage: Mutex::new(Usage { any: now, indexes: BTreeMap::new() }),
        }
    }

    /// Notes a use, and the index that it needs, if any.
    pub(crate) fn note_use(&self, index: Option<&[usize]>, now: Instant) {
        let mut usage = lock(&self.usage);
        usage.any = now;
        if let Some(index) = index.filter(|index| *index != self.relation.key) {
            usage.indexes.insert(index.to_vec(), now);
        }
    }

    /// Notes a read of the rows with these values in an index, or of any rows. Returns whether it keeps them.
    pub(crate) fn keeps(&self, index: Option<&[usize]>, values: Option<&[ArrayRef]>) -> bool {
        let key = &self.relation.key;
        let is_by_key = |values: &&[ArrayRef]| index == Some(key) && values.len() == key.len();
        lock(&self.polling).note(values.filter(is_by_key))
    }

    pub(crate) fn last_use(&self) -> Instant {
        lock(&self.usage).any
    }

    /// Returns when it is dropped, unless it is used before.
    pub(crate) fn expiry(&self) -> Instant {
        self.last_use() + IDLE
    }

    /// Returns the columns of the key and of the indexes that are in use.
    pub(crate) fn wanted_indexes(&self, now: Instant) -> Vec<Vec<usize>> {
        let mut usage = lock(&self.usage);
        usage.indexes.retain(|_, used| *used + IDLE > now);
        let key = Some(&self.relation.key).filter(|key| !key.is_empty());
        key.into_iter().chain(usage.indexes.keys()).cloned().collect()
    }
}
