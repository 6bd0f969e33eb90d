//! News on its way to everybody.

use std::collections::BTreeMap;
use std::sync::Arc;

use uuid::Uuid;

use super::packet::{Claim, Update};

/// Bytes of updates in a packet: with its head and encryption, 1,400 in all.
const UPDATE_BYTES_MAX: usize = 1_200;
/// Bytes of an update, at most, without texts.
const UPDATE_BYTES: usize = 91;

/// How often an update is told by each node that hears of it: the more there are, the more often.
fn retransmit_limit(members: usize) -> u32 {
    2 * ((members + 1).ilog2() + 1)
}

/// Updates that are told with every packet and in rounds of their own, each a limited number of times.
#[derive(Debug, Default)]
pub(super) struct DisseminationQueue {
    /// By how often each has been told, newest first.
    by_transmissions: BTreeMap<(u32, u64), Arc<Update>>,
    /// Where each is. Several may suspect one node, and all are heard.
    places: BTreeMap<(Uuid, Option<Uuid>), (u32, u64)>,
    /// Counts down, so that what is new comes first.
    next: u64,
}

impl DisseminationQueue {
    /// Takes an update in, in place of those that it overrides.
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

    /// Tells whether there is nothing to tell.
    pub(super) fn is_empty(&self) -> bool {
        self.by_transmissions.is_empty()
    }

    /// Returns how many updates there are to tell.
    pub(super) fn len(&self) -> usize {
        self.by_transmissions.len()
    }

    /// Notes that somebody has heard all of it at once, who tells it on in the same way.
    pub(super) fn record_exchange(&mut self, members: usize) {
        let told: Vec<_> = self.by_transmissions.keys().copied().collect();
        for place in told {
            self.told(place, 2, members);
        }
    }

    /// Notes that an update was told, forgets it where that was often enough, and returns it.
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

    /// Adds to a packet what has been told least, as much as fits.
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

/// Returns how many bytes an update takes at most.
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
