//! Deduplicates concurrent reads of the same chunk.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use bytes::Bytes;
use rainstorm_base::sync::lock;
use tokio::sync::OnceCell;

use super::id::ChunkId;
use crate::error::Result;

/// The reads in progress.
#[derive(Debug, Default)]
pub(super) struct SingleFlight(Mutex<BTreeMap<ChunkId, Weak<OnceCell<Bytes>>>>);

impl SingleFlight {
    /// Returns the result of a read in progress. Runs `read` if there is none, or if that read
    /// fails or is cancelled.
    pub(super) async fn run(
        &self,
        id: ChunkId,
        read: impl Future<Output = Result<Bytes>>,
    ) -> Result<Bytes> {
        self.join(id).get_or_try_init(|| read).await.cloned()
    }

    fn join(&self, id: ChunkId) -> Arc<OnceCell<Bytes>> {
        let mut flights = lock(&self.0);
        flights.retain(|_, flight| flight.strong_count() > 0);
        let flight = flights.get(&id).and_then(Weak::upgrade).unwrap_or_default();
        flights.insert(id, Arc::downgrade(&flight));
        flight
    }
}
