//! The ring layout: the agreed set of nodes that store chunks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use uuid::Uuid;

/// How long a node may be absent before it is marked as down and its chunks are re-replicated.
pub(crate) const DOWN_AFTER: Duration = Duration::from_secs(30);
/// How long a down or leaving node may be absent before it is removed from the layout.
pub(crate) const GONE_AFTER: Duration = Duration::from_mins(10);

/// The nodes that store chunks. It is an entry in the Raft log, and determines all chunk ownership.
/// The protobuf messages and metrics call it an epoch.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RingLayout {
    /// The version of the layout, which each change increments. The first is 1, and 0 means no
    /// layout.
    pub number: u64,
    /// The replication factor.
    pub replicas: usize,
    /// The nodes by id. A node whose data directory was wiped has a new id.
    pub nodes: BTreeMap<Uuid, Node>,
}

/// A node in a ring layout.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Node {
    /// Whether it owns chunks.
    pub state: State,
    /// Its zone and weight.
    pub disk: Disk,
}

impl Node {
    /// Returns whether it owns any keys.
    pub fn owns(&self) -> bool {
        self.state == State::Active && self.disk.weight > 0
    }
}

/// The state of a node in a ring layout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum State {
    /// It owns chunks.
    Active,
    /// It has been absent for too long and owns nothing. If it returns, it owns the same keys as
    /// before.
    Down,
    /// It is being decommissioned. It owns and accepts nothing, but serves reads until its chunks
    /// have moved.
    Leaving,
}

/// The placement properties that a node advertises.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Disk {
    /// Its failure domain, such as a rack. A chunk's owners are in different zones if there are
    /// enough.
    pub zone: Arc<str>,
    /// Its relative share of the chunks, usually 1. With weight 0 it owns nothing.
    pub weight: u8,
}

/// Why a node cannot be decommissioned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is not in the layout.
    #[error("node {0} is not on the ring")]
    Unknown(Uuid),
    /// Its chunks would have nowhere to go.
    #[error("no other node could take its chunks")]
    Last,
}

impl RingLayout {
    /// Creates the empty layout that precedes the first one.
    pub(crate) fn none(replicas: usize) -> Self {
        Self { number: 0, replicas, nodes: BTreeMap::new() }
    }

    /// Returns the next layout, if the present nodes and the absence of others call for a change.
    /// `silence` counts from when a node entered its state; see
    /// [`LivenessTracker`](super::liveness::LivenessTracker).
    ///
    /// If more than a third of the nodes, not counting those that have `left` gracefully, are
    /// absent at once, none is marked as down. The network is then the likely cause, and the others
    /// could hardly take the load.
    pub(crate) fn next(
        &self,
        present: &BTreeMap<Uuid, Disk>,
        left: &BTreeSet<Uuid>,
        silence: impl Fn(Uuid) -> Duration,
    ) -> Option<Self> {
        let mut next = self.clone();
        for (node, disk) in present {
            next.take_in(*node, disk);
        }
        let lost = next.lost(left, &silence);
        next.nodes.retain(|node, it| it.state == State::Active || silence(*node) < GONE_AFTER);
        for node in lost {
            next.set_state(node, State::Down);
        }
        (next != *self).then(|| next.numbered())
    }

    /// Returns the layout in which `node` is leaving, so that its chunks move to other nodes. It is
    /// unchanged if the node is already leaving.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn decommission(&self, node: Uuid) -> Result<Self, Refusal> {
        let state = self.nodes.get(&node).ok_or(Refusal::Unknown(node))?.state;
        if state == State::Leaving {
            return Ok(self.clone());
        }
        if !self.nodes.iter().any(|(other, it)| *other != node && it.owns()) {
            return Err(Refusal::Last);
        }
        let mut next = self.clone();
        next.set_state(node, State::Leaving);
        Ok(next.numbered())
    }

    /// Returns whether a node is being decommissioned.
    pub fn is_leaving(&self, node: Uuid) -> bool {
        self.nodes.get(&node).is_some_and(|it| it.state == State::Leaving)
    }

    fn numbered(mut self) -> Self {
        self.number += 1;
        self
    }

    /// Makes a present node active, unless it is leaving.
    fn take_in(&mut self, node: Uuid, disk: &Disk) {
        let new = || Node { state: State::Active, disk: disk.clone() };
        let node = self.nodes.entry(node).or_insert_with(new);
        node.disk.clone_from(disk);
        if node.state == State::Down {
            node.state = State::Active;
        }
    }

    /// Returns the active nodes that are to be marked as down.
    fn lost(&self, left: &BTreeSet<Uuid>, silence: impl Fn(Uuid) -> Duration) -> Vec<Uuid> {
        let active = self.nodes.iter().filter(|(_, node)| node.state == State::Active);
        let active: Vec<Uuid> = active.map(|(node, _)| *node).collect();
        let silent_for = |time: Duration| -> Vec<Uuid> {
            active.iter().copied().filter(|node| silence(*node) >= time).collect()
        };
        let (lost, missing) = (silent_for(DOWN_AFTER), silent_for(DOWN_AFTER / 2));
        let unexpected = |nodes: &[Uuid]| nodes.iter().filter(|node| !left.contains(node)).count();
        let is_bearable = unexpected(&missing) <= (unexpected(&active) / 3).max(1);
        if is_bearable && lost.len() < active.len() { lost } else { Vec::new() }
    }

    fn set_state(&mut self, node: Uuid, state: State) {
        if let Some(node) = self.nodes.get_mut(&node) {
            node.state = state;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn present(nodes: impl IntoIterator<Item = u128>) -> BTreeMap<Uuid, Disk> {
        let disk = Disk { zone: "".into(), weight: 1 };
        nodes.into_iter().map(|node| (Uuid::from_u128(node), disk.clone())).collect()
    }

    fn layout(nodes: u128) -> RingLayout {
        RingLayout::none(3).next(&present(1..=nodes), &BTreeSet::new(), |_| Duration::ZERO).unwrap()
    }

    /// Writes the state of each node as a letter.
    fn states(layout: &RingLayout) -> String {
        let letter = |node: &Node| match node.state {
            State::Active => 'A',
            State::Down => 'D',
            State::Leaving => 'L',
        };
        layout.nodes.values().map(letter).collect()
    }

    /// Makes the first nodes absent for a time, and returns the resulting layout.
    fn after(layout: &RingLayout, silent: u128, time: Duration) -> Option<String> {
        let others = present(silent + 1..=layout.nodes.len() as u128);
        let is_silent = |node: Uuid| node.as_u128() <= silent;
        let silence = |node| if is_silent(node) { time } else { Duration::ZERO };
        let next = layout.next(&others, &BTreeSet::new(), silence);
        next.map(|next| {
            assert_eq!(next.number, layout.number + 1);
            states(&next)
        })
    }

    #[test]
    fn silent_nodes_are_marked_unless_they_are_more_than_a_third() {
        let almost = Duration::from_secs(29);
        assert_eq!(after(&layout(6), 2, almost), None);
        assert_eq!(after(&layout(6), 2, DOWN_AFTER).as_deref(), Some("DDAAAA"));
        assert_eq!(after(&layout(6), 3, DOWN_AFTER), None);
        assert_eq!(after(&layout(2), 1, DOWN_AFTER).as_deref(), Some("DA"), "one of two");
        assert_eq!(after(&layout(1), 1, DOWN_AFTER), None, "somebody has to own chunks");
    }

    #[test]
    fn graceful_leaves_do_not_prevent_replacing_other_nodes() {
        let silent = |node: Uuid| if node.as_u128() <= 4 { DOWN_AFTER } else { Duration::ZERO };
        let (layout, others) = (layout(6), present(5..=6));
        assert_eq!(layout.next(&others, &BTreeSet::new(), silent), None);
        let left = (1..=3).map(Uuid::from_u128).collect();
        assert_eq!(states(&layout.next(&others, &left, silent).unwrap()), "DDDDAA");
    }

    #[test]
    fn a_node_that_is_back_owns_chunks_again_and_one_that_stays_away_is_forgotten() {
        let silent = |node: Uuid| if node.as_u128() == 1 { DOWN_AFTER } else { Duration::ZERO };
        let down = layout(4).next(&present(2..=4), &BTreeSet::new(), silent).unwrap();
        assert_eq!(states(&down), "DAAA");
        assert_eq!(after(&down, 1, Duration::from_secs(599)), None);
        assert_eq!(after(&down, 1, GONE_AFTER).as_deref(), Some("AAA"));
        assert_eq!(after(&down, 2, DOWN_AFTER).as_deref(), Some("DDAA"), "one after the other");
        assert_eq!(after(&down, 0, Duration::ZERO).as_deref(), Some("AAAA"));
    }

    #[test]
    fn a_decommissioned_node_stays_in_the_layout_until_it_is_gone() {
        let leaving = layout(4).decommission(Uuid::from_u128(1)).unwrap();
        assert_eq!(states(&leaving), "LAAA");
        assert_eq!(leaving.decommission(Uuid::from_u128(1)).as_ref(), Ok(&leaving));
        assert_eq!(after(&leaving, 0, Duration::ZERO), None, "it does not come back by itself");
        assert_eq!(after(&leaving, 1, GONE_AFTER).as_deref(), Some("AAA"));
        assert_eq!(layout(1).decommission(Uuid::from_u128(1)), Err(Refusal::Last));
        let unknown = Uuid::from_u128(9);
        assert_eq!(layout(1).decommission(unknown), Err(Refusal::Unknown(unknown)));
    }
}
