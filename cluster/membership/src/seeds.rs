//! The addresses through which a node finds its cluster, without I/O.
//!
//! SWIM only probes nodes that it knows. After a restart of all nodes, groups can form that have
//! never heard of each other, so a node contacts every seed that is not a member for as long as it
//! runs.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::member::{Member, Role};

/// The addresses given with `--join`, and those of the masters that a node remembers.
#[derive(Debug, Default)]
pub struct Seeds {
    named: Vec<String>,
    remembered: Vec<String>,
    /// The node that last answered at an address. A seed may be an alias of a member's advertised
    /// address.
    answered: BTreeMap<String, Uuid>,
}

impl Seeds {
    /// Creates the seeds from the addresses of `--join` and the saved ones.
    pub fn new(named: Vec<String>, remembered: Vec<String>) -> Self {
        Self { named, remembered, answered: BTreeMap::new() }
    }

    /// Returns whether an address was given with `--join`.
    pub fn is_named(&self, address: &str) -> bool {
        self.named.iter().any(|named| named == address)
    }

    /// Returns the addresses to contact. `members` includes this node.
    pub fn missing(&self, members: &[Member]) -> BTreeSet<String> {
        let is_member = |address: &String| {
            let answered = self.answered.get(address);
            members.iter().any(|it| *it.address == **address || Some(&it.uuid) == answered)
        };
        self.named.iter().chain(&self.remembered).filter(|it| !is_member(it)).cloned().collect()
    }

    /// Records which node answered at an address.
    pub fn answered(&mut self, address: String, node: Uuid) {
        self.answered.insert(address, node);
    }

    /// Remembers the masters among the members, except `own`, and returns the addresses if they
    /// changed.
    ///
    /// An address is forgotten only while all voters are members. Until then it may lead to a
    /// missing voter.
    pub fn remember(
        &mut self,
        own: Uuid,
        members: &[Member],
        voters: &BTreeSet<Uuid>,
    ) -> Option<&[String]> {
        let masters =
            members.iter().filter(|it| it.uuid != own && it.roles.contains(&Role::Master));
        let mut addresses: BTreeSet<String> = masters.map(|it| it.address.to_string()).collect();
        let is_member = |voter: &Uuid| members.iter().any(|member| member.uuid == *voter);
        if addresses.is_empty() || voters.is_empty() || !voters.iter().all(is_member) {
            addresses.extend(self.remembered.iter().cloned());
        }
        if addresses.iter().eq(&self.remembered) {
            return None;
        }
        self.remembered = addresses.into_iter().collect();
        Some(&self.remembered)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::member::NodeId;

    fn master(number: u128) -> Member {
        Member {
            id: NodeId::new(&number.to_string()),
            uuid: Uuid::from_u128(number),
            incarnation: 1,
            address: format!("host:{number}").into(),
            slots: 0,
            roles: vec![Role::Master],
            zone: "".into(),
            weight: 1,
            version: "".into(),
            leading_term: 0,
        }
    }

    #[test]
    fn an_alias_is_contacted_only_while_its_node_is_not_a_member() {
        let mut seeds = Seeds::new(vec!["alias:2".into(), "host:1".into()], Vec::new());
        let both = [master(1), master(2)];
        assert_eq!(Vec::from_iter(seeds.missing(&both)), ["alias:2"]);
        seeds.answered("alias:2".into(), both[1].uuid);
        assert!(seeds.missing(&both).is_empty());
        assert_eq!(Vec::from_iter(seeds.missing(&both[..1])), ["alias:2"]);
    }

    #[test]
    fn a_master_is_forgotten_only_once_no_voter_is_missing() {
        let mut seeds = Seeds::new(Vec::new(), vec!["host:2".into(), "host:3".into()]);
        let (own, members) = (Uuid::from_u128(1), [master(1), master(2), master(4)]);
        let voters = |numbers: [u128; 3]| BTreeSet::from(numbers.map(Uuid::from_u128));
        assert_eq!(seeds.remember(own, &members[..2], &voters([1, 2, 3])), None);
        let remembered = seeds.remember(own, &members, &voters([1, 2, 3])).unwrap();
        assert_eq!(remembered, ["host:2", "host:3", "host:4"]);
        let remembered = seeds.remember(own, &members, &voters([1, 2, 4])).unwrap();
        assert_eq!(remembered, ["host:2", "host:4"]);
        assert_eq!(seeds.remember(own, &members[..1], &BTreeSet::from([own])), None);
    }
}
