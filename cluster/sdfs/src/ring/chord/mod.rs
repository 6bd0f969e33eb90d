//! Chord: a ring on which every host finds the owner of any key by knowing few others.
//!
//! After "Chord: A Scalable Peer-to-peer Lookup Protocol for Internet Applications" (Stoica et al. 2003) and
//! "Reasoning about Identifier Spaces: How to Make Chord Correct" (Zave 2017). A state machine without I/O: it
//! is told the time and what has come, and says what is to be sent.
//!
//! - A host has many points, which follow from its UUID. Whoever knows the host knows them all, so links are
//!   between hosts: the successors, predecessors and fingers of each point are read off the hosts that are
//!   known. Points that fail together count as one successor.
//! - Hosts *greet* each other in turn. Whoever is greeted takes the sender in, and names those that are next to the
//!   points at which the two are neighbours. As Zave requires, nobody is taken in on hearsay: it has to answer
//!   first. One that does not answer is left out, and tried again now and then, so that a ring that was cut in
//!   two heals.
//! - A new host looks for its points' places through any contact, and gets on the ring once it knows them. One
//!   that leaves tells its neighbours who is next to them then.
//! - Members that SWIM knows are links, too, so that usually the owner itself is asked at once. Nothing depends
//!   on that.
//!
//! What a ring says is where to ask, and never who owns a chunk: the [epoch](super::layout::RingLayout) says that.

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

/// Times and counts of the protocol.
#[derive(Debug, Clone)]
pub(crate) struct Config {
    /// How many different hosts behind each point are known: one more than a chunk has owners. Default 4.
    pub(crate) successors: usize,
    /// Time between two greetings, at most. Default 500 ms.
    pub(crate) stabilize_interval: Duration,
    /// Within this time each neighbour and finger is greeted that SWIM does not watch. Default 20 s; less finds out
    /// sooner that one is gone, and sends more.
    pub(crate) round: Duration,
    /// How long an answer may take. Default 500 ms.
    pub(crate) rpc_timeout: Duration,
    /// Time between two searches for better links. Default 1 s.
    pub(crate) search_interval: Duration,
    /// Time between two tries to reach a host that was lost. Default 2 s.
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

/// Something that is to be done.
#[derive(Debug, Clone)]
pub(crate) enum Effect {
    /// Send a message. It may get lost, come twice or out of order.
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
    /// Who is known to be there; the host itself as soon as it is on the ring.
    routing_table: RoutingTable,
    /// Whom SWIM calls alive.
    members: BTreeSet<Uuid>,
    contacts: Vec<Host>,
    stabilization: Stabilization,
    searches: Searches,
}

impl Chord {
    /// Joins the ring of any of some contacts, or begins one where there are none; it does not begin one because
    /// none of them answers. `seed` decides whatever is left to chance.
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

    /// Does what is due.
    pub(crate) fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        if self.is_on_ring() {
            self.stabilize_due(now, effects);
        }
        self.search_due(now, effects);
    }

    /// Takes a message of another host.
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

    /// Hears whom SWIM calls alive, of those that have chunks. To be called whenever that changes.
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

    /// Begins to look for the owner of a key. Whoever has the lookup asks the hosts itself, by whatever
    /// message; their answer has what they know to be [near](Self::near).
    pub(crate) fn lookup(&self, key: Key) -> Lookup {
        let lookup = Lookup::new(key, self.own.uuid, self.near(key));
        if self.members.is_empty() { lookup } else { lookup.directly() }
    }

    /// Returns the hosts next to a key, of those that this host knows.
    pub(crate) fn near(&self, key: Key) -> Vec<Host> {
        self.routing_table.near(key, self.config.successors)
    }

    /// Leaves the ring. Whoever does not hear of it finds out.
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

    /// Tells whether others may find this host.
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
