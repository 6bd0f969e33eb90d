//! The iterative lookup of a key's successor.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use super::message::Host;
use crate::ring::keys::Key;
use crate::ring::placement::points_of;

/// The maximum number of hosts of one reply that are considered.
const HOSTS_PER_REPLY_MAX: usize = 32;
/// A lookup fails after this many hops.
const HOPS_MAX: u32 = 64;

/// A lookup in progress. The caller asks the [`next`](Self::next) host and reports the result.
///
/// It asks the closest preceding host, whose fingers are nearest to the key, until no closer one is
/// found, and then the closest following host. That host is the owner once it has answered and no
/// reply has named a host in between.
#[derive(Debug, Clone)]
pub(crate) struct Lookup {
    key: Key,
    near: BTreeMap<Uuid, Near>,
    answered: BTreeSet<Uuid>,
    left_out: BTreeSet<Uuid>,
    asked: u32,
    /// The number of hops that go directly to the presumed owner.
    direct: u32,
}

#[derive(Debug, Clone)]
struct Near {
    host: Host,
    /// The distance from its last point before the key.
    before: Key,
    /// The distance to its first point at or after the key.
    behind: Key,
}

impl Lookup {
    /// Starts with the hosts that `asker` knows. The asker is never asked, but may be the owner.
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

    /// Asks the presumed owner first, which suits an asker that knows almost all hosts.
    #[must_use]
    pub(super) fn directly(mut self) -> Self {
        self.direct = 2;
        self
    }

    /// Excludes a host from the lookup.
    #[must_use]
    pub(super) fn without(mut self, host: Uuid) -> Self {
        self.leave_out(host);
        self
    }

    /// Returns the key.
    pub(crate) fn key(&self) -> Key {
        self.key
    }

    /// Returns the host to ask next, or `None` if the owner is known or the lookup has failed.
    pub(crate) fn next(&self) -> Option<&Host> {
        let owner = self.first()?;
        if self.answered.contains(&owner.uuid) || self.asked >= HOPS_MAX {
            return None;
        }
        let last = self.near.values().min_by_key(|near| near.before).map(|near| &near.host)?;
        let is_direct = self.asked < self.direct || self.answered.contains(&last.uuid);
        Some(if is_direct { owner } else { last })
    }

    /// Records the hosts in a reply.
    pub(crate) fn answered(&mut self, host: Uuid, hosts: Vec<Host>) {
        self.asked += 1;
        self.answered.insert(host);
        self.add(hosts);
    }

    /// Records that a host did not answer.
    pub(crate) fn failed(&mut self, host: Uuid) {
        self.asked += 1;
        self.leave_out(host);
    }

    /// Returns the owner once it is known.
    pub(crate) fn owner(&self) -> Option<&Host> {
        self.first().filter(|host| self.answered.contains(&host.uuid))
    }

    /// Returns the known successors of the key, starting with the owner.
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
        // Of two hosts at the same point, the one with the smaller UUID is the owner, and comes
        // first here.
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
