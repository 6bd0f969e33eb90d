//! SWIM, as a state machine without I/O. The load per node does not depend on the cluster's size,
//! and updates are piggybacked on the failure detector's packets.
//!
//! It follows "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol"
//! (Das, Gupta and Motivala, 2002). From "Lifeguard" (Dadgar, Phillips and Currey, 2018) it takes
//! suspicion timeouts that shrink with confirmations, notifying the suspect first, and local health
//! awareness.
//!
//! - Each node pings one member per protocol period, round-robin. Without an ack it retries, also
//!   with ping-reqs through other members, and then *suspects* the target. Some of the members that
//!   learn of the suspicion probe the target too.
//! - A suspected node *refutes* the suspicion by announcing a higher incarnation. If it has not
//!   done so after the suspicion timeout and a final probe, it is declared *dead*.
//! - A node that hears from no member assumes that it is isolated, and suspects no one.
//! - Dead members are probed occasionally, so that a partition heals.

mod config;
mod dissemination;
mod member_list;
mod packet;
mod probe;
#[cfg(test)]
mod simulation;
mod updates;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::rngs::StdRng;
use rand::seq::SliceRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

pub use self::config::Config;
use self::dissemination::DisseminationQueue;
use self::member_list::{MemberList, Peer};
pub use self::packet::{Claim, Incarnation, Kind, Packet, Update, boot_of};
use self::probe::{Probe, Purpose};
use crate::member::{Event, Member};

/// A timer that fires later than this means that the process was paused.
const PAUSE: Duration = Duration::from_millis(250);
/// How long a node's ack proves that it still owns a data directory that another process claims.
const CHALLENGE: Duration = Duration::from_secs(2);
/// The maximum number of changes from one exchange that are gossiped. Larger sets spread by further
/// exchanges.
const GOSSIPED_CHANGES_MAX: usize = 16;
/// The maximum number of queued updates that gossip rounds can spread without extra exchanges.
const GOSSIP_QUEUE_MAX: usize = 64;
/// The maximum number of nodes probed after an exchange because the other side considers them dead.
const VERIFIED_MAX: usize = 32;
/// The interval between exchanges while many updates are pending.
const BUSY_EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);

/// An action for the driver to perform.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a packet to an address.
    Send(Arc<str>, Packet),
    /// Exchange the full state with the node at an address, using [`Swim::everything`] and
    /// [`Swim::merge`] on both sides.
    Exchange(Arc<str>),
    /// Notify subscribers of an event.
    Tell(Event),
    /// Report that a node was rejected because its version is incompatible.
    KeepOut(Arc<Member>),
    /// Stop this node: another process has a better claim to its data directory or name.
    Stop(String),
}

/// Why a node is not admitted.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Another node has its name.
    #[error("its name is in use by the node at {address}")]
    NameTaken {
        /// The address of the other node.
        address: Arc<str>,
    },
    /// A suspected node has its name. The caller should retry.
    #[error("its name is in use by the node at {address}, which is unreachable but may return")]
    NameMayBeFree {
        /// The address of the other node.
        address: Arc<str>,
    },
    /// Another node may still own its data directory. The caller should retry.
    #[error("the node at {address} may still be using its data directory")]
    DirectoryMayBeFree {
        /// The address of the other node.
        address: Arc<str>,
    },
    /// A live node has its data directory, or a copy of it.
    #[error("the node at {address} is using its data directory, or a copy of it")]
    DirectoryInUse {
        /// The address of the other node.
        address: Arc<str>,
    },
}

/// One node's view of the cluster.
#[derive(Debug)]
pub struct Swim {
    config: Config,
    random: StdRng,
    own: Arc<Member>,
    incarnation: Incarnation,
    started: Instant,
    member_list: MemberList,
    queue: DisseminationQueue,
    probes: BTreeMap<u32, Probe>,
    next_sequence: u32,
    next_probe: Instant,
    next_gossip: Instant,
    next_exchange: Instant,
    next_reconnect: Instant,
    /// When any member was last heard from.
    heard: Instant,
    /// Lifeguard's local health score. 0 is healthy, and higher values add probe attempts.
    health_score: u32,
    /// The smoothed round-trip time.
    round_trip: Duration,
    /// Whether applied updates are gossiped. It is off while merging a large exchange.
    is_disseminating: bool,
    /// Whether it has announced that it is leaving. Its incarnation then stays, so that no later
    /// update outranks the announcement.
    has_left: bool,
}

impl Swim {
    /// Creates a node that knows no members. `seed` makes its random choices reproducible.
    #[must_use]
    pub fn new(config: Config, own: Member, now: Instant, seed: u64) -> Self {
        Self {
            incarnation: Incarnation { boot: own.incarnation, round: 0 },
            own: Arc::new(own),
            started: now,
            random: StdRng::seed_from_u64(seed),
            member_list: MemberList::default(),
            queue: DisseminationQueue::default(),
            probes: BTreeMap::new(),
            next_sequence: 0,
            next_probe: now,
            next_gossip: now,
            next_exchange: now + config.exchange_interval,
            next_reconnect: now,
            heard: now,
            health_score: 0,
            round_trip: Duration::ZERO,
            is_disseminating: true,
            has_left: false,
            config,
        }
    }

    /// Returns this node's description.
    #[must_use]
    pub fn own(&self) -> &Arc<Member> {
        &self.own
    }

    /// Returns this node's incarnation.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns when this node started.
    #[must_use]
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Returns all other known nodes in UUID order, including those that are dead or have left.
    pub fn others(&self) -> impl Iterator<Item = Known<'_>> {
        self.member_list.iter().map(|peer| Known {
            member: &peer.member,
            incarnation: peer.incarnation,
            claim: peer.claim,
            since: peer.since,
            round_trip: peer.round_trip,
        })
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) is due.
    #[must_use]
    pub fn next_timeout(&self) -> Instant {
        let probes = self.probes.values().map(|probe| probe.next);
        let together =
            (self.member_list.len() > 0).then_some(self.next_probe.min(self.next_exchange));
        let queue =
            (self.member_list.len() > 0 && !self.queue.is_empty()).then_some(self.next_gossip);
        let recall = self.member_list.has_dead().then_some(self.next_reconnect);
        let deadline = self.member_list.next_deadline();
        let others = [together, queue, recall, deadline].into_iter().flatten();
        probes.chain(others).min().unwrap_or(Instant::MAX)
    }

    /// Runs the probes, gossip rounds and exchanges that are due.
    pub fn handle_timeout(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.compensate_pause(now);
        self.retry_probes(now, effects);
        while let Some(node) = self.member_list.take_due(now) {
            self.start_probe(now, node, Purpose::Final, effects);
        }
        if self.member_list.len() > 0 && self.next_probe <= now {
            self.next_probe = now + self.config.probe_interval;
            if let Some(node) = self.member_list.next_probe_target(&mut self.random) {
                self.start_probe(now, node, Purpose::Periodic, effects);
            }
        }
        if self.member_list.has_dead() && self.next_reconnect <= now {
            self.next_reconnect = now + self.config.recall_interval;
            for node in self.member_list.reconnect_targets(&mut self.random) {
                self.start_probe(now, node, Purpose::Reconnect, effects);
            }
        }
        if !self.queue.is_empty() && self.next_gossip <= now {
            self.next_gossip = now + self.config.news_interval;
            if self.queue.len() > GOSSIP_QUEUE_MAX {
                self.exchange_soon(now);
            }
            self.gossip_to(self.config.news_fanout, effects);
        }
        if self.next_exchange <= now {
            self.next_exchange = now + self.config.exchange_interval;
            self.member_list.forget_before(now - self.config.recall_for);
            let with = self.member_list.sample(1, self.own.uuid, &mut self.random);
            effects.extend(with.iter().map(|peer| Effect::Exchange(peer.member.address.clone())));
        }
    }

    /// Handles a packet from `source`.
    pub fn handle_packet(
        &mut self,
        now: Instant,
        source: &Arc<str>,
        packet: Packet,
        effects: &mut Vec<Effect>,
    ) {
        let Packet { from, incarnation, kind, updates } = packet;
        if from == self.own.uuid {
            return;
        }
        self.compensate_pause(now);
        self.heard = now;
        for update in updates {
            self.handle_update(now, update, effects);
        }
        self.record_contact(now, from, incarnation, source, effects);
        match kind {
            Kind::Ping { to, sequence } if to == self.own.uuid => {
                self.send(Some(from), source, Kind::Ack { sequence }, effects);
            }
            Kind::Ping { .. } | Kind::News => {}
            Kind::Ack { sequence } => self.handle_ack(now, sequence, from, effects),
            Kind::PingRequest { target, address, sequence } => {
                let purpose = Purpose::Relay { address, asker: Arc::clone(source), sequence };
                self.start_probe(now, target, purpose, effects);
            }
        }
    }

    /// Returns the full state for an exchange, starting with this node.
    #[must_use]
    pub fn everything(&self) -> Vec<Arc<Update>> {
        let others = self.member_list.iter().map(|peer| Arc::clone(&peer.update));
        std::iter::once(self.self_update(Claim::Alive)).chain(others).collect()
    }

    /// Merges another node's full state. Members that it considers dead are probed first, because
    /// it may have been partitioned from them.
    pub fn merge(&mut self, now: Instant, known: Vec<Arc<Update>>, effects: &mut Vec<Effect>) {
        self.compensate_pause(now);
        self.heard = now;
        let (mut changes, mut dead) = (Vec::new(), Vec::new());
        for update in known {
            let node = update.node;
            match (update.claim, self.member_list.get(node)) {
                (Claim::Dead, None) if node != self.own.uuid => {
                    if let Some(member) = &update.member {
                        let member = Arc::clone(member);
                        let (incarnation, by) = (update.incarnation, update.by);
                        self.put(now, Peer::new(now, member, incarnation, Claim::Dead, by));
                    }
                }
                (Claim::Dead, Some(peer))
                    if update.incarnation >= peer.incarnation && peer.claim < Claim::Dead =>
                {
                    dead.push((node, update.incarnation));
                }
                (Claim::Dead, Some(_)) => {}
                (claim, Some(peer))
                    if (update.incarnation, claim) <= (peer.incarnation, peer.claim) => {}
                _ => changes.push(update),
            }
        }
        dead.shuffle(&mut self.random);
        for (node, incarnation) in dead.into_iter().take(VERIFIED_MAX) {
            self.start_probe(now, node, Purpose::Verify(Some(incarnation)), effects);
        }
        self.is_disseminating = changes.len() <= GOSSIPED_CHANGES_MAX;
        if !self.is_disseminating {
            self.exchange_soon(now);
        }
        for update in changes {
            self.handle_update(now, update, effects);
        }
        self.is_disseminating = true;
        if self.queue.len() > GOSSIP_QUEUE_MAX {
            self.queue.record_exchange(self.member_list.len());
        }
    }

    /// Replaces this node's description, and gossips it with a higher incarnation.
    pub fn tell_of_self(&mut self, now: Instant, own: Member) {
        if self.has_left {
            return;
        }
        self.own = Arc::new(own);
        self.incarnation.round += 1;
        self.schedule_gossip(now);
        self.queue.add(self.self_update(Claim::Alive));
    }

    /// Tells some members that this node is leaving. The others learn it by gossip.
    pub fn leave(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.has_left = true;
        self.schedule_gossip(now);
        self.queue.add(self.self_update(Claim::Left));
        self.gossip_to(self.config.news_fanout * 3, effects);
    }

    /// Checks whether a node may join. If it claims the data directory of a member at another
    /// address, that member is probed first.
    ///
    /// # Errors
    /// See [`Refusal`].
    pub fn admit(
        &mut self,
        now: Instant,
        member: &Member,
        effects: &mut Vec<Effect>,
    ) -> Result<(), Refusal> {
        if member.uuid == self.own.uuid {
            return Err(Refusal::DirectoryInUse { address: Arc::clone(&self.own.address) });
        }
        if member.id == self.own.id {
            return Err(Refusal::NameTaken { address: Arc::clone(&self.own.address) });
        }
        if let Some(peer) = self.member_list.get_mut(member.uuid)
            && peer.member.address != member.address
        {
            let address = Arc::clone(&peer.member.address);
            let challenged = peer.challenged.filter(|since| now.since(*since) < CHALLENGE);
            let has_answered = challenged.is_some_and(|since| peer.heard > Some(since));
            if peer.incarnation.boot >= member.incarnation
                || (peer.claim == Claim::Alive && has_answered)
            {
                return Err(Refusal::DirectoryInUse { address });
            }
            if peer.claim == Claim::Alive {
                peer.challenged = challenged.or(Some(now));
                self.start_probe(now, member.uuid, Purpose::Periodic, effects);
                return Err(Refusal::DirectoryMayBeFree { address });
            }
        }
        let others = self.member_list.conflicting(member);
        let named = others
            .iter()
            .find(|peer| peer.member.id == member.id && peer.member.address != member.address);
        let Some(peer) = named else { return Ok(()) };
        let address = Arc::clone(&peer.member.address);
        Err(match peer.claim {
            Claim::Suspect => Refusal::NameMayBeFree { address },
            _ => Refusal::NameTaken { address },
        })
    }

    /// Sends pending updates to `count` random members.
    fn gossip_to(&mut self, count: usize, effects: &mut Vec<Effect>) {
        let told = self.member_list.sample(count, self.own.uuid, &mut self.random);
        let told: Vec<_> =
            told.iter().map(|peer| (peer.member.uuid, peer.member.address.clone())).collect();
        for (node, address) in told {
            self.send(Some(node), &address, Kind::News, effects);
        }
    }

    /// Sends a packet with piggybacked updates. A recipient that is not considered alive is told so
    /// first, and an unknown recipient gets this node's description.
    fn send(
        &mut self,
        to: Option<Uuid>,
        address: &Arc<str>,
        kind: Kind,
        effects: &mut Vec<Effect>,
    ) {
        let said = to.and_then(|node| match self.member_list.get(node) {
            Some(peer) if peer.claim == Claim::Alive => None,
            Some(doubted) => Some(Arc::clone(&doubted.update)),
            None => Some(self.self_update(Claim::Alive)),
        });
        self.send_with(said, address, kind, effects);
    }

    /// Sends a packet with the update `first`, followed by piggybacked updates.
    fn send_with(
        &mut self,
        first: Option<Arc<Update>>,
        address: &Arc<str>,
        kind: Kind,
        effects: &mut Vec<Effect>,
    ) {
        let mut updates = Vec::from_iter(first);
        self.queue.fill(&mut updates, self.member_list.len());
        let (from, incarnation) = (self.own.uuid, self.incarnation);
        let packet = Packet { from, incarnation, kind, updates };
        effects.push(Effect::Send(Arc::clone(address), packet));
    }

    /// Queues an update for dissemination.
    fn disseminate(&mut self, now: Instant, update: Arc<Update>) {
        if !self.is_disseminating {
            return;
        }
        self.schedule_gossip(now);
        self.queue.add(update);
    }

    /// Schedules an early gossip round if the queue was empty.
    fn schedule_gossip(&mut self, now: Instant) {
        if self.queue.is_empty() {
            self.next_gossip = now + self.jitter(self.config.news_interval / 4);
        }
    }

    /// Schedules an early exchange, because there are too many updates for gossip.
    fn exchange_soon(&mut self, now: Instant) {
        let soon = now + BUSY_EXCHANGE_INTERVAL / 2 + self.jitter(BUSY_EXCHANGE_INTERVAL / 2);
        self.next_exchange = self.next_exchange.min(soon);
    }

    fn jitter(&mut self, time: Duration) -> Duration {
        time.mul_f64(self.random.random())
    }

    /// Shifts the timers after this process was paused, so that it does not blame other nodes.
    fn compensate_pause(&mut self, now: Instant) {
        let due = self.next_timeout();
        let late = now.since(due);
        if due < now && late > PAUSE {
            self.probes.clear();
            self.member_list.postpone(late);
            let Self { next_probe, next_gossip, next_exchange, next_reconnect, .. } = self;
            for next in [next_probe, next_gossip, next_exchange, next_reconnect] {
                *next = now.max(*next);
            }
        }
    }
}

/// The local view of another node.
#[derive(Debug, Clone, Copy)]
pub struct Known<'a> {
    /// Its description.
    pub member: &'a Arc<Member>,
    /// The incarnation that the claim refers to.
    pub incarnation: Incarnation,
    /// Its state.
    pub claim: Claim,
    /// When it entered that state.
    pub since: Instant,
    /// Its smoothed round-trip time.
    pub round_trip: Option<Duration>,
}
