//! The queue of updates to disseminate.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::packet::{Claim, Update};

/// The maximum number of bytes of updates per packet. With the header and encryption, a packet has
/// at most 1,400.
const UPDATE_BYTES_MAX: usize = 1_200;
/// The largest encoded update, not counting its strings.
const UPDATE_BYTES: usize = 91;

/// Returns how often each node transmits an update, which is logarithmic in the cluster's size.
fn retransmit_limit(members: usize) -> u32 {
    2 * ((members + 1).ilog2() + 1)
}

/// Updates that are piggybacked on every packet and sent in gossip rounds, each a limited number of
/// times.
#[derive(Debug, Default)]
pub(super) struct DisseminationQueue {
    /// The updates by transmission count, and then newest first.
    by_transmissions: BTreeMap<(u32, u64), Arc<Update>>,
    /// The key of each update in `by_transmissions`. Suspicions from different nodes are all kept.
    places: BTreeMap<(Uuid, Option<Uuid>), (u32, u64)>,
    /// Counts down, so that newer updates sort first.
    next: u64,
}

impl DisseminationQueue {
    /// Adds an update and removes those that it overrides.
    pub(super) fn add(&mut self, update: Arc<Update>) {
        let suspects = update.claim == Claim::Suspect;
        let node = update.node;
        let same_node = self.places.range((node, None)..=(node, Some(Uuid::max())));
        let overridden: Vec<_> = same_node
            .filter(|((_, by), place)| {
                let known = self.by_transmissions.get(place);
                let newer = known.is_some_and(|known| update.incarnation > known.incarnation);
                !suspects || newer || *by == Some(update.by)
            })
            .map(|(key, place)| (*key, *place))
            .collect();
        for (key, place) in overridden {
            self.places.remove(&key);
            self.by_transmissions.remove(&place);
        }
        self.next = self.next.wrapping_sub(1);
        let place = (0, self.next);
        self.places.insert((node, suspects.then_some(update.by)), place);
        self.by_transmissions.insert(place, update);
    }

    /// Returns whether no updates are pending.
    pub(super) fn is_empty(&self) -> bool {
        self.by_transmissions.is_empty()
    }

    /// Returns the number of pending updates.
    pub(super) fn len(&self) -> usize {
        self.by_transmissions.len()
    }

    /// Records that an exchange has carried all updates to a node, which spreads them the same way.
    pub(super) fn record_exchange(&mut self, members: usize) {
        let told: Vec<_> = self.by_transmissions.keys().copied().collect();
        for place in told {
            self.told(place, 2, members);
        }
    }

    /// Counts transmissions of an update, drops it at the retransmit limit, and returns it.
    fn told(&mut self, place: (u32, u64), times: u32, members: usize) -> Option<Arc<Update>> {
        let update = self.by_transmissions.remove(&place)?;
        let key = (update.node, (update.claim == Claim::Suspect).then_some(update.by));
        let again = (place.0 + times, place.1);
        if again.0 < retransmit_limit(members) {
            self.places.insert(key, again);
            self.by_transmissions.insert(again, Arc::clone(&update));
        } else {
            self.places.remove(&key);
        }
        Some(update)
    }

    /// Adds the least transmitted updates to a packet, as many as fit.
    pub(super) fn fill(&mut self, updates: &mut Vec<Arc<Update>>, members: usize) {
        let mut room = UPDATE_BYTES_MAX.saturating_sub(updates.iter().map(|it| bytes(it)).sum());
        let mut told = Vec::new();
        for (place, update) in &self.by_transmissions {
            let size = bytes(update);
            if size > room {
                break;
            }
            room -= size;
            told.push(*place);
        }
        for place in told {
            let Some(update) = self.told(place, 1, members) else { continue };
            if !updates.iter().any(|known| Arc::ptr_eq(known, &update)) {
                updates.push(update);
            }
        }
    }
}

/// Returns an upper bound of an update's encoded size.
fn bytes(update: &Update) -> usize {
    let texts = update.member.as_ref().map_or(0, |member| {
        let weight = if member.weight == 1 { 0 } else { 3 };
        weight
            + member.id.as_str().len()
            + member.address.len()
            + member.zone.len()
            + member.version.len()
    });
    UPDATE_BYTES + texts
}
