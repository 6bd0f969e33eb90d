//! The routing table: successor lists, predecessors and finger tables.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::message::Host;
use crate::ring::keys::Key;
use crate::ring::placement::points_of;

/// The number of a key's predecessors in a lookup reply.
const PRECEDING: usize = 2;

/// The known hosts, with all their points sorted. The successors, predecessors and fingers of every
/// point are derived from this one table, so they cannot contradict each other.
#[derive(Debug, Default)]
pub(super) struct RoutingTable {
    hosts: BTreeMap<Uuid, Link>,
    points: Vec<(Key, Uuid)>,
}

#[derive(Debug)]
struct Link {
    host: Host,
    heard: Instant,
}

impl RoutingTable {
    /// Adds or refreshes live hosts.
    pub(super) fn add(&mut self, now: Instant, hosts: impl IntoIterator<Item = Host>) {
        let mut is_changed = false;
        for host in hosts {
            match self.hosts.get_mut(&host.uuid) {
                Some(link) if link.host.points == host.points => *link = Link { host, heard: now },
                _ => {
                    self.remove(host.uuid);
                    let points = points_of(host.uuid, host.points);
                    self.points.extend(points.into_iter().map(|point| (point, host.uuid)));
                    self.hosts.insert(host.uuid, Link { host, heard: now });
                    is_changed = true;
                }
            }
        }
        if is_changed {
            self.points.sort();
        }
    }

    pub(super) fn remove(&mut self, host: Uuid) {
        if self.hosts.remove(&host).is_some() {
            self.points.retain(|(_, uuid)| *uuid != host);
        }
    }

    pub(super) fn get(&self, host: Uuid) -> Option<&Host> {
        self.hosts.get(&host).map(|link| &link.host)
    }

    /// Returns when a host was last heard from.
    pub(super) fn heard(&self, host: Uuid) -> Option<Instant> {
        self.hosts.get(&host).map(|link| link.heard)
    }

    /// Returns all hosts in the order of their UUIDs.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Host> {
        self.hosts.values().map(|link| &link.host)
    }

    /// Returns the closest successors and predecessors of a key.
    pub(super) fn near(&self, key: Key, following: usize) -> Vec<Host> {
        let mut near: Vec<Host> = self.following(key, following).cloned().collect();
        for host in self.preceding(key, PRECEDING) {
            if !near.contains(host) {
                near.push(host.clone());
            }
        }
        near
    }

    /// Returns the neighbours of those points of `of` that `own` is a neighbour of, including
    /// `own`.
    pub(super) fn neighbours(&self, of: &Host, own: Uuid, following: usize) -> Vec<Host> {
        let mut neighbours = BTreeMap::new();
        for point in points_of(of.uuid, of.points) {
            let near: Vec<&Host> = self.next_to(point, of.uuid, following).collect();
            if near.iter().any(|host| host.uuid == own) {
                neighbours.extend(near.into_iter().map(|host| (host.uuid, host)));
            }
        }
        neighbours.into_values().cloned().collect()
    }

    /// Returns the successors, predecessor and fingers of each point of `host`.
    pub(super) fn needed_by(&self, host: &Host, following: usize) -> BTreeSet<Uuid> {
        // Fingers closer than the average gap between points would only repeat the successor.
        let fingers = (self.points.len().max(1) as Key).ilog2();
        let mut needed = BTreeSet::new();
        for point in points_of(host.uuid, host.points) {
            let neighbours = self.next_to(point, host.uuid, following);
            needed.extend(neighbours.map(|neighbour| neighbour.uuid));
            for bit in Key::BITS - fingers..Key::BITS {
                let mut finger = self.following(point.wrapping_add(1 << bit), 2);
                needed.extend(finger.find(|it| it.uuid != host.uuid).map(|finger| finger.uuid));
            }
        }
        needed
    }

    /// Returns the successors and the predecessor of a point, excluding `host`.
    pub(super) fn next_to(
        &self,
        point: Key,
        host: Uuid,
        following: usize,
    ) -> impl Iterator<Item = &Host> {
        let is_other = move |other: &&Host| other.uuid != host;
        let behind = self.following(point, following + 1).filter(is_other).take(following);
        behind.chain(self.preceding(point, 2).filter(is_other).take(1))
    }

    /// Returns the first `count` distinct hosts with a point at or after `key`.
    fn following(&self, key: Key, count: usize) -> impl Iterator<Item = &Host> {
        let (before, behind) = self.points.split_at(self.place(key));
        self.hosts_of(behind.iter().chain(before), count)
    }

    /// Returns the last hosts with points before a key, the nearest first.
    fn preceding(&self, key: Key, count: usize) -> impl Iterator<Item = &Host> {
        let (before, behind) = self.points.split_at(self.place(key));
        self.hosts_of(before.iter().rev().chain(behind.iter().rev()), count)
    }

    fn place(&self, key: Key) -> usize {
        self.points.partition_point(|(point, _)| *point < key)
    }

    fn hosts_of<'a>(
        &'a self,
        points: impl Iterator<Item = &'a (Key, Uuid)>,
        count: usize,
    ) -> impl Iterator<Item = &'a Host> {
        let mut seen = Vec::with_capacity(count);
        let hosts = points.filter_map(move |(_, uuid)| {
            let is_new = !seen.contains(uuid);
            is_new.then(|| seen.push(*uuid)).and_then(|()| self.get(*uuid))
        });
        // This avoids a walk around the whole ring when there are fewer hosts.
        hosts.take(count.min(self.hosts.len()))
    }
}
