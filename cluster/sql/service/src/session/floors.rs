//! The timestamp of each session's last read or write, before which it never reads again.

use std::num::NonZero;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use lru::LruCache;
use rainstorm_base::sync::lock;
use rainstorm_proto::client::ExecuteRequest;
use rainstorm_timeline::Timestamp;

/// The variable that names the client of a request, if that has several sessions or none.
pub(crate) const CLIENT_VARIABLE: &str = "id of the client";
const FLOORS_MAX: NonZero<usize> = NonZero::new(10_000).expect("not zero");

/// The floor of one session or script. Clones share it.
#[derive(Debug, Clone, Default)]
pub(crate) struct Floor(Arc<AtomicU64>);

impl Floor {
    pub(crate) fn get(&self) -> Timestamp {
        Timestamp(self.0.load(Ordering::Acquire))
    }

    pub(crate) fn raise(&self, to: Timestamp) {
        self.0.fetch_max(to.0, Ordering::AcqRel);
    }
}

/// The floors of the sessions of one leader.
#[derive(Debug)]
pub(crate) struct Floors {
    known: Mutex<LruCache<String, Floor>>,
    /// The highest floor that has been evicted. An unknown session may have had it.
    evicted: Floor,
}

impl Default for Floors {
    fn default() -> Self {
        Self { known: Mutex::new(LruCache::sparse(FLOORS_MAX)), evicted: Floor::default() }
    }
}

impl Floors {
    /// Returns the floor of a request's session, or a new one for a script of its own.
    pub(crate) fn of(&self, request: &ExecuteRequest) -> Floor {
        self.named(request.variables.get(CLIENT_VARIABLE).unwrap_or(&request.session))
    }

    /// Returns the floor of a client or a session.
    pub(crate) fn named(&self, name: &str) -> Floor {
        if name.is_empty() {
            return Floor::default();
        }
        let mut known = lock(&self.known);
        if let Some(floor) = known.get(name) {
            return floor.clone();
        }
        let floor = Floor::default();
        floor.raise(self.evicted.get());
        if let Some((_, oldest)) = known.push(name.to_owned(), floor.clone()) {
            self.evicted.raise(oldest.get());
        }
        floor
    }
}
