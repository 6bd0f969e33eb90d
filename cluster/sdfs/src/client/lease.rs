//! Keeps chunks that a client writes or reads from being collected, whichever master leads.

use bytes::Bytes;
use rainstorm_base::time::{Clock as _, SystemClock};
use rainstorm_proto::files::StageRequest;
use tokio::sync::watch;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::remote::{RemoteStore, request_id};
use crate::fs::staging::RENEW_INTERVAL;

impl RemoteStore {
    /// Names chunks to the leader again and again, under the id of a request.
    pub(super) async fn renew(self, request_id: Bytes, hashes: watch::Receiver<Vec<Bytes>>) {
        loop {
            SystemClock.sleep(RENEW_INTERVAL).await;
            let (request_id, stored) = (request_id.clone(), hashes.borrow().clone());
            // Whoever uses them finds out whether they are still there.
            let _ = self.stage(StageRequest { request_id, stored, ..Default::default() }).await;
        }
    }

    /// Says that the chunks of a request are not needed. Where that fails, they expire.
    pub(super) async fn abandon(&self, request_id: Bytes) {
        let _ =
            self.stage(StageRequest { request_id, abandoned: true, ..Default::default() }).await;
    }

    /// Keeps chunks that are read until the guard is dropped. A short read costs no call.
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
