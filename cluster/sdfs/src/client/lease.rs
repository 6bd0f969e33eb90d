//! Leases, which protect the chunks that a client writes or reads from garbage collection, also
//! across leader changes.

use bytes::Bytes;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::files::StageRequest;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::remote::{RemoteStore, request_id};
use crate::fs::staging::RENEW_INTERVAL;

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
        tokio::spawn(async move {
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
