//! Stabilization: how hosts discover their neighbours and detect failed ones.

use std::collections::BTreeMap;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::seq::{IndexedRandom as _, SliceRandom as _};
use uuid::Uuid;

use super::message::{Host, Message};
use super::{Chord, Effect};

/// The maximum number of requests in flight before newly discovered hosts have to wait.
const IN_FLIGHT_MAX: usize = 16;
/// The maximum number of discovered hosts that wait. Further ones are dropped and discovered again
/// later.
const WAITING_MAX: usize = 4096;
/// The number of unanswered requests after which a host counts as failed.
const TRIES: u32 = 3;
/// For this long after a failure, other hosts' mentions of the failed host are ignored.
const QUARANTINE: Duration = Duration::from_secs(5);
/// How long a failed host is retried occasionally.
const RECONNECT_WINDOW: Duration = Duration::from_hours(1);

/// The schedule of stabilize requests.
#[derive(Debug)]
pub(super) struct Stabilization {
    /// Hosts to contact once fewer requests are in flight.
    waiting: BTreeMap<Uuid, Host>,
    /// The requests in flight.
    sent: BTreeMap<Uuid, Sent>,
    /// The hosts left in this round, last first.
    turns: Vec<Uuid>,
    /// The interval between two requests of this round.
    pause: Duration,
    /// The hosts that were on the ring and stopped answering.
    lost: BTreeMap<Uuid, Lost>,
    pub(super) next_turn: Instant,
    next_reconnect: Instant,
}

#[derive(Debug)]
struct Sent {
    host: Host,
    tries: u32,
    deadline: Instant,
}

#[derive(Debug)]
struct Lost {
    host: Host,
    since: Instant,
    tried: Instant,
}

impl Stabilization {
    pub(super) fn new(now: Instant) -> Self {
        Self {
            waiting: BTreeMap::new(),
            sent: BTreeMap::new(),
            turns: Vec::new(),
            pause: Duration::ZERO,
            lost: BTreeMap::new(),
            next_turn: now,
            next_reconnect: now,
        }
    }

    /// Cancels all pending requests to a host that is known to be alive.
    pub(super) fn forget(&mut self, host: Uuid) {
        self.waiting.remove(&host);
        self.sent.remove(&host);
        self.lost.remove(&host);
    }
}

impl Chord {
    /// Returns when the next request or timeout is due.
    pub(super) fn next_stabilize(&self) -> Option<Instant> {
        let Stabilization { sent, next_turn, next_reconnect, .. } = &self.stabilization;
        let turn = self.others().next().is_some().then_some(*next_turn);
        let recall = self.reconnect_targets().next().is_some().then_some(*next_reconnect);
        let answers = sent.values().map(|sent| sent.deadline);
        answers.chain(turn).chain(recall).min()
    }

    /// Sends the requests that are due, and handles timeouts.
    pub(super) fn stabilize_due(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let due = self.stabilization.sent.extract_if(.., |_, sent| sent.deadline <= now);
        for (_, Sent { host, tries, .. }) in due.collect::<Vec<_>>() {
            if tries < TRIES {
                self.send_stabilize(now, host, tries + 1, effects);
            } else {
                self.lose(now, host);
            }
        }
        if self.stabilization.next_turn <= now {
            if let Some(host) = self.next_in_turn() {
                self.send_stabilize(now, host, 1, effects);
            }
            self.stabilization.next_turn = now + self.stabilization.pause;
        }
        if self.stabilization.next_reconnect <= now {
            self.stabilization.next_reconnect = now + self.config.reconnect_interval;
            self.stabilization.lost.retain(|_, lost| now.since(lost.since) < RECONNECT_WINDOW);
            let lost: Vec<Host> = self.reconnect_targets().cloned().collect();
            if let Some(host) = lost.choose(&mut self.random).cloned() {
                self.send_stabilize(now, host, TRIES, effects);
            }
        }
        self.drain_waiting(now, effects);
    }

    /// Adds a host that has sent a message, and is therefore alive.
    pub(super) fn add_live_host(&mut self, now: Instant, host: &Host) {
        self.stabilization.forget(host.uuid);
        self.routing_table.add(now, [host.clone()]);
    }

    /// Queues hosts that another host has mentioned. A host is added only after it answers, or
    /// hosts would keep telling each other about failed ones.
    pub(super) fn consider_hosts(
        &mut self,
        now: Instant,
        hosts: impl IntoIterator<Item = Host>,
        effects: &mut Vec<Effect>,
    ) {
        for host in hosts {
            let lost = self.stabilization.lost.get(&host.uuid);
            let is_lost = lost.is_some_and(|lost| now.since(lost.tried) < QUARANTINE);
            if !is_lost && self.routing_table.get(host.uuid).is_none() {
                self.enqueue_stabilize(host);
            }
        }
        self.drain_waiting(now, effects);
    }

    pub(super) fn enqueue_stabilize(&mut self, host: Host) {
        let Stabilization { waiting, sent, .. } = &mut self.stabilization;
        let is_other = host.uuid != self.own.uuid && !sent.contains_key(&host.uuid);
        if is_other && waiting.len() < WAITING_MAX {
            waiting.insert(host.uuid, host);
        }
    }

    /// Drops a host that does not answer, unless SWIM, the better detector, considers it alive.
    fn lose(&mut self, now: Instant, host: Host) {
        if !self.members.contains(&host.uuid) {
            self.drop_link(now, host);
        }
    }

    /// Drops a host that has failed or left.
    pub(super) fn drop_link(&mut self, now: Instant, host: Host) {
        self.routing_table.remove(host.uuid);
        let lost = self.stabilization.lost.entry(host.uuid);
        lost.or_insert(Lost { host, since: now, tried: now }).tried = now;
    }

    fn send_stabilize(&mut self, now: Instant, host: Host, tries: u32, effects: &mut Vec<Effect>) {
        effects.push(Effect::Send(host.clone(), Message::Stabilize));
        let deadline = now + self.config.rpc_timeout;
        self.stabilization.sent.insert(host.uuid, Sent { host, tries, deadline });
    }

    fn drain_waiting(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        while self.is_on_ring()
            && self.stabilization.sent.len() < IN_FLIGHT_MAX
            && let Some((_, host)) = self.stabilization.waiting.pop_first()
        {
            self.send_stabilize(now, host, 1, effects);
        }
    }

    /// Returns the next host of the round.
    fn next_in_turn(&mut self) -> Option<Host> {
        if self.stabilization.turns.is_empty() {
            self.begin_round();
        }
        let node = self.stabilization.turns.pop()?;
        let is_asked = self.stabilization.sent.contains_key(&node);
        self.routing_table.get(node).filter(|_| !is_asked).cloned()
    }

    /// Schedules all neighbours and fingers, and as many of the least recently heard other hosts. A
    /// live host is never forgotten, because it may be the only link to another part of the ring.
    fn begin_round(&mut self) {
        let needed = self.routing_table.needed_by(&self.own, self.config.successors);
        let others = self.others().map(|host| host.uuid).filter(|host| !needed.contains(host));
        let mut others: Vec<Uuid> = others.collect();
        others.sort_by_key(|host| self.routing_table.heard(*host));
        others.truncate(needed.len());
        let mut turns: Vec<Uuid> = needed.into_iter().chain(others).collect();
        turns.shuffle(&mut self.random);
        // Hosts that SWIM monitors do not count towards the pace.
        let unwatched = turns.iter().filter(|host| !self.members.contains(host)).count();
        let pause = self.config.round / unwatched.max(1) as u32;
        self.stabilization.pause = pause.min(self.config.stabilize_interval);
        self.stabilization.turns = turns;
    }

    /// Returns the hosts to reconnect to: failed ones, and the initial contacts.
    fn reconnect_targets(&self) -> impl Iterator<Item = &Host> {
        let lost = &self.stabilization.lost;
        let is_missing = |host: &&Host| {
            self.routing_table.get(host.uuid).is_none() && !lost.contains_key(&host.uuid)
        };
        lost.values().map(|lost| &lost.host).chain(self.contacts.iter().filter(is_missing))
    }
}
