//! The local list of other members.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::RngExt as _;
use rand::rngs::StdRng;
use rand::seq::index::sample;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use uuid::Uuid;

use super::packet::{Claim, Incarnation, Update};
use crate::member::{Member, NodeId, Role};

/// Another node.
#[derive(Debug, Clone)]
pub(super) struct Peer {
    /// The update that describes its current state.
    pub(super) update: Arc<Update>,
    pub(super) member: Arc<Member>,
    pub(super) incarnation: Incarnation,
    pub(super) claim: Claim,
    /// When it entered its current state.
    pub(super) since: Instant,
    /// When it was last heard from, if ever.
    pub(super) heard: Option<Instant>,
    /// Its smoothed round-trip time.
    pub(super) round_trip: Option<Duration>,
    /// The nodes that suspect it.
    pub(super) suspected_by: Vec<Uuid>,
    /// When another process first claimed its data directory.
    pub(super) challenged: Option<Instant>,
    /// The time that this node adds to the suspicion timeout.
    pub(super) extra_timeout: Duration,
    /// When its final probe starts.
    deadline: Option<Instant>,
}

impl Peer {
    /// Creates the entry for a node that enters the state `claim`.
    pub(super) fn new(
        now: Instant,
        member: Arc<Member>,
        incarnation: Incarnation,
        claim: Claim,
        by: Uuid,
    ) -> Self {
        let (node, told) = (member.uuid, Some(Arc::clone(&member)));
        Self {
            update: Arc::new(Update { node, incarnation, claim, by, member: told }),
            member,
            incarnation,
            claim,
            since: now,
            heard: None,
            round_trip: None,
            suspected_by: vec![by],
            challenged: None,
            extra_timeout: Duration::ZERO,
            deadline: None,
        }
    }

    /// Returns whether it is suspected and its final probe has not started.
    pub(super) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }
}

/// All other known nodes. Those that are alive or suspected are *active*.
#[derive(Debug, Default)]
pub(super) struct MemberList {
    peers: BTreeMap<Uuid, Peer>,
    /// The active nodes, in probe order.
    turns: Vec<Uuid>,
    turn: usize,
    /// The nodes to reconnect to: dead nodes, and masters that have left.
    dead: Vec<Uuid>,
    deadlines: BTreeSet<(Instant, Uuid)>,
    /// The active nodes, by name and by address.
    names: BTreeMap<NodeId, Uuid>,
    addresses: BTreeMap<Arc<str>, Uuid>,
}

impl MemberList {
    pub(super) fn get(&self, node: Uuid) -> Option<&Peer> {
        self.peers.get(&node)
    }

    pub(super) fn get_mut(&mut self, node: Uuid) -> Option<&mut Peer> {
        self.peers.get_mut(&node)
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = &Peer> {
        self.peers.values()
    }

    /// Returns the other active nodes that have the name or address of `member`.
    pub(super) fn conflicting(&self, member: &Member) -> Vec<Peer> {
        let same = [self.names.get(&member.id), self.addresses.get(&member.address)];
        let others: BTreeSet<_> =
            same.into_iter().flatten().filter(|node| **node != member.uuid).collect();
        others.into_iter().filter_map(|node| self.peers.get(node).cloned()).collect()
    }

    /// Returns the number of other active nodes.
    pub(super) fn len(&self) -> usize {
        self.turns.len()
    }

    pub(super) fn has_dead(&self) -> bool {
        !self.dead.is_empty()
    }

    /// Inserts or replaces a node.
    pub(super) fn put(&mut self, peer: Peer, random: &mut StdRng) {
        let node = peer.member.uuid;
        self.forget_deadline(node);
        if let Some(Peer { member, .. }) = self.peers.get(&node) {
            if self.names.get(&member.id) == Some(&node) {
                self.names.remove(&member.id);
            }
            if self.addresses.get(&member.address) == Some(&node) {
                self.addresses.remove(&member.address);
            }
        }
        let takes_part = matches!(peer.claim, Claim::Alive | Claim::Suspect);
        let before = self.peers.get(&node).map(|peer| peer.claim);
        let took_part = matches!(before, Some(Claim::Alive | Claim::Suspect));
        if takes_part && !took_part {
            // A random position, so that nodes that join together are not probed together.
            let place = random.random_range(0..=self.turns.len());
            self.turns.push(node);
            let last = self.turns.len() - 1;
            self.turns.swap(place, last);
        } else if took_part && !takes_part {
            self.turns.retain(|known| *known != node);
        }
        if takes_part {
            self.names.insert(peer.member.id.clone(), node);
            self.addresses.insert(Arc::clone(&peer.member.address), node);
        }
        self.dead.retain(|known| *known != node);
        // A master that has left may restart without knowing any member.
        let leads = peer.member.roles.contains(&Role::Master);
        if peer.claim == Claim::Dead || (peer.claim == Claim::Left && leads) {
            self.dead.push(node);
        }
        self.peers.insert(node, peer);
    }

    /// Forgets the nodes that died or left before `before`.
    pub(super) fn forget_before(&mut self, before: Instant) {
        let is_over =
            |peer: &Peer| matches!(peer.claim, Claim::Dead | Claim::Left) && peer.since < before;
        self.peers.retain(|_, peer| !is_over(peer));
        self.dead.retain(|node| self.peers.contains_key(node));
    }

    /// Returns the next node to probe. Each is probed once per shuffled round.
    pub(super) fn next_probe_target(&mut self, random: &mut StdRng) -> Option<Uuid> {
        if self.turn >= self.turns.len() {
            self.turn = 0;
            self.turns.shuffle(random);
        }
        let node = self.turns.get(self.turn).copied();
        self.turn += 1;
        node
    }

    /// Returns up to `count` random active nodes other than `except`.
    pub(super) fn sample(&self, count: usize, except: Uuid, random: &mut StdRng) -> Vec<&Peer> {
        let found = sample(random, self.turns.len(), self.turns.len().min(count + 1));
        let found = found.into_iter().map(|place| self.turns[place]);
        let others = found.filter(|node| *node != except).take(count);
        others.filter_map(|node| self.peers.get(&node)).collect()
    }

    /// Returns one random node to reconnect to, plus all masters among those nodes.
    pub(super) fn reconnect_targets(&self, random: &mut StdRng) -> BTreeSet<Uuid> {
        let leads = |node: &&Uuid| {
            self.peers.get(node).is_some_and(|peer| peer.member.roles.contains(&Role::Master))
        };
        let masters = self.dead.iter().filter(leads);
        masters.chain(self.dead.choose(random)).copied().collect()
    }

    /// Sets when the final probe of a suspected node starts.
    pub(super) fn set_deadline(&mut self, node: Uuid, deadline: Instant) {
        self.forget_deadline(node);
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.deadline = Some(deadline);
            self.deadlines.insert((deadline, node));
        }
    }

    /// Returns a node whose deadline has passed, and clears the deadline.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<Uuid> {
        let (_, node) = *self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.forget_deadline(node);
        Some(node)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Postpones all deadlines, after this process was paused.
    pub(super) fn postpone(&mut self, time: Duration) {
        for (deadline, node) in std::mem::take(&mut self.deadlines) {
            self.set_deadline(node, deadline + time);
        }
    }

    fn forget_deadline(&mut self, node: Uuid) {
        if let Some(peer) = self.peers.get_mut(&node)
            && let Some(deadline) = peer.deadline.take()
        {
            self.deadlines.remove(&(deadline, node));
        }
    }
}
