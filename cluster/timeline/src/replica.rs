//! The timeline of a master that does not lead. It has only the relations that its readers use.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, Weak};

use object_store::ObjectStore;
use rainstorm_base::sync::lock;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::connector::timeline::{Definition, Timestamp};
use rainstorm_macros::boxed;
use tokio_util::sync::CancellationToken;

use crate::log::Log;
use crate::read::{Moment, moment};
use crate::state::replicated::Update;
use crate::state::summary::Summary;
use crate::timeline::{Timeline, Upstream};

/// The changes of a relation are merged once it has this many.
const MERGE_CHANGES: usize = 32;

/// A timeline that the updates of a [`Feed`](crate::Feed) keep current. It commits nothing.
pub struct ReplicaTimeline {
    /// Serves lookups and followers. It refuses a relation that the feed does not follow.
    pub timeline: Arc<Timeline>,
    leases: Mutex<Leases>,
}

/// The files and the changes that the leader keeps for the replica, by their numbers.
#[derive(Default)]
struct Leases {
    held: BTreeMap<u64, Weak<dyn Any + Send + Sync>>,
    next: u64,
}

impl ReplicaTimeline {
    /// Creates the timeline from the first update of a feed.
    pub fn new(
        first: Update,
        store: &Arc<dyn ObjectStore>,
        context: &ConnectorContext,
        upstream: Arc<dyn Upstream>,
        stopped: &CancellationToken,
    ) -> Self {
        let summary =
            Summary { at: first.opened, discarded: first.discarded.clone(), ..Summary::default() };
        let log = Log::new(store, &context.clock);
        let (mut timeline, _) = Timeline::new(log, summary, context, 0, &Arc::default(), stopped);
        timeline.upstream = Some(upstream);
        let replica = Self { timeline: Arc::new(timeline), leases: Mutex::default() };
        replica.apply(first);
        replica
    }

    /// Applies the next update.
    pub fn apply(&self, update: Update) {
        let mut leases = lock(&self.leases);
        for lease in update.leases() {
            let number = leases.next;
            leases.held.insert(number, Arc::downgrade(&lease));
            leases.next += 1;
        }
        let mut shared = self.timeline.shared();
        shared.confirmed = shared.confirmed.max(update.confirmed);
        shared.state.replicate(update);
    }

    /// Returns the numbers of the leases that have ended since the last call.
    pub fn take_released(&self) -> Vec<u64> {
        let held = &mut lock(&self.leases).held;
        held.extract_if(.., |_, lease| lease.strong_count() == 0)
            .map(|(number, _)| number)
            .collect()
    }

    /// Returns whether it has a relation that has not been replaced.
    pub fn has(&self, url: &str) -> bool {
        self.timeline.with(url, |relation| relation.stored.ended.is_none()).unwrap_or(false)
    }

    /// Returns whether a subscriber follows a relation.
    pub fn has_subscriber(&self, url: &str) -> bool {
        let is_followed = self
            .timeline
            .with(url, |relation| relation.followers.values().any(|follower| follower.is_eager));
        is_followed.unwrap_or(false)
    }

    /// Returns the rows of relations at their newest common timestamp from `floor` on, if it has one.
    pub fn read(&self, relations: &[Arc<Definition>], floor: Timestamp) -> Option<Moment> {
        let urls: Vec<_> = relations.iter().map(|relation| relation.url().to_owned()).collect();
        let state = &self.timeline.shared().state;
        let (ids, floor) = state.readable(&urls, floor).ok()?;
        moment(state, &urls, Some(state.schedule.common(&ids, floor)?)).ok()
    }

    /// Drops what no reader needs, and merges small changes. Only the leader deletes files.
    ///
    /// # Errors
    /// If a relation has been removed meanwhile.
    #[boxed]
    pub async fn maintain(&self) -> Result<()> {
        for relation in self.timeline.relations() {
            let count = {
                let state = &mut self.timeline.shared().state;
                state.trim(relation.url());
                state.garbage.clear();
                state.relations.get(relation.url()).map_or(0, |known| known.stored.changes.len())
            };
            if count >= MERGE_CHANGES {
                self.timeline.merge(&relation).await?;
            }
        }
        self.timeline.indexes.drop_flushed();
        Ok(())
    }
}
