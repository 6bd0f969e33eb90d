//! Questions whether a node is there.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::packet::{Claim, Incarnation, Kind, Update};
use super::{Effect, Swim};

/// Questions that are asked for others at a time.
const RELAYED_MAX: usize = 256;
/// What a node doubts itself at most.
const HEALTH_SCORE_MAX: u32 = 4;

/// Pings of one node until it answers or is not expected to any more.
#[derive(Debug)]
pub(super) struct Probe {
    target: Uuid,
    pub(super) purpose: Purpose,
    tries: u32,
    begun: Instant,
    /// When it is tried again, or has failed.
    pub(super) next: Instant,
}

/// Why a node is asked.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Purpose {
    /// It is its turn.
    Periodic,
    /// Others say that it does not answer, or is dead in this incarnation.
    Verify(Option<Incarnation>),
    /// Its time is over.
    Final,
    /// It was given up, and may be back.
    Reconnect,
    /// Somebody else asks.
    Relay { address: Arc<str>, asker: Arc<str>, sequence: u32 },
}

impl Purpose {
    /// Returns how often a node is tried, more often where packets seem to get lost.
    fn tries(&self, health_score: u32) -> u32 {
        match self {
            Self::Periodic => 3 + health_score,
            Self::Verify(_) | Self::Final => 4,
            Self::Relay { .. } => 2,
            Self::Reconnect => 1,
        }
    }

    /// Tells whether others are to help with a try, counted from 0.
    fn uses_ping_req(&self, attempt: u32) -> bool {
        match self {
            Self::Periodic => attempt > 0,
            Self::Final | Self::Verify(Some(_)) => attempt < 2,
            Self::Verify(None) | Self::Reconnect | Self::Relay { .. } => false,
        }
    }
}

impl Swim {
    /// Begins to ask a node, unless that is under way.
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

    /// Tries on where no answer has come in time.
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

    /// Takes an answer, by the node itself or by one that asked it.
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
                self.health_score = self.health_score.saturating_sub(1)
            }
            Purpose::Periodic => self.health_score = (self.health_score + 2).min(HEALTH_SCORE_MAX),
            Purpose::Relay { asker, sequence, .. } => {
                self.send(None, &asker, Kind::Ack { sequence }, effects);
            }
            Purpose::Reconnect => {
                // Where one is back others may be, and it may know them.
                self.next_reconnect = now + self.config.news_interval;
                if let Some(peer) = self.member_list.get(target) {
                    effects.push(Effect::Exchange(Arc::clone(&peer.member.address)));
                }
            }
            Purpose::Verify(_) | Purpose::Final => {}
        }
    }

    /// Draws the conclusion from silence.
    fn handle_probe_failure(&mut self, now: Instant, probe: Probe, effects: &mut Vec<Effect>) {
        let Probe { target, purpose, .. } = probe;
        let isolated = self.is_isolated(now);
        match purpose {
            // Whoever asks for others finds out without being told.
            Purpose::Relay { .. } | Purpose::Reconnect => {}
            Purpose::Final if isolated => {
                self.member_list.set_deadline(target, now + self.config.ping_timeout);
            }
            Purpose::Final => self.accuse(now, target, Claim::Dead, effects),
            Purpose::Periodic | Purpose::Verify(_) if isolated => {}
            // What was said of it is no longer true.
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
            // It may have been heard while it was being tried.
            _ if peer.claim == Claim::Suspect && !peer.has_deadline() => {
                self.mark_gone(now, update, effects);
            }
            _ => {}
        }
    }

    /// Tells whether nobody has been heard for so long that this node has itself to doubt. Among very few,
    /// or after a long time, it is the others after all.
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

    /// Returns how long an answer may take: longer where answers do.
    fn ping_timeout(&self) -> Duration {
        self.config.ping_timeout.max(self.round_trip * 4)
    }
}
