//! How the owner of a key is found by asking one host after another.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::message::Host;
use crate::ring::keys::Key;
use crate::ring::placement::points_of;

/// Hosts of one answer that are looked at.
const HOSTS_PER_REPLY_MAX: usize = 32;
/// After so many hosts that did not know it, the owner is not found.
const HOPS_MAX: u32 = 64;

/// A search for the host that a key belongs to. Whoever has it takes the [`next`](Self::next) host, asks
/// that in whatever way, and tells what came of it.
///
/// The host that comes last before the key is asked, as its fingers are nearest, until it knows none that
/// comes later; then the one that comes next after the key. Once that has answered and nobody has named one in
/// between, it is the owner.
#[derive(Debug, Clone)]
pub(crate) struct Lookup {
    key: Key,
    near: BTreeMap<Uuid, Near>,
    answered: BTreeSet<Uuid>,
    left_out: BTreeSet<Uuid>,
    asked: u32,
    /// So many times the host that seems to be the owner is asked at once.
    direct: u32,
}

#[derive(Debug, Clone)]
struct Near {
    host: Host,
    /// How far its last point before the key is away.
    before: Key,
    /// How far its first point from the key on is away.
    behind: Key,
}

impl Lookup {
    /// Begins with hosts that the asker knows. It is not asked itself, and may be the owner.
    pub(crate) fn new(key: Key, asker: Uuid, hosts: Vec<Host>) -> Self {
        let mut lookup = Self {
            key,
            near: BTreeMap::new(),
            answered: BTreeSet::from([asker]),
            left_out: BTreeSet::new(),
            asked: 0,
            direct: 0,
        };
        lookup.add(hosts);
        lookup
    }

    /// Has the host that seems to be the owner asked first: for an asker that knows almost all hosts.
    #[must_use]
    pub(super) fn directly(mut self) -> Self {
        self.direct = 2;
        self
    }

    /// Looks for the owner that the key has without some host.
    #[must_use]
    pub(super) fn without(mut self, host: Uuid) -> Self {
        self.leave_out(host);
        self
    }

    /// Returns the key.
    pub(crate) fn key(&self) -> Key {
        self.key
    }

    /// Returns who is to be asked, and nobody once the owner is known or there is none left to ask.
    pub(crate) fn next(&self) -> Option<&Host> {
        let owner = self.first()?;
        if self.answered.contains(&owner.uuid) || self.asked >= HOPS_MAX {
            return None;
        }
        let last = self.near.values().min_by_key(|near| near.before).map(|near| &near.host)?;
        let is_direct = self.asked < self.direct || self.answered.contains(&last.uuid);
        Some(if is_direct { owner } else { last })
    }

    /// Hears which hosts near the key a host knows.
    pub(crate) fn answered(&mut self, host: Uuid, hosts: Vec<Host>) {
        self.asked += 1;
        self.answered.insert(host);
        self.add(hosts);
    }

    /// Hears that a host does not answer.
    pub(crate) fn failed(&mut self, host: Uuid) {
        self.asked += 1;
        self.leave_out(host);
    }

    /// Returns the owner once it is known.
    pub(crate) fn owner(&self) -> Option<&Host> {
        self.first().filter(|host| self.answered.contains(&host.uuid))
    }

    /// Returns the hosts that come after the key, as far as they were told of, the owner first.
    pub(crate) fn following(&self) -> Vec<&Host> {
        let mut near: Vec<&Near> = self.near.values().collect();
        near.sort_by_key(|near| near.behind);
        near.into_iter().map(|near| &near.host).collect()
    }

    /// Returns how many hosts were asked.
    pub(crate) fn hops(&self) -> u32 {
        self.asked
    }

    fn first(&self) -> Option<&Host> {
        // Of two at the same place the one with the lesser UUID is the owner, and comes first here.
        self.near.values().min_by_key(|near| near.behind).map(|near| &near.host)
    }

    fn leave_out(&mut self, host: Uuid) {
        self.near.remove(&host);
        self.left_out.insert(host);
    }

    fn add(&mut self, hosts: Vec<Host>) {
        for host in hosts.into_iter().take(HOSTS_PER_REPLY_MAX) {
            if self.left_out.contains(&host.uuid) || self.near.contains_key(&host.uuid) {
                continue;
            }
            let points = points_of(host.uuid, host.points);
            let behind = points.iter().map(|point| point.wrapping_sub(self.key)).min();
            let before =
                points.iter().map(|point| self.key.wrapping_sub(*point).wrapping_sub(1)).min();
            if let (Some(behind), Some(before)) = (behind, before) {
                self.near.insert(host.uuid, Near { host, before, behind });
            }
        }
    }
}
