//! Reads of one chunk that overlap are one read.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, PoisonError, Weak};

use bytes::Bytes;
use tokio::sync::OnceCell;

use super::id::ChunkId;
use crate::error::Result;

/// The reads that are under way.
#[derive(Debug, Default)]
pub(super) struct SingleFlight(Mutex<BTreeMap<ChunkId, Weak<OnceCell<Bytes>>>>);

impl SingleFlight {
    /// Returns what a read under way brings. Runs `read` where there is none, or that one fails or is dropped.
    pub(super) async fn run(
        &self,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        self.join(id).get_or_try_init(|| read).await.cloned()
    }

    fn join(&self, id: ChunkId) -> Arc<OnceCell<Bytes>> {
        let mut flights = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        flights.retain(|_, flight| flight.strong_count() > 0);
        let flight = flights.get(&id).and_then(Weak::upgrade).unwrap_or_default();
        flights.insert(id, Arc::downgrade(&flight));
        flight
    }
}
