//! Chord, as a state machine without I/O: any host finds the owner of a key while knowing few
//! others.
//!
//! It follows "Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications" (Stoica et
//! al., 2003) and "Reasoning about Identifier Spaces: How to Make Chord Correct" (Zave, 2017).
//!
//! - A host has many points (virtual nodes), derived from its UUID. The routing table therefore
//!   holds hosts, and the successors, predecessors and fingers of each point are derived from it.
//!   Points of one host fail together, so they count as one successor.
//! - Hosts *stabilize* with each other in turn. The receiver adds the sender, and replies with the
//!   neighbours of the points at which the two are adjacent. As Zave requires, a host is added only
//!   after it has answered. A failed host is dropped and retried occasionally, so that a partition
//!   heals.
//! - A joining host looks up its points through any contact, and enters the ring once it knows
//!   their successors. A leaving host tells its neighbours who replaces it.
//! - SWIM's live members are in the routing table too, so a lookup usually takes one hop.
//!   Correctness does not depend on that.
//!
//! Chord only says where to look. The [layout](super::layout::RingLayout) decides who owns a chunk.

mod lookup;
mod message;
mod routing_table;
mod search;
#[cfg(test)]
mod simulation;
mod stabilize;

use std::collections::BTreeSet;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::SeedableRng as _;
use rand::rngs::StdRng;
use uuid::Uuid;

pub(crate) use self::lookup::Lookup;
pub(crate) use self::message::{Host, Message};
use self::routing_table::RoutingTable;
use self::search::Searches;
use self::stabilize::Stabilization;
use super::keys::Key;
use super::placement::points_of;

/// Chord's parameters.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    /// The length of each successor list: one more than the replication factor. Default 4.
    pub(crate) successors: usize,
    /// The longest interval between two stabilize requests. Default 500 ms.
    pub(crate) stabilize_interval: Duration,
    /// The time to stabilize with every neighbour and finger that SWIM does not monitor. Default 20
    /// s. Less detects failures sooner and sends more messages.
    pub(crate) round: Duration,
    /// The timeout for a reply. Default 500 ms.
    pub(crate) rpc_timeout: Duration,
    /// The interval between finger lookups (`fix_fingers` in the paper). Default 1 s.
    pub(crate) search_interval: Duration,
    /// The interval between attempts to reconnect to a failed host. Default 2 s.
    pub(crate) reconnect_interval: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            successors: 4,
            stabilize_interval: Duration::from_millis(500),
            round: Duration::from_secs(20),
            rpc_timeout: Duration::from_millis(500),
            search_interval: Duration::from_secs(1),
            reconnect_interval: Duration::from_secs(2),
        }
    }
}

/// An action for the driver to perform.
#[derive(Debug, Clone)]
pub(crate) enum Effect {
    /// Send a message. It may be lost, duplicated or reordered.
    Send(Host, Message),
    /// A [search](Chord::find) has ended.
    Found(u64, Lookup),
}

/// One host of a ring.
#[derive(Debug)]
pub(crate) struct Chord {
    config: Config,
    random: StdRng,
    own: Host,
    /// Its own points.
    points: Vec<Key>,
    /// The known live hosts, including this one once it is on the ring.
    routing_table: RoutingTable,
    /// The hosts that SWIM considers alive.
    members: BTreeSet<Uuid>,
    contacts: Vec<Host>,
    stabilization: Stabilization,
    searches: Searches,
}

impl Chord {
    /// Joins the ring through any of `contacts`, or creates a ring if the list is empty. It never
    /// creates one because the contacts do not answer. `seed` makes its random choices
    /// reproducible.
    pub(crate) fn new(
        config: Config,
        own: Host,
        mut contacts: Vec<Host>,
        now: Instant,
        seed: u64,
    ) -> Self {
        contacts.retain(|contact| contact.uuid != own.uuid);
        let points = points_of(own.uuid, own.points);
        let mut routing_table = RoutingTable::default();
        routing_table.add(now, contacts.iter().cloned());
        let mut unplaced = points.clone();
        if contacts.is_empty() {
            routing_table.add(now, [own.clone()]);
            unplaced.clear();
        }
        Self {
            config,
            random: StdRng::seed_from_u64(seed),
            own,
            points,
            routing_table,
            members: BTreeSet::new(),
            contacts,
            stabilization: Stabilization::new(now),
            searches: Searches::new(now, unplaced),
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) is due.
    pub(crate) fn next_timeout(&self) -> Instant {
        let stabilize = if self.is_on_ring() { self.next_stabilize() } else { None };
        stabilize.into_iter().chain(self.next_search()).min().unwrap_or(Instant::MAX)
    }

    /// Runs the stabilization and the lookups that are due.
    pub(crate) fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.is_on_ring() {
            self.stabilize_due(now, effects);
        }
        self.search_due(now, effects);
    }

    /// Handles a message from another host.
    pub(crate) fn handle_message(
        &mut self,
        now: Instant,
        from: &Host,
        message: Message,
        effects: &mut Vec<Effect>,
    ) {
        if from.uuid == self.own.uuid {
            return;
        }
        match message {
            Message::Find { search, key } => {
                let hosts = self.near(key);
                effects.push(Effect::Send(from.clone(), Message::Near { search, hosts }));
            }
            Message::Near { search, hosts } => self.found_near(now, from, search, hosts, effects),
            Message::Stabilize => {
                self.add_live_host(now, from);
                let neighbours = self.neighbours(from);
                effects.push(Effect::Send(from.clone(), Message::Neighbours { neighbours }));
            }
            Message::Neighbours { neighbours } => {
                self.add_live_host(now, from);
                self.consider_hosts(now, neighbours, effects);
            }
            Message::Leave { neighbours } => {
                self.drop_link(now, from.clone());
                self.consider_hosts(now, neighbours, effects);
            }
        }
    }

    /// Sets the hosts that SWIM considers alive. Call it whenever they change.
    pub(crate) fn set_members(&mut self, now: Instant, members: Vec<Host>) {
        let known = members.iter().map(|host| host.uuid).filter(|host| *host != self.own.uuid);
        let known: BTreeSet<Uuid> = known.collect();
        for gone in std::mem::replace(&mut self.members, known) {
            if !self.members.contains(&gone)
                && let Some(host) = self.routing_table.get(gone).cloned()
            {
                self.drop_link(now, host);
            }
        }
        self.members.iter().for_each(|member| self.stabilization.forget(*member));
        self.routing_table.add(now, members.into_iter().filter(|host| host.uuid != self.own.uuid));
        self.stabilization.next_turn = now;
    }

    /// Starts a lookup of `key`. The caller asks the hosts itself, and they reply with
    /// [`near`](Self::near).
    pub(crate) fn lookup(&self, key: Key) -> Lookup {
        let lookup = Lookup::new(key, self.own.uuid, self.near(key));
        if self.members.is_empty() { lookup } else { lookup.directly() }
    }

    /// Returns the known hosts closest to a key.
    pub(crate) fn near(&self, key: Key) -> Vec<Host> {
        self.routing_table.near(key, self.config.successors)
    }

    /// Leaves the ring. Neighbours that miss the message notice by timeout.
    pub(crate) fn leave(&self, effects: &mut Vec<Effect>) {
        for host in self.others() {
            let mut neighbours = self.neighbours(host);
            let before = neighbours.len();
            neighbours.retain(|neighbour| neighbour.uuid != self.own.uuid);
            if neighbours.len() < before {
                effects.push(Effect::Send(host.clone(), Message::Leave { neighbours }));
            }
        }
    }

    /// Returns whether others may find this host.
    pub(crate) fn is_on_ring(&self) -> bool {
        self.routing_table.get(self.own.uuid).is_some()
    }

    fn enter_ring(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let known: Vec<Host> = self.others().cloned().collect();
        self.routing_table.add(now, [self.own.clone()]);
        for host in known {
            self.enqueue_stabilize(host);
        }
        self.stabilize_due(now, effects);
    }

    /// Returns the hosts that are known, without this one.
    fn others(&self) -> impl Iterator<Item = &Host> {
        self.routing_table.iter().filter(|host| host.uuid != self.own.uuid)
    }

    fn neighbours(&self, of: &Host) -> Vec<Host> {
        self.routing_table.neighbours(of, self.own.uuid, self.config.successors)
    }
}
