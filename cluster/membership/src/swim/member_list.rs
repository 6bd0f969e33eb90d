//! What a node knows of the others.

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
    /// What is to be said of it.
    pub(super) update: Arc<Update>,
    pub(super) member: Arc<Member>,
    pub(super) incarnation: Incarnation,
    pub(super) claim: Claim,
    /// Since when that is said of it.
    pub(super) since: Instant,
    /// When it was heard last, if ever.
    pub(super) heard: Option<Instant>,
    /// How long answers of it take.
    pub(super) round_trip: Option<Duration>,
    /// Who suspects it.
    pub(super) suspected_by: Vec<Uuid>,
    /// Since when another process claims its data directory.
    pub(super) challenged: Option<Instant>,
    /// How much longer this node leaves it than others do.
    pub(super) extra_timeout: Duration,
    /// When it is given a last chance.
    deadline: Option<Instant>,
}

impl Peer {
    /// Makes what is known once something is said of a node.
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

    /// Tells whether it is suspected and its last chance is still to come.
    pub(super) fn has_deadline(&self) -> bool {
        self.deadline.is_some()
    }
}

/// All other nodes, and those among them that take part.
#[derive(Debug, Default)]
pub(super) struct MemberList {
    peers: BTreeMap<Uuid, Peer>,
    /// Those that are alive or suspected, in the order in which they are probed.
    turns: Vec<Uuid>,
    turn: usize,
    /// Those that were given up and may come back.
    dead: Vec<Uuid>,
    deadlines: BTreeSet<(Instant, Uuid)>,
    /// Those that take part, by their names and addresses.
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

    /// Returns other nodes that take part and have a node's name or address.
    pub(super) fn conflicting(&self, member: &Member) -> Vec<Peer> {
        let same = [self.names.get(&member.id), self.addresses.get(&member.address)];
        let others: BTreeSet<_> =
            same.into_iter().flatten().filter(|node| **node != member.uuid).collect();
        others.into_iter().filter_map(|node| self.peers.get(node).cloned()).collect()
    }

    /// Returns how many others take part.
    pub(super) fn len(&self) -> usize {
        self.turns.len()
    }

    pub(super) fn has_dead(&self) -> bool {
        !self.dead.is_empty()
    }

    /// Takes a node in, or what is now known of it.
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
            // Somewhere among the others: whoever came at once is not probed at once.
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
        // A master that left comes back knowing nobody.
        let leads = peer.member.roles.contains(&Role::Master);
        if peer.claim == Claim::Dead || (peer.claim == Claim::Left && leads) {
            self.dead.push(node);
        }
        self.peers.insert(node, peer);
    }

    /// Forgets those that were given up or left before a point in time.
    pub(super) fn forget_before(&mut self, before: Instant) {
        let is_over =
            |peer: &Peer| matches!(peer.claim, Claim::Dead | Claim::Left) && peer.since < before;
        self.peers.retain(|_, peer| !is_over(peer));
        self.dead.retain(|node| self.peers.contains_key(node));
    }

    /// Returns whose turn it is to be probed. Everybody has one before anybody has another.
    pub(super) fn next_probe_target(&mut self, random: &mut StdRng) -> Option<Uuid> {
        if self.turn >= self.turns.len() {
            self.turn = 0;
            self.turns.shuffle(random);
        }
        let node = self.turns.get(self.turn).copied();
        self.turn += 1;
        node
    }

    /// Returns some of those that take part, and not `except`.
    pub(super) fn sample(&self, count: usize, except: Uuid, random: &mut StdRng) -> Vec<&Peer> {
        let found = sample(random, self.turns.len(), self.turns.len().min(count + 1));
        let found = found.into_iter().map(|place| self.turns[place]);
        let others = found.filter(|node| *node != except).take(count);
        others.filter_map(|node| self.peers.get(&node)).collect()
    }

    /// Returns one of those that were given up, and all masters among them.
    pub(super) fn reconnect_targets(&self, random: &mut StdRng) -> BTreeSet<Uuid> {
        let leads = |node: &&Uuid| {
            self.peers.get(node).is_some_and(|peer| peer.member.roles.contains(&Role::Master))
        };
        let masters = self.dead.iter().filter(leads);
        masters.chain(self.dead.choose(random)).copied().collect()
    }

    /// Says when a node that is suspected is given its last chance.
    pub(super) fn set_deadline(&mut self, node: Uuid, deadline: Instant) {
        self.forget_deadline(node);
        if let Some(peer) = self.peers.get_mut(&node) {
            peer.deadline = Some(deadline);
            self.deadlines.insert((deadline, node));
        }
    }

    /// Takes out a node whose deadline has come.
    pub(super) fn take_due(&mut self, now: Instant) -> Option<Uuid> {
        let (_, node) = *self.deadlines.first().filter(|(deadline, _)| *deadline <= now)?;
        self.forget_deadline(node);
        Some(node)
    }

    pub(super) fn next_deadline(&self) -> Option<Instant> {
        self.deadlines.first().map(|(deadline, _)| *deadline)
    }

    /// Moves all deadlines: nobody was listening for so long.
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
