//! Applies membership updates: alive, suspect, dead and left.

use std::sync::Arc;
use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::RngExt as _;
use uuid::Uuid;

use super::member_list::Peer;
use super::packet::{Claim, Incarnation, Update};
use super::probe::Purpose;
use super::{BUSY_EXCHANGE_INTERVAL, Config, Effect, Swim};
use crate::member::{Event, Member};
use crate::release;

/// The extra suspicion timeout of nodes that do not verify a suspicion themselves.
const UNVERIFIED_DELAY: Duration = Duration::from_millis(1500);

impl Swim {
    /// Records direct contact with a node, which shows that it is alive.
    pub(super) fn record_contact(
        &mut self,
        now: Instant,
        node: Uuid,
        incarnation: Incarnation,
        source: &Arc<str>,
        effects: &mut Vec<Effect>,
    ) {
        let known = self.member_list.get_mut(node);
        let Some(peer) = known.filter(|peer| peer.incarnation.boot >= incarnation.boot) else {
            // The sender is unknown here, or has restarted.
            if self.next_exchange > now + BUSY_EXCHANGE_INTERVAL {
                self.next_exchange = now + BUSY_EXCHANGE_INTERVAL;
                effects.push(Effect::Exchange(Arc::clone(source)));
            }
            return;
        };
        if peer.incarnation.boot > incarnation.boot {
            return;
        }
        peer.heard = Some(now);
        if peer.claim == Claim::Suspect {
            self.member_list.set_deadline(node, now + self.config.suspicion_min);
        }
    }

    /// Applies an update.
    pub(super) fn handle_update(
        &mut self,
        now: Instant,
        update: Arc<Update>,
        effects: &mut Vec<Effect>,
    ) {
        if update.node == self.own.uuid {
            self.refute(now, &update, effects);
            return;
        }
        match update.claim {
            Claim::Alive => self.handle_alive(now, update, effects),
            Claim::Suspect => self.suspect(now, &update, effects),
            Claim::Dead => {
                let heard = self.member_list.get(update.node).and_then(|peer| peer.heard);
                let is_there = heard.is_some_and(|at| now.since(at) < self.config.suspicion_min);
                if is_there {
                    let purpose = Purpose::Verify(Some(update.incarnation));
                    self.start_probe(now, update.node, purpose, effects);
                } else {
                    self.mark_gone(now, update, effects);
                }
            }
            Claim::Left => self.mark_gone(now, update, effects),
        }
    }

    /// Handles an update about this node, refuting it if necessary.
    fn refute(&mut self, now: Instant, update: &Update, effects: &mut Vec<Effect>) {
        let Incarnation { boot, round } = update.incarnation;
        // Of two processes with the same boot counter, the one with the lower address survives.
        let elsewhere = update.member.as_ref().is_some_and(|it| it.address < self.own.address);
        if boot > self.incarnation.boot || (boot == self.incarnation.boot && elsewhere) {
            let address = update.member.as_ref().map_or("another address", |it| &it.address);
            let reason =
                format!("a node at {address} is using its data directory, or a copy of it");
            effects.push(Effect::Stop(reason));
        } else if update.claim != Claim::Alive
            && update.incarnation >= self.incarnation
            && !self.has_left
        {
            self.incarnation.round = round + 1;
            self.schedule_gossip(now);
            self.queue.add(self.self_update(Claim::Alive));
        }
    }

    pub(super) fn self_update(&self, claim: Claim) -> Arc<Update> {
        let (node, member) = (self.own.uuid, Some(Arc::clone(&self.own)));
        Arc::new(Update { node, incarnation: self.incarnation, claim, by: node, member })
    }

    /// Applies a node's announcement that it is alive.
    fn handle_alive(&mut self, now: Instant, update: Arc<Update>, effects: &mut Vec<Effect>) {
        let Some(member) = update.member.clone() else { return };
        let known = self.member_list.get(update.node);
        if known.is_some_and(|peer| peer.incarnation >= update.incarnation) {
            return;
        }
        if release::check(&member.version, &self.own.version).is_err() {
            self.reject_incompatible(now, &member, &update, effects);
            return;
        }
        if !self.resolve_name_conflict(now, &member, effects) {
            return;
        }
        let known = self.member_list.get(update.node);
        let same_start = known.filter(|peer| peer.incarnation.boot == update.incarnation.boot);
        let was = same_start.map(|peer| peer.claim);
        let renamed = known.filter(|peer| {
            peer.member.id != member.id && matches!(peer.claim, Claim::Alive | Claim::Suspect)
        });
        if let Some(peer) = renamed {
            effects.push(Effect::Tell(Event::Left(peer.member.id.clone())));
        }
        let event = match was {
            Some(Claim::Alive) => None,
            Some(Claim::Suspect) => Some(Event::Reachable(member.id.clone())),
            Some(Claim::Dead | Claim::Left) | None => Some(Event::Joined((*member).clone())),
        };
        effects.extend(event.map(Effect::Tell));
        let mut peer = Peer::new(now, member, update.incarnation, Claim::Alive, update.by);
        if let Some(known) = known {
            (peer.heard, peer.round_trip) = (known.heard, known.round_trip);
        }
        if was == Some(Claim::Alive) {
            peer.since = known.map_or(now, |known| known.since);
        }
        self.put(now, peer);
        self.disseminate(now, update);
    }

    /// Marks a node as dead that has restarted with an incompatible version. This is not
    /// disseminated, because the node would only refute it.
    fn reject_incompatible(
        &mut self,
        now: Instant,
        member: &Arc<Member>,
        update: &Update,
        effects: &mut Vec<Effect>,
    ) {
        effects.push(Effect::KeepOut(Arc::clone(member)));
        let Some(peer) = self.member_list.get(update.node) else { return };
        if matches!(peer.claim, Claim::Alive | Claim::Suspect) {
            effects.push(Effect::Tell(Event::Dead(peer.member.id.clone())));
        }
        let (member, by) = (Arc::clone(member), self.own.uuid);
        self.put(now, Peer::new(now, member, update.incarnation, Claim::Dead, by));
    }

    /// Returns whether `member` may use its name. A suspected node, or one whose address `member`
    /// has taken over, loses the name. Of two live nodes, the one with the smaller UUID keeps it.
    fn resolve_name_conflict(
        &mut self,
        now: Instant,
        member: &Arc<Member>,
        effects: &mut Vec<Effect>,
    ) -> bool {
        if member.id == self.own.id || member.address == self.own.address {
            if member.uuid < self.own.uuid && member.address != self.own.address {
                let reason = format!("its name is in use by the node at {}", member.address);
                effects.push(Effect::Stop(reason));
            }
            return false;
        }
        for peer in self.member_list.conflicting(member) {
            let gone = peer.member.address == member.address || peer.claim == Claim::Suspect;
            if !gone && peer.member.uuid < member.uuid {
                return false;
            }
            let update = Update { claim: Claim::Dead, ..(*peer.update).clone() };
            self.mark_gone(now, Arc::new(update), effects);
        }
        true
    }

    /// Applies a suspicion, or a confirmation of one.
    pub(super) fn suspect(
        &mut self,
        now: Instant,
        update: &Arc<Update>,
        effects: &mut Vec<Effect>,
    ) {
        let confirmations = self.config.confirmations;
        let share = self.config.verifiers as f64 / self.member_list.len().max(1) as f64;
        let verifies = self.random.random_bool(share.min(1.0));
        let Some(peer) = self.member_list.get_mut(update.node) else { return };
        if update.incarnation < peer.incarnation || peer.claim > Claim::Suspect {
            return;
        }
        let is_new = peer.claim == Claim::Alive || update.incarnation > peer.incarnation;
        if is_new {
            let Update { incarnation, claim, by, .. } = **update;
            let mut suspected = Peer::new(now, Arc::clone(&peer.member), incarnation, claim, by);
            (suspected.heard, suspected.round_trip) = (peer.heard, peer.round_trip);
            // The verifiers time out first, and their verdict arrives by gossip.
            suspected.extra_timeout = if verifies { Duration::ZERO } else { UNVERIFIED_DELAY };
            if peer.claim == Claim::Alive {
                effects.push(Effect::Tell(Event::Unreachable(peer.member.id.clone())));
            }
            self.put(now, suspected);
        } else if peer.suspected_by.contains(&update.by) || peer.suspected_by.len() > confirmations
        {
            return;
        } else {
            peer.suspected_by.push(update.by);
        }
        self.disseminate(now, Arc::clone(update));
        self.set_deadline(update.node);
        if is_new && update.by != self.own.uuid && verifies {
            self.start_probe(now, update.node, Purpose::Verify(None), effects);
        }
    }

    /// Sets the suspicion timeout, which shrinks with each independent confirmation.
    fn set_deadline(&mut self, node: Uuid) {
        let Config { suspicion_min, suspicion_max, confirmations, .. } = self.config;
        let Some(peer) = self.member_list.get(node) else { return };
        let wanted = confirmations.min(self.member_list.len().saturating_sub(1));
        let others = peer.suspected_by.len().saturating_sub(1).min(wanted);
        let left = if wanted == 0 {
            0.0
        } else {
            1.0 - ((others + 1) as f64).ln() / ((wanted + 1) as f64).ln()
        };
        let time = suspicion_min + suspicion_max.saturating_sub(suspicion_min).mul_f64(left);
        let since = peer.heard.map_or(peer.since, |heard| heard.max(peer.since));
        let deadline = since + time + peer.extra_timeout;
        self.member_list.set_deadline(node, deadline);
    }

    /// Marks a node as dead or as having left.
    pub(super) fn mark_gone(
        &mut self,
        now: Instant,
        update: Arc<Update>,
        effects: &mut Vec<Effect>,
    ) {
        let Some(peer) = self.member_list.get(update.node) else { return };
        if update.incarnation < peer.incarnation || peer.claim >= update.claim {
            return;
        }
        if matches!(peer.claim, Claim::Alive | Claim::Suspect) {
            let id = peer.member.id.clone();
            let left = update.claim == Claim::Left;
            effects.push(Effect::Tell(if left { Event::Left(id) } else { Event::Dead(id) }));
        }
        let Update { incarnation, claim, by, .. } = *update;
        self.put(now, Peer::new(now, Arc::clone(&peer.member), incarnation, claim, by));
        self.disseminate(now, update);
    }

    pub(super) fn put(&mut self, now: Instant, peer: Peer) {
        if self.member_list.len() == 0 {
            self.next_probe = now + self.jitter(self.config.probe_interval);
            self.next_exchange = now + self.jitter(self.config.exchange_interval);
        }
        if !self.member_list.has_dead() {
            self.next_reconnect = now + self.config.recall_interval;
        }
        self.member_list.put(peer, &mut self.random);
    }
}
