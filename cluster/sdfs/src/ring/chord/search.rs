//! Runs lookups: to join the ring, to fix fingers, and for callers.

use std::collections::BTreeMap;

use rainstorm_base::time::Instant;
use rand::RngExt as _;
use rand::seq::IndexedRandom as _;
use uuid::Uuid;

use super::lookup::Lookup;
use super::message::{Host, Message};
use super::{Chord, Effect};
use crate::ring::keys::Key;

/// The maximum number of concurrent lookups while joining.
const JOINING_MAX: usize = 8;

/// The lookups in progress.
#[derive(Debug)]
pub(super) struct Searches {
    running: BTreeMap<u64, Search>,
    number: u64,
    next: Instant,
    /// Own points whose neighbours are not known yet. The host is on the ring once there are none.
    unplaced: Vec<Key>,
}

#[derive(Debug)]
struct Search {
    lookup: Lookup,
    purpose: Purpose,
    asked: Uuid,
    deadline: Instant,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Purpose {
    /// Find the successor of one of this host's points.
    Join,
    /// Fix a finger.
    Link,
    /// Answer a caller of [`Chord::find`].
    Answer,
}

impl Searches {
    pub(super) fn new(now: Instant, unplaced: Vec<Key>) -> Self {
        Self { running: BTreeMap::new(), number: 0, next: now, unplaced }
    }
}

impl Chord {
    /// Looks for the owner of a key, and returns the number under which it is
    /// [found](Effect::Found).
    pub(crate) fn find(&mut self, now: Instant, key: Key, effects: &mut Vec<Effect>) -> u64 {
        let lookup = self.lookup(key);
        self.search(now, lookup, Purpose::Answer, effects)
    }

    /// Returns when a lookup times out or the next one starts.
    pub(super) fn next_search(&self) -> Option<Instant> {
        let Searches { running, next, .. } = &self.searches;
        let is_due = !self.is_on_ring() || self.others().next().is_some();
        let next = is_due.then_some(*next);
        running.values().map(|search| search.deadline).chain(next).min()
    }

    /// Advances the lookups that have timed out, and starts those that are due.
    pub(super) fn search_due(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let late = self.searches.running.iter().filter(|(_, search)| search.deadline <= now);
        let late: Vec<u64> = late.map(|(number, _)| *number).collect();
        for number in late {
            let Some(search) = self.searches.running.get_mut(&number) else { continue };
            let silent = search.asked;
            search.lookup.failed(silent);
            if let Some(host) = self.routing_table.get(silent).cloned() {
                self.enqueue_stabilize(host);
            }
            self.advance(now, number, effects);
        }
        if self.searches.next <= now {
            self.searches.next = now + self.config.search_interval;
            if self.is_on_ring() {
                self.fix_finger(now, effects);
            } else {
                // A contact may have been down or have left.
                self.routing_table.add(now, self.contacts.iter().cloned());
                self.join(now, effects);
            }
        }
    }

    /// Handles the reply to a lookup request.
    pub(super) fn found_near(
        &mut self,
        now: Instant,
        from: &Host,
        number: u64,
        hosts: Vec<Host>,
        effects: &mut Vec<Effect>,
    ) {
        let search = self.searches.running.get_mut(&number);
        if let Some(search) = search.filter(|search| search.asked == from.uuid) {
            search.lookup.answered(from.uuid, hosts);
            self.advance(now, number, effects);
        }
    }

    /// Looks up this host's points, several at a time, and enters the ring when all are placed.
    fn join(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let Searches { running, unplaced, .. } = &mut self.searches;
        let room = JOINING_MAX.saturating_sub(running.len());
        for point in unplaced.split_off(unplaced.len().saturating_sub(room)) {
            let lookup = self.lookup(point).without(self.own.uuid);
            self.search(now, lookup, Purpose::Join, effects);
        }
        let joins = |search: &Search| search.purpose == Purpose::Join;
        if self.searches.unplaced.is_empty() && !self.searches.running.values().any(joins) {
            self.enter_ring(now, effects);
        }
    }

    /// Looks up the host at a random power-of-two distance from one of this host's points. Short
    /// distances find the successor, even if this host has lost all its neighbours there.
    fn fix_finger(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let Some(point) = self.points.choose(&mut self.random).copied() else { return };
        let key = point.wrapping_add(1 << self.random.random_range(0..Key::BITS));
        let lookup = self.lookup(key).without(self.own.uuid);
        self.search(now, lookup, Purpose::Link, effects);
    }

    fn search(
        &mut self,
        now: Instant,
        lookup: Lookup,
        purpose: Purpose,
        effects: &mut Vec<Effect>,
    ) -> u64 {
        self.searches.number += 1;
        let (number, asked) = (self.searches.number, self.own.uuid);
        self.searches.running.insert(number, Search { lookup, purpose, asked, deadline: now });
        self.advance(now, number, effects);
        number
    }

    /// Asks the next host, or ends a search.
    fn advance(&mut self, now: Instant, number: u64, effects: &mut Vec<Effect>) {
        let Some(search) = self.searches.running.get_mut(&number) else { return };
        if let Some(host) = search.lookup.next().cloned() {
            (search.asked, search.deadline) = (host.uuid, now + self.config.rpc_timeout);
            let key = search.lookup.key();
            effects.push(Effect::Send(host, Message::Find { search: number, key }));
            return;
        }
        let Some(Search { lookup, purpose, .. }) = self.searches.running.remove(&number) else {
            return;
        };
        match purpose {
            Purpose::Answer => effects.push(Effect::Found(number, lookup)),
            Purpose::Link => self.consider_hosts(now, lookup.owner().cloned(), effects),
            // The point is retried when the next lookup is due.
            Purpose::Join if lookup.owner().is_none() => self.searches.unplaced.push(lookup.key()),
            Purpose::Join => {
                self.routing_table.add(now, lookup.owner().cloned());
                for host in lookup.following().into_iter().take(self.config.successors) {
                    self.enqueue_stabilize(host.clone());
                }
                self.join(now, effects);
            }
        }
    }
}
