//! Gathers what the readers of a replica want from the leader into one request.

use std::sync::Mutex;

use async_trait::async_trait;
use rainstorm_base::sync::lock;
use rainstorm_core::{Error, Result};
use rainstorm_macros::boxed;
use rainstorm_proto::current::replicas::FollowRequest;
use rainstorm_timeline::Upstream;
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// The next request of a replica, and the number of those that have been answered.
pub(super) struct Requests {
    next: Mutex<Next>,
    /// Notified when the next request should be sent.
    pub(super) wanted: Notify,
    answered: watch::Sender<u64>,
    stopped: CancellationToken,
}

#[derive(Default)]
struct Next {
    request: FollowRequest,
    /// The number of earlier requests.
    sent: u64,
    is_wanted: bool,
}

impl Requests {
    pub(super) fn new(stopped: &CancellationToken) -> Self {
        Self {
            next: Mutex::default(),
            wanted: Notify::new(),
            answered: watch::Sender::default(),
            stopped: stopped.clone(),
        }
    }

    /// Adds to the next request, and has it sent soon. Returns its number.
    pub(super) fn add(&self, change: impl FnOnce(&mut FollowRequest)) -> u64 {
        let mut next = lock(&self.next);
        change(&mut next.request);
        next.is_wanted = true;
        self.wanted.notify_one();
        next.sent + 1
    }

    /// Asks for a relation.
    pub(super) fn follow(&self, url: &str) {
        self.add(|request| {
            if !request.followed.iter().any(|known| known == url) {
                request.followed.push(url.to_owned());
            }
        });
    }

    /// Waits until the replica has all that the leader has now. If it `confirms`, the leader checks that it
    /// still leads.
    pub(super) async fn catch_up(&self, confirms: bool) -> Result<()> {
        let number = self.add(|request| request.renews |= confirms);
        let mut answered = self.answered.subscribe();
        tokio::select! {
            biased;
            () = self.stopped.cancelled() => Err(lost()),
            _ = answered.wait_for(|answered| *answered >= number) => Ok(()),
        }
    }

    /// Takes the next request, if anybody wants one.
    pub(super) fn take(&self) -> Option<FollowRequest> {
        let mut next = lock(&self.next);
        std::mem::take(&mut next.is_wanted).then_some(())?;
        next.sent += 1;
        let passed_barrier = next.request.passed_barrier;
        let empty = FollowRequest { passed_barrier, ..FollowRequest::default() };
        Some(std::mem::replace(&mut next.request, empty))
    }

    /// Notes that the answer to the last request has been applied.
    pub(super) fn note_answer(&self) {
        self.answered.send_modify(|answered| *answered += 1);
    }
}

#[boxed]
#[async_trait]
impl Upstream for Requests {
    async fn confirm(&self) -> Result<()> {
        self.catch_up(true).await
    }
}

pub(super) fn lost() -> Error {
    Error::External { message: "this master has lost the leader".to_owned(), is_transient: true }
}
