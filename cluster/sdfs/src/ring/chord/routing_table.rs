//! Which other hosts a host knows, and where they are.

use std::collections::{BTreeMap, BTreeSet};

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::message::Host;
use crate::ring::keys::Key;
use crate::ring::placement::points_of;

/// Hosts before a key that are told to whoever looks for it.
const PRECEDING: usize = 2;

/// Hosts of a ring, with all their points in order. The successors, predecessors and fingers of every point are
/// read off them, so that no list of one point can contradict that of another one.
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
    /// Takes hosts in that are there now.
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

    /// Returns when a host was heard last.
    pub(super) fn heard(&self, host: Uuid) -> Option<Instant> {
        self.hosts.get(&host).map(|link| link.heard)
    }

    /// Returns all hosts in the order of their UUIDs.
    pub(super) fn iter(&self) -> impl Iterator<Item = &Host> {
        self.hosts.values().map(|link| &link.host)
    }

    /// Returns some hosts next to a key, behind it and before it.
    pub(super) fn near(&self, key: Key, following: usize) -> Vec<Host> {
        let mut near: Vec<Host> = self.following(key, following).cloned().collect();
        for host in self.preceding(key, PRECEDING) {
            if !near.contains(host) {
                near.push(host.clone());
            }
        }
        near
    }

    /// Returns who is next to a host's points where another one, `own`, is next to them, too. That one is
    /// among them then.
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

    /// Returns whom a host needs to know: the successors, the predecessor and the fingers of each of its points.
    pub(super) fn needed_by(&self, host: &Host, following: usize) -> BTreeSet<Uuid> {
        // At a distance that is less than usual between two points, there is a successor.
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

    /// Returns the first hosts behind a host's point and the last one before it, others than that host.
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

    /// Returns the first hosts with points behind a key or there, each once.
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
        // Where there are no more hosts, it does not have to go around the ring to find out.
        hosts.take(count.min(self.hosts.len()))
    }
}
