//! The open sessions of a server, by the keys with which clients cancel their statements.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use rainstorm_base::ids::unique_id;
use rainstorm_base::sync::lock;
use tokio::sync::Notify;

/// What the protocol calls the process id and the secret key. The first is the id of the session.
pub(super) type Key = (i32, i32);

/// A bounded set of sessions. Cheap to clone.
#[derive(Clone)]
pub(super) struct Backends {
    capacity: usize,
    open: Arc<Mutex<BTreeMap<Key, Arc<Notify>>>>,
}

/// A session's entry, which is removed when this is dropped.
pub(super) struct Backend {
    backends: Backends,
    pub(super) key: Key,
    /// Wakes the statement that is running, if there is one.
    pub(super) cancelled: Arc<Notify>,
}

impl Backends {
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, open: Arc::default() }
    }

    pub(super) fn capacity(&self) -> usize {
        self.capacity
    }

    /// Adds a session, unless there are too many.
    pub(super) fn add(&self, id: i32) -> Option<Backend> {
        let mut open = lock(&self.open);
        if open.len() >= self.capacity {
            return None;
        }
        let key = (id, unique_id().as_u64_pair().1 as i32);
        let cancelled = Arc::clone(open.entry(key).or_default());
        Some(Backend { backends: self.clone(), key, cancelled })
    }

    /// Cancels the running statement of the session with this key.
    pub(super) fn cancel(&self, key: Key) {
        if let Some(cancelled) = lock(&self.open).get(&key) {
            cancelled.notify_waiters();
        }
    }
}

impl Drop for Backend {
    fn drop(&mut self) {
        lock(&self.backends.open).remove(&self.key);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_session_beyond_the_capacity_is_refused_until_another_closes() {
        let backends = Backends::new(1);
        let first = backends.add(1);
        assert!(first.is_some() && backends.add(1).is_none());
        drop(first);
        assert!(backends.add(1).is_some());
    }
}
