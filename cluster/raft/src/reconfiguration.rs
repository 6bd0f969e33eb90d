//! The policy that chooses voters among the available masters.

use std::collections::BTreeSet;

use uuid::Uuid;

use crate::message::Group;

/// More voters tolerate more failures, but every write waits for a larger quorum.
const VOTERS_MAX: usize = 5;

impl Group {
    /// Returns the next single change towards an odd number of voters, if one is needed. An even
    /// number tolerates no more failures than one voter fewer.
    ///
    /// Every present node becomes at least a learner. Only an administrator removes a node from the
    /// group.
    pub fn next(
        &self,
        leader: Uuid,
        present: &BTreeSet<Uuid>,
        has_caught_up: impl Fn(Uuid) -> bool,
    ) -> Option<Self> {
        let mut next = self.clone();
        next.learners.extend(present.difference(&self.voters));
        if next != *self {
            return Some(next);
        }
        let ready = |node: &&Uuid| present.contains(node) && has_caught_up(**node);
        let mut ready = self.learners.iter().filter(ready);
        let (first, second) = (ready.next(), ready.next());
        let is_odd = self.voters.len() % 2 == 1;
        match first {
            Some(node) if self.voters.len() < VOTERS_MAX && (!is_odd || second.is_some()) => {
                next.learners.remove(node);
                next.voters.insert(*node);
            }
            _ if !is_odd => {
                let mut others = self.voters.iter().filter(|voter| **voter != leader);
                let node = others.clone().find(|voter| !present.contains(voter));
                let node = node.or_else(|| others.next())?;
                next.voters.remove(node);
                next.learners.insert(*node);
            }
            _ => return None,
        }
        Some(next)
    }

    /// Returns the group with `node` as a voter, unless the [next](Self::next) step would then
    /// demote a present voter.
    pub fn with_voter(&self, node: Uuid, present: &BTreeSet<Uuid>) -> Option<Self> {
        let mut group = self.without(node);
        group.voters.insert(node);
        let next = group.next(node, present, |_| true);
        let mut demoted = next.iter().flat_map(|next| group.voters.difference(&next.voters));
        let is_lasting = demoted.all(|voter| !present.contains(voter));
        is_lasting.then_some(group)
    }

    /// Returns the group without a node.
    #[must_use]
    pub fn without(&self, node: Uuid) -> Self {
        let mut next = self.clone();
        next.voters.remove(&node);
        next.learners.remove(&node);
        next
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Applies changes until the group is stable, and returns its sizes after each step.
    fn settled(group: &mut Group, present: &[u128]) -> Vec<(usize, usize)> {
        let present = present.iter().copied().map(Uuid::from_u128).collect();
        let mut sizes = Vec::new();
        while let Some(next) = group.next(Uuid::from_u128(1), &present, |_| true) {
            let changed = next.voters.symmetric_difference(&group.voters).count();
            assert!(changed <= 1, "one at a time");
            *group = next;
            sizes.push((group.voters.len(), group.learners.len()));
            assert!(sizes.len() < 20, "it does not converge: {sizes:?}");
        }
        sizes
    }

    #[test]
    fn an_odd_number_of_present_nodes_votes() {
        let mut group = Group::of(Uuid::from_u128(1));
        assert_eq!(settled(&mut group, &[1]), []);
        assert_eq!(settled(&mut group, &[1, 2]), [(1, 1)]);
        assert_eq!(settled(&mut group, &[1, 2, 3]), [(1, 2), (2, 1), (3, 0)]);
        assert_eq!(settled(&mut group, &[1, 2]), [], "silence changes nothing");
        let mut less = group.without(Uuid::from_u128(3));
        assert_eq!(settled(&mut less, &[1, 2]), [(1, 1)]);
        assert_eq!(settled(&mut group, &[1, 2, 3, 4, 5, 6, 7]).last(), Some(&(5, 2)));
    }

    #[test]
    fn a_voter_is_added_only_in_the_place_of_one_that_is_gone() {
        for (voters, nodes) in [(3, 4), (5, 7)] {
            let ids = |from| (from..=nodes).map(Uuid::from_u128).collect::<BTreeSet<_>>();
            let group = Group { voters: &ids(1) - &ids(voters + 1), learners: ids(voters + 1) };
            let (new, gone) = (Uuid::from_u128(nodes), Uuid::from_u128(2));
            assert_eq!(group.with_voter(new, &ids(1)), None);
            let mut group = group.with_voter(new, &(&ids(1) - &[gone].into())).unwrap();
            settled(&mut group, &(1..=nodes).filter(|node| *node != 2).collect::<Vec<_>>());
            assert!(group.voters.contains(&new) && !group.voters.contains(&gone), "{group:?}");
        }
    }
}
