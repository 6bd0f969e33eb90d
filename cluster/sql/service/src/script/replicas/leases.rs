//! The leases under which replicas answer reads without asking the leader.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::Instant;
use rainstorm_master::context::Context;
use rainstorm_membership::Role;
use rainstorm_timeline::Timeline;
use tokio::sync::watch;

/// How long a replica serves after it has asked for a renewal.
pub(crate) const LEASE: Duration = Duration::from_millis(1500);
/// How long the leader takes that to be, because the rates of clocks differ.
const GRANTED: Duration = Duration::from_millis(1600);

/// The leases that one leader has granted.
#[derive(Default)]
pub(crate) struct Leases {
    /// Increases whenever a statement waits for the replicas.
    barrier: watch::Sender<u64>,
    all: Mutex<Vec<Arc<Lease>>>,
}

/// The lease of one replica. It outlives a broken connection.
pub(super) struct Lease {
    until: Mutex<Instant>,
    /// The last barrier that the replica has passed.
    passed: watch::Sender<u64>,
}

impl Lease {
    /// Notes a request for a renewal. The reply must be made afterwards, so that it has all earlier barriers.
    pub(super) fn renew(&self, now: Instant) {
        *lock(&self.until) = now + GRANTED;
    }

    pub(super) fn pass(&self, barrier: u64) {
        self.passed.send_replace(barrier);
    }
}

impl Leases {
    /// Adds a replica. Returns its lease, which has yet to begin, and the barriers.
    pub(super) fn add(&self, now: Instant) -> (Arc<Lease>, watch::Receiver<u64>) {
        let lease = Arc::new(Lease { until: Mutex::new(now), passed: watch::Sender::default() });
        let mut all = lock(&self.all);
        all.retain(|known| Arc::strong_count(known) > 1 || *lock(&known.until) > now);
        all.push(Arc::clone(&lease));
        (lease, self.barrier.subscribe())
    }

    /// Waits until each replica has passed a new barrier, or the lease that it has now has ended.
    pub(super) async fn await_all(&self, timeline: &Timeline, node: &Context) {
        let mut barrier = 0;
        self.barrier.send_modify(|last| {
            *last += 1;
            barrier = *last;
        });
        let with_end = |lease: &Arc<Lease>| (Arc::clone(lease), *lock(&lease.until));
        let leases: Vec<_> = lock(&self.all).iter().map(with_end).collect();
        for (lease, until) in leases {
            let mut passed = lease.passed.subscribe();
            tokio::select! {
                biased;
                _ = passed.wait_for(|passed| *passed >= barrier) => {}
                () = node.clock.sleep_until(until) => {}
            }
        }
        // An earlier leader renews no lease once this one has opened the timeline.
        let remaining = GRANTED.saturating_sub(timeline.elapsed());
        let masters = || {
            let members = node.members.members().into_iter();
            members.filter(|(member, _)| member.roles.contains(&Role::Master)).count()
        };
        if !remaining.is_zero() && timeline.has_predecessor() && masters() > 1 {
            node.clock.sleep(remaining).await;
        }
    }
}
