//! What a leader does.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::{Raft, Role};
use crate::message::{Content, Entry, Group, Index, Kind, Message, Position};

/// How much of the log a message carries, unless a single entry has more.
const MESSAGE_BYTES: usize = 1 << 20;
/// Messages with entries that are on their way to a node.
const MESSAGES_SENT_MAX: usize = 16;

/// Why the nodes of a log are not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error("this node does not lead")]
    NotLeading,
    #[error("another change is under way")]
    Busy,
    #[error("only one voter can be added or removed at a time")]
    TooMuch,
}

/// What a leader keeps in mind.
#[derive(Debug, Clone)]
pub(crate) struct Leading {
    /// The first entry of its term.
    begun: Index,
    peers: BTreeMap<Uuid, Peer>,
    /// Counts the times that it has asked the others whether it still leads.
    round: u64,
    /// The last of them that most have answered.
    confirmed: u64,
    reads: VecDeque<Read>,
}

/// A read that waits for a round.
#[derive(Debug, Clone)]
struct Read {
    round: u64,
    index: Index,
    /// Another node that asked.
    from: Option<Uuid>,
    number: u64,
}

/// Another node, as the leader sees it.
#[derive(Debug, Clone)]
struct Peer {
    /// Up to where it has the leader's log, for sure.
    matched: Index,
    /// What it is sent next.
    next: Index,
    /// The last entries of messages on their way.
    sent: VecDeque<Index>,
    /// Whether it is not known yet where its log and the leader's part: one message at a time then.
    is_probed: bool,
    /// Whether it is to hear something even if there is nothing new.
    is_due: bool,
    heard: Instant,
    /// The last round that it has answered.
    round: u64,
}

impl Peer {
    fn new(now: Instant, last: Index) -> Self {
        Self {
            matched: 0,
            next: last + 1,
            sent: VecDeque::new(),
            is_probed: true,
            is_due: true,
            heard: now,
            round: 0,
        }
    }

    fn takes_more(&self) -> bool {
        self.sent.len() < if self.is_probed { 1 } else { MESSAGES_SENT_MAX }
    }
}

impl Leading {
    pub(crate) fn reached(&self) -> Vec<(Uuid, Index)> {
        self.peers.iter().map(|(node, peer)| (*node, peer.matched)).collect()
    }

    /// Has all others hear something.
    fn call_all(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.is_due = true);
    }
}

impl Raft {
    /// Begins to lead the term for which most have voted for this node.
    pub(crate) fn lead(&mut self, now: Instant) {
        let last = self.log.last().index;
        let others = self.group().others(self.own);
        let peers = others.map(|node| (node, Peer::new(now, last))).collect();
        let reads = VecDeque::new();
        let leading = Leading { begun: last + 1, peers, round: 0, confirmed: 0, reads };
        self.role = Role::Leading(leading);
        self.leader = Some(self.own);
        self.deadline = now + self.config.beat_interval;
        self.append(Content::Begin);
    }

    pub(crate) fn stop_leading(&mut self, now: Instant) {
        self.role = Role::Following;
        self.leader = None;
        self.wait_for_leader(now);
    }

    /// Appends commands and returns the position of the first. Each is decided when it comes back among the
    /// [`Work`](crate::node::Work) with its position; another entry there says that it never will be. `None`
    /// where this node does not lead.
    pub fn propose(&mut self, commands: Vec<Bytes>) -> Option<Position> {
        if !self.leads() {
            return None;
        }
        let first = Position { term: self.ballot.term, index: self.log.last().index + 1 };
        for command in commands {
            self.append(Content::Command(command));
        }
        Some(first)
    }

    /// Has another group decide from now on.
    ///
    /// # Errors
    /// See [`ChangeError`].
    pub fn change_group(&mut self, now: Instant, group: Group) -> Result<(), ChangeError> {
        let Role::Leading(leading) = &self.role else { return Err(ChangeError::NotLeading) };
        let (before, since) = self.log.group();
        if since > self.decided || leading.begun > self.decided {
            return Err(ChangeError::Busy);
        }
        if before.voters.symmetric_difference(&group.voters).count() > 1 || group.voters.is_empty()
        {
            return Err(ChangeError::TooMuch);
        }
        self.append(Content::Group(group));
        let (last, others) = (self.log.last().index, self.group().others(self.own));
        let others: Vec<_> = others.collect();
        if let Role::Leading(leading) = &mut self.role {
            leading.peers.retain(|node, _| others.contains(node));
            for node in others {
                leading.peers.entry(node).or_insert_with(|| Peer::new(now, last));
            }
        }
        self.deadline = self.deadline.min(now + self.config.beat_interval);
        Ok(())
    }

    /// Has the voter lead that is the furthest. It may not come to that.
    pub fn hand_over(&mut self) {
        let Role::Leading(leading) = &self.role else { return };
        let voters = &self.log.group().0.voters;
        let others = leading.peers.iter().filter(|(node, _)| voters.contains(node));
        let next = others.max_by_key(|(_, peer)| (peer.matched, peer.heard));
        if let Some(next) = next.map(|(node, _)| *node) {
            self.send(next, Kind::TakeOver);
        }
    }

    /// Tells all others that this node leads, unless most have not been heard of: then it does not.
    pub(crate) fn beat(&mut self, now: Instant) {
        let Role::Leading(leading) = &mut self.role else { return };
        let (own, patience) = (self.own, self.config.patience);
        let is_heard = |voter| {
            let peer = leading.peers.get(&voter);
            u64::from(voter == own || peer.is_some_and(|peer| now.since(peer.heard) < patience))
        };
        if self.log.group().0.reached(is_heard) == 0 {
            return self.stop_leading(now);
        }
        leading.call_all();
        self.deadline = now + self.config.beat_interval;
    }

    /// Takes the answer to entries.
    pub(crate) fn appended(
        &mut self,
        now: Instant,
        from: Uuid,
        result: Result<Index, Index>,
        round: u64,
    ) {
        let last = self.log.last().index;
        let Role::Leading(leading) = &mut self.role else { return };
        let Some(peer) = leading.peers.get_mut(&from) else { return };
        peer.heard = now;
        peer.round = peer.round.max(round);
        match result {
            Ok(matched) => {
                peer.matched = peer.matched.max(matched.min(last));
                peer.next = peer.next.max(peer.matched + 1);
                peer.is_probed = false;
                let matched = peer.matched;
                peer.sent.retain(|last| *last > matched);
            }
            Err(behind) => {
                // Mostly an old answer, if this is less. But a disk may have lost the end of its log.
                peer.matched = peer.matched.min(behind);
                peer.next = behind.min(last) + 1;
                peer.is_probed = true;
                peer.sent.clear();
            }
        }
        self.decide(now);
        self.confirm();
    }

    /// Finds out up to where most have the log.
    pub(crate) fn decide(&mut self, now: Instant) {
        let Role::Leading(leading) = &self.role else { return };
        let (own, saved) = (self.own, self.saved);
        let matched = |voter| {
            let peer = leading.peers.get(&voter);
            if voter == own { saved } else { peer.map_or(0, |peer| peer.matched) }
        };
        let (group, since) = self.log.group();
        let reached = group.reached(matched);
        // Entries of earlier terms are decided by one of this.
        if reached < leading.begun || reached <= self.decided {
            return;
        }
        self.decided = reached;
        if since <= reached && !group.voters.contains(&own) {
            // The others know by then, or will find out.
            self.stop_leading(now);
        } else {
            self.confirm();
        }
    }

    /// Has a read wait until it is sure that nobody else leads meanwhile.
    pub(crate) fn read_for(&mut self, from: Option<Uuid>, number: u64) {
        let decided = self.decided;
        let Role::Leading(leading) = &mut self.role else { return };
        // Until its first entry is decided, a leader does not know what is.
        let index = decided.max(leading.begun);
        let round = leading.round + 1;
        leading.reads.push_back(Read { round, index, from, number });
        self.confirm();
    }

    /// Answers reads whose round most have answered, and begins the next round if any wait for one.
    fn confirm(&mut self) {
        let Role::Leading(leading) = &mut self.role else { return };
        let (own, round) = (self.own, leading.round);
        let answered = |leading: &Leading, voter| {
            let peer = leading.peers.get(&voter);
            if voter == own { u64::MAX } else { peer.map_or(0, |peer| peer.round) }
        };
        let mut answers = Vec::new();
        loop {
            let confirmed = self.log.group().0.reached(|voter| answered(leading, voter));
            leading.confirmed = confirmed.min(leading.round);
            while let Some(read) = leading.reads.front()
                && read.round <= leading.confirmed
            {
                answers.extend(leading.reads.pop_front());
            }
            let waits = leading.reads.back().is_some_and(|read| read.round > leading.round);
            if !waits || leading.confirmed < leading.round {
                break;
            }
            leading.round += 1;
        }
        if leading.round > round {
            leading.call_all();
        }
        for Read { index, from, number, .. } in answers {
            match from {
                Some(node) => self.send(node, Kind::Read { read: number, index }),
                None => self.work.reads.push((number, index)),
            }
        }
    }

    /// Sends the others what they lack.
    pub(crate) fn spread(&mut self) {
        let Role::Leading(leading) = &mut self.role else { return };
        let (term, committed, round) = (self.ballot.term, self.decided, leading.round);
        let (log, messages) = (&self.log, &mut self.work.messages);
        for (node, peer) in &mut leading.peers {
            let mut is_due = std::mem::take(&mut peer.is_due);
            if is_due && peer.is_probed {
                // What was sent may be lost.
                peer.sent.clear();
            }
            let mut send = |kind| messages.push((*node, Message { term, kind }));
            loop {
                let Some(before) = log.term_at(peer.next - 1) else {
                    if is_due {
                        send(Kind::Behind { round });
                    }
                    break;
                };
                let more =
                    if peer.takes_more() { log.some(peer.next, MESSAGE_BYTES) } else { vec![] };
                let last = more.last().map(|entry| entry.at.index);
                if last.is_none() && !is_due {
                    break;
                }
                is_due = false;
                let before = Position { term: before, index: peer.next - 1 };
                send(Kind::Append { before, entries: more, committed, round });
                let Some(last) = last else { break };
                peer.sent.push_back(last);
                if !peer.is_probed {
                    peer.next = last + 1;
                }
            }
        }
    }

    fn append(&mut self, content: Content) {
        let at = Position { term: self.ballot.term, index: self.log.last().index + 1 };
        self.log.push(Entry { at, content });
    }
}
