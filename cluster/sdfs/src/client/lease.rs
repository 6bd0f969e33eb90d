//! Leases, which protect the chunks that a client writes or reads from garbage collection, also
//! across leader changes.

use bytes::Bytes;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::files::StageRequest;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::AbortOnDropHandle;

use super::remote::{RemoteStore, request_id};
use crate::chunks::id::ChunkId;
use crate::error::Result;
use crate::fs::staging::RENEW_INTERVAL;

/// The maximum number of chunks in one call.
const CHUNKS_PER_CALL: usize = 50_000;

/// A lease that the leader has confirmed. If it is dropped without being released, it expires.
#[derive(Debug)]
pub(crate) struct Lease {
    store: RemoteStore,
    request_id: Bytes,
    renewals: AbortOnDropHandle<()>,
}

impl Lease {
    /// Leases all chunks of the cluster, which suspends garbage collection.
    pub(crate) async fn of_all(store: &RemoteStore) -> Result<Self> {
        Self::take(store, vec![StageRequest { pins_all: true, ..Default::default() }]).await
    }

    /// Leases any number of chunks.
    pub(crate) async fn of(store: &RemoteStore, chunks: &[ChunkId]) -> Result<Self> {
        let call = |some: &[ChunkId]| StageRequest {
            stored: some.iter().map(|id| id.to_wire()).collect(),
            ..Default::default()
        };
        Self::take(store, chunks.chunks(CHUNKS_PER_CALL).map(call).collect()).await
    }

    async fn take(store: &RemoteStore, mut calls: Vec<StageRequest>) -> Result<Self> {
        let request_id = request_id();
        for call in &mut calls {
            call.request_id = request_id.clone();
            store.stage(call.clone()).await?;
        }
        let client = store.clone();
        let renewals = rainstorm_base::spawn(async move {
            loop {
                SystemClock.sleep(RENEW_INTERVAL).await;
                for call in &calls {
                    // A lost lease is detected when the chunks are read.
                    let _ = client.stage(call.clone()).await;
                }
            }
        });
        Ok(Self { store: store.clone(), request_id, renewals: AbortOnDropHandle::new(renewals) })
    }

    pub(crate) async fn release(self) {
        drop(self.renewals);
        self.store.abandon(self.request_id).await;
    }
}

impl RemoteStore {
    /// Renews the lease `request_id` on `hashes` periodically.
    pub(super) async fn renew(self, request_id: Bytes, hashes: watch::Receiver<Vec<Bytes>>) {
        loop {
            SystemClock.sleep(RENEW_INTERVAL).await;
            let (request_id, stored) = (request_id.clone(), hashes.borrow().clone());
            // A lost lease is detected when the chunks are used.
            let _ = self.stage(StageRequest { request_id, stored, ..Default::default() }).await;
        }
    }

    /// Releases a lease. If the call fails, the lease expires.
    pub(super) async fn abandon(&self, request_id: Bytes) {
        let _ =
            self.stage(StageRequest { request_id, abandoned: true, ..Default::default() }).await;
    }

    /// Leases chunks for reading until the guard is dropped. A short read makes no call.
    pub(super) fn lease(&self, hashes: Vec<Bytes>) -> DropGuard {
        let (store, read, began) = (self.clone(), CancellationToken::new(), SystemClock.instant());
        let guard = read.clone().drop_guard();
        rainstorm_base::spawn(async move {
            let id = request_id();
            read.run_until_cancelled(store.clone().renew(id.clone(), watch::channel(hashes).1))
                .await;
            if SystemClock.instant().since(began) >= RENEW_INTERVAL {
                store.abandon(id).await;
            }
        });
        guard
    }
}
