//! The failure detector: direct pings and indirect ping-reqs.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::packet::{Claim, Incarnation, Kind, Update};
use super::{Effect, Swim};

/// Ping-reqs of other nodes are ignored while more probes than this are in progress.
const RELAYED_MAX: usize = 256;
/// The highest local health score.
const HEALTH_SCORE_MAX: u32 = 4;

/// A series of pings to one node, until it acknowledges or the attempts run out.
#[derive(Debug)]
pub(super) struct Probe {
    target: Uuid,
    pub(super) purpose: Purpose,
    tries: u32,
    begun: Instant,
    /// When the current attempt times out.
    pub(super) next: Instant,
}

/// Why a node is probed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It is the target of this protocol period.
    Periodic,
    /// Another node suspects it, or has declared this incarnation dead.
    Verify(Option<Incarnation>),
    /// Its suspicion timeout has expired.
    Final,
    /// It is dead, and may have returned.
    Reconnect,
    /// Another node sent a ping-req.
    Relay { address: Arc<str>, asker: Arc<str>, sequence: u32 },
}

impl Purpose {
    /// Returns the number of attempts, which is higher while packets seem to get lost.
    fn tries(&self, health_score: u32) -> u32 {
        match self {
            Self::Periodic => 3 + health_score,
            Self::Verify(_) | Self::Final => 4,
            Self::Relay { .. } => 2,
            Self::Reconnect => 1,
        }
    }

    /// Returns whether an attempt, counted from 0, also sends ping-reqs.
    fn uses_ping_req(&self, attempt: u32) -> bool {
        match self {
            Self::Periodic => attempt > 0,
            Self::Final | Self::Verify(Some(_)) => attempt < 2,
            Self::Verify(None) | Self::Reconnect | Self::Relay { .. } => false,
        }
    }
}

impl Swim {
    /// Starts a probe, unless an equal one is in progress.
    pub(super) fn start_probe(
        &mut self,
        now: Instant,
        target: Uuid,
        purpose: Purpose,
        effects: &mut Vec<Effect>,
    ) {
        let mut others = self.probes.values();
        let is_needless = match purpose {
            Purpose::Relay { .. } => self.probes.len() > RELAYED_MAX,
            _ => others.any(|it| it.target == target && it.purpose == purpose),
        };
        if is_needless {
            return;
        }
        self.next_sequence = self.next_sequence.wrapping_add(1);
        let probe = Probe { target, purpose, tries: 0, begun: now, next: now };
        self.probes.insert(self.next_sequence, probe);
        self.send_attempt(now, self.next_sequence, effects);
    }

    /// Retries the probes that have timed out.
    pub(super) fn retry_probes(&mut self, now: Instant, effects: &mut Vec<Effect>) {
        let due = self.probes.iter().filter(|(_, probe)| probe.next <= now);
        let due: Vec<u32> = due.map(|(sequence, _)| *sequence).collect();
        for sequence in due {
            self.send_attempt(now, sequence, effects);
        }
    }

    fn send_attempt(&mut self, now: Instant, sequence: u32, effects: &mut Vec<Effect>) {
        let timeout = self.ping_timeout();
        let Some(probe) = self.probes.get_mut(&sequence) else { return };
        if probe.tries >= probe.purpose.tries(self.health_score) {
            if let Some(probe) = self.probes.remove(&sequence) {
                self.handle_probe_failure(now, probe, effects);
            }
            return;
        }
        let with_relays = probe.purpose.uses_ping_req(probe.tries);
        probe.tries += 1;
        probe.next = now + timeout;
        let target = probe.target;
        let rumor = match probe.purpose {
            Purpose::Verify(Some(incarnation)) => {
                let (claim, by) = (Claim::Dead, self.own.uuid);
                Some(Arc::new(Update { node: target, incarnation, claim, by, member: None }))
            }
            _ => None,
        };
        let address = match &probe.purpose {
            Purpose::Relay { address, .. } => Some(Arc::clone(address)),
            _ => self.member_list.get(target).map(|peer| Arc::clone(&peer.member.address)),
        };
        let Some(address) = address else {
            self.probes.remove(&sequence);
            return;
        };
        let kind = Kind::Ping { to: target, sequence };
        match rumor {
            Some(said) => self.send_with(Some(said), &address, kind, effects),
            None => self.send(Some(target), &address, kind, effects),
        }
        if with_relays {
            let relays = self.member_list.sample(self.config.relays, target, &mut self.random);
            let relays: Vec<_> =
                relays.iter().map(|it| (it.member.uuid, it.member.address.clone())).collect();
            for (relay, at) in relays {
                let kind = Kind::PingRequest { target, address: Arc::clone(&address), sequence };
                self.send(Some(relay), &at, kind, effects);
            }
        }
    }

    /// Handles a direct or relayed ack.
    pub(super) fn handle_ack(
        &mut self,
        now: Instant,
        sequence: u32,
        from: Uuid,
        effects: &mut Vec<Effect>,
    ) {
        let Some(probe) = self.probes.remove(&sequence) else { return };
        let Probe { target, purpose, tries, begun, .. } = probe;
        if from == target && tries == 1 {
            self.measure(target, now.since(begun));
        }
        if from != target && self.is_suspected(target) {
            self.member_list.set_deadline(target, now + self.config.suspicion_min);
        }
        match purpose {
            Purpose::Periodic if tries == 1 => {
                self.health_score = self.health_score.saturating_sub(1);
            }
            Purpose::Periodic => self.health_score = (self.health_score + 2).min(HEALTH_SCORE_MAX),
            Purpose::Relay { asker, sequence, .. } => {
                self.send(None, &asker, Kind::Ack { sequence }, effects);
            }
            Purpose::Reconnect => {
                // Other dead nodes may be back too, and this one may know them.
                self.next_reconnect = now + self.config.news_interval;
                if let Some(peer) = self.member_list.get(target) {
                    effects.push(Effect::Exchange(Arc::clone(&peer.member.address)));
                }
            }
            Purpose::Verify(_) | Purpose::Final => {}
        }
    }

    /// Handles a probe whose attempts have all failed.
    fn handle_probe_failure(&mut self, now: Instant, probe: Probe, effects: &mut Vec<Effect>) {
        let Probe { target, purpose, .. } = probe;
        let isolated = self.is_isolated(now);
        match purpose {
            // The sender of a ping-req has its own timeout.
            Purpose::Relay { .. } | Purpose::Reconnect => {}
            Purpose::Final if isolated => {
                self.member_list.set_deadline(target, now + self.config.ping_timeout);
            }
            Purpose::Final => self.accuse(now, target, Claim::Dead, effects),
            Purpose::Periodic | Purpose::Verify(_) if isolated => {}
            // The suspicion has been refuted meanwhile.
            Purpose::Verify(None) if !self.is_suspected(target) => {}
            Purpose::Periodic | Purpose::Verify(_) => {
                self.accuse(now, target, Claim::Suspect, effects);
            }
        }
    }

    fn is_suspected(&self, node: Uuid) -> bool {
        self.member_list.get(node).is_some_and(|peer| peer.claim == Claim::Suspect)
    }

    fn accuse(&mut self, now: Instant, target: Uuid, claim: Claim, effects: &mut Vec<Effect>) {
        let Some(peer) = self.member_list.get(target) else { return };
        let (incarnation, by) = (peer.incarnation, self.own.uuid);
        let update = Arc::new(Update { node: target, incarnation, claim, by, member: None });
        match claim {
            Claim::Suspect => self.suspect(now, &update, effects),
            // Contact during the final probe sets a new deadline.
            _ if peer.claim == Claim::Suspect && !peer.has_deadline() => {
                self.mark_gone(now, update, effects);
            }
            _ => {}
        }
    }

    /// Returns whether all members have been silent for so long that this node is probably the
    /// faulty one. That is not assumed in a very small cluster, or after a long silence.
    fn is_isolated(&self, now: Instant) -> bool {
        let silence = now.since(self.heard);
        self.member_list.len() > 2
            && silence > self.config.probe_interval.mul_f64(1.2)
            && silence < self.config.suspicion_max
    }

    fn measure(&mut self, node: Uuid, time: Duration) {
        if let Some(peer) = self.member_list.get_mut(node) {
            let smoothed = peer.round_trip.map_or(time, |known| (known * 7 + time) / 8);
            peer.round_trip = Some(smoothed);
            self.round_trip = (self.round_trip * 7 + time) / 8;
        }
    }

    /// Returns the ack timeout, which grows with the round-trip time.
    fn ping_timeout(&self) -> Duration {
        self.config.ping_timeout.max(self.round_trip * 4)
    }
}
