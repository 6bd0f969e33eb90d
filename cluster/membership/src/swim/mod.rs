//! SWIM: a failure detector that costs each node the same however many there are, and whose findings
//! travel with its own packets.
//!
//! After "SWIM: Scalable Weakly-consistent Infection-style Process Group Membership Protocol" (Das,
//! Gupta, Motivala 2002), with what "Lifeguard" (Dadgar, Phillips, Currey 2018) adds: suspicion that
//! shortens as others confirm it, telling a node what is said of it, and nodes that doubt themselves
//! before others. A state machine without I/O: it is told the time and what has come, and says what
//! is to be sent.
//!
//! - Every node pings another one each half second, all in turn. One that does not answer is tried again,
//!   also by way of others; then it is *suspected*, which everybody hears within a moment. Some of them try
//!   for themselves.
//! - A suspected node that hears of it says that it is alive, in a newer incarnation, which overrides the
//!   suspicion. For that it has some seconds, and a last chance after that; then it is *dead*.
//! - A node that hears nothing from anybody has itself to doubt: it accuses nobody.
//! - Those that were given up are tried again now and then, so that a cluster that was cut in two heals.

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

/// How late a timer may be before the node takes it that it stood still.
const PAUSE: Duration = Duration::from_millis(250);
/// How long an answer of a node says that it still has the data directory that another one claims.
const CHALLENGE: Duration = Duration::from_secs(2);
/// Changes in one exchange that are told one by one; more are told by further exchanges.
const GOSSIPED_CHANGES_MAX: usize = 16;
/// News that rounds alone can tell.
const GOSSIP_QUEUE_MAX: usize = 64;
/// Nodes that are tried after an exchange because somebody else has given them up.
const VERIFIED_MAX: usize = 32;
/// Time between two exchanges while there is much to tell.
const BUSY_EXCHANGE_INTERVAL: Duration = Duration::from_secs(1);

/// Something that is to be done.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a packet to an address.
    Send(Arc<str>, Packet),
    /// Exchange all that is known with the node at an address, by [`Swim::everything`] and
    /// [`Swim::merge`] on both sides.
    Exchange(Arc<str>),
    /// Tell those who want to know.
    Tell(Event),
    /// Say that a node is not taken in, because its version is incompatible.
    KeepOut(Arc<Member>),
    /// Another process has this node's data directory, or its name, and the better claim to it: stop.
    Stop(String),
}

/// Why a node is not taken in.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// Another node has its name.
    #[error("its name is that of the node at {address}")]
    NameTaken {
        /// Where that listens.
        address: Arc<str>,
    },
    /// A node has its name that does not answer: to be tried again.
    #[error("its name is that of the node at {address}, which may come back")]
    NameMayBeFree {
        /// Where that listened.
        address: Arc<str>,
    },
    /// It is not known yet whether another node still has its data directory: to be tried again.
    #[error("the node at {address} may have its data directory")]
    DirectoryMayBeFree {
        /// Where that listens.
        address: Arc<str>,
    },
    /// A node that answers has its data directory, or a copy of it.
    #[error("the node at {address} has its data directory, or a copy of it")]
    DirectoryInUse {
        /// Where that listens.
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
    /// When anybody was heard last.
    heard: Instant,
    /// How much this node has reason to doubt itself, from 0.
    health_score: u32,
    /// How long answers take.
    round_trip: Duration,
    /// Whether news that is taken in is told on: not where there is so much that exchanges are faster.
    is_disseminating: bool,
}

impl Swim {
    /// Starts a node that knows nobody. `seed` decides whatever is left to chance.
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
            config,
        }
    }

    /// Returns what the node tells about itself.
    #[must_use]
    pub fn own(&self) -> &Arc<Member> {
        &self.own
    }

    /// Returns which of the things that it tells about itself is the newest.
    #[must_use]
    pub fn incarnation(&self) -> Incarnation {
        self.incarnation
    }

    /// Returns since when it runs.
    #[must_use]
    pub fn started(&self) -> Instant {
        self.started
    }

    /// Returns the others that are known, also those that were given up or left, in the order of their
    /// UUIDs.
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

    /// Does what is due.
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

    /// Takes a packet that came from an address.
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

    /// Returns all that is known, for a full exchange.
    #[must_use]
    pub fn everything(&self) -> Vec<Arc<Update>> {
        let others = self.member_list.iter().map(|peer| Arc::clone(&peer.update));
        std::iter::once(self.self_update(Claim::Alive)).chain(others).collect()
    }

    /// Takes what another node knows. What it has given up is tried before it is believed: the two may
    /// have been cut off from each other.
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

    /// Tells something else about this node from now on.
    pub fn tell_of_self(&mut self, now: Instant, own: Member) {
        self.own = Arc::new(own);
        self.incarnation.round += 1;
        self.schedule_gossip(now);
        self.queue.add(self.self_update(Claim::Alive));
    }

    /// Says farewell to some. Whoever does not hear it from them finds out.
    pub fn leave(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        self.schedule_gossip(now);
        self.queue.add(self.self_update(Claim::Left));
        self.gossip_to(self.config.news_fanout * 3, effects);
    }

    /// Tells whether a node can be taken in as a new one. Where it claims the data directory of one that
    /// listens elsewhere, that one is asked first.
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

    /// Tells what is new to some.
    fn gossip_to(&mut self, count: usize, effects: &mut Vec<Effect>) {
        let told = self.member_list.sample(count, self.own.uuid, &mut self.random);
        let told: Vec<_> =
            told.iter().map(|peer| (peer.member.uuid, peer.member.address.clone())).collect();
        for (node, address) in told {
            self.send(Some(node), &address, Kind::News, effects);
        }
    }

    /// Sends a packet, with news. A node that others doubt is told so first, and one that is not known here may not
    /// know of this node's last start.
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

    /// Sends a packet with something that its receiver should know, and news.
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

    /// Has others hear of it soon.
    fn disseminate(&mut self, now: Instant, update: Arc<Update>) {
        if !self.is_disseminating {
            return;
        }
        self.schedule_gossip(now);
        self.queue.add(update);
    }

    /// Has the first news told soon.
    fn schedule_gossip(&mut self, now: Instant) {
        if self.queue.is_empty() {
            self.next_gossip = now + self.jitter(self.config.news_interval / 4);
        }
    }

    /// Exchanges all with somebody before long: there is too much to tell it piece by piece.
    fn exchange_soon(&mut self, now: Instant) {
        let soon = now + BUSY_EXCHANGE_INTERVAL / 2 + self.jitter(BUSY_EXCHANGE_INTERVAL / 2);
        self.next_exchange = self.next_exchange.min(soon);
    }

    fn jitter(&mut self, time: Duration) -> Duration {
        time.mul_f64(self.random.random())
    }

    /// Leaves out a time in which this node stood still: it says nothing of others.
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

/// What is known of another node.
#[derive(Debug, Clone, Copy)]
pub struct Known<'a> {
    /// What it tells about itself.
    pub member: &'a Arc<Member>,
    /// When it told that.
    pub incarnation: Incarnation,
    /// What is said of it.
    pub claim: Claim,
    /// Since when.
    pub since: Instant,
    /// How long its answers take.
    pub round_trip: Option<Duration>,
}
