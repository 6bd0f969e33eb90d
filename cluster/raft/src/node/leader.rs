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
const IN_FLIGHT_MAX: usize = 16;

/// Why the nodes of a log are not changed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    #[error("this node does not lead")]
    NotLeader,
    #[error("another change is under way")]
    Busy,
    #[error("only one voter can be added or removed at a time")]
    TooManyVoters,
}

/// What a leader keeps in mind.
#[derive(Debug, Clone)]
pub(crate) struct LeaderState {
    /// The first entry of its term.
    term_start: Index,
    peers: BTreeMap<Uuid, Progress>,
    /// Counts the times that it has asked the others whether it still leads.
    round: u64,
    /// The last of them that most have answered.
    confirmed: u64,
    reads: VecDeque<PendingRead>,
}

/// A read that waits for a round.
#[derive(Debug, Clone)]
struct PendingRead {
    round: u64,
    index: Index,
    /// Another node that asked.
    from: Option<Uuid>,
    number: u64,
}

/// Another node, as the leader sees it.
#[derive(Debug, Clone)]
struct Progress {
    /// Up to where it has the leader's log, for sure.
    matched: Index,
    /// What it is sent next.
    next: Index,
    /// The last entries of messages on their way.
    in_flight: VecDeque<Index>,
    /// Whether it is not known yet where its log and the leader's part: one message at a time then.
    is_probing: bool,
    /// Whether it is to hear something even if there is nothing new.
    is_due: bool,
    last_contact: Instant,
    /// The last round that it has answered.
    round: u64,
}

impl Progress {
    fn new(now: Instant, last: Index) -> Self {
        Self {
            matched: 0,
            next: last + 1,
            in_flight: VecDeque::new(),
            is_probing: true,
            is_due: true,
            last_contact: now,
            round: 0,
        }
    }

    fn can_send(&self) -> bool {
        self.in_flight.len() < if self.is_probing { 1 } else { IN_FLIGHT_MAX }
    }
}

impl LeaderState {
    pub(crate) fn match_indexes(&self) -> Vec<(Uuid, Index)> {
        self.peers.iter().map(|(node, peer)| (*node, peer.matched)).collect()
    }

    /// Has all others hear something.
    fn schedule_heartbeats(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.is_due = true);
    }
}

impl Raft {
    /// Begins to lead the term for which most have voted for this node.
    pub(crate) fn become_leader(&mut self, now: Instant) {
        let last = self.log.last().index;
        let others = self.group().others(self.own);
        let peers = others.map(|node| (node, Progress::new(now, last))).collect();
        let reads = VecDeque::new();
        let state = LeaderState { term_start: last + 1, peers, round: 0, confirmed: 0, reads };
        self.role = Role::Leader(state);
        self.leader = Some(self.own);
        self.deadline = now + self.config.heartbeat_interval;
        self.append(Content::NoOp);
    }

    pub(crate) fn step_down(&mut self, now: Instant) {
        self.role = Role::Follower;
        self.leader = None;
        self.reset_election_timer(now);
    }

    /// Appends commands and returns the position of the first. Each is decided when it comes back among the
    /// [`Ready`](crate::node::Ready) with its position; another entry there says that it never will be. `None`
    /// where this node does not lead.
    pub fn propose(&mut self, commands: Vec<Bytes>) -> Option<Position> {
        if !self.is_leader() {
            return None;
        }
        let first = Position { term: self.hard_state.term, index: self.log.last().index + 1 };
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
        let Role::Leader(state) = &self.role else { return Err(ChangeError::NotLeader) };
        let (before, since) = self.log.group();
        if since > self.commit_index || state.term_start > self.commit_index {
            return Err(ChangeError::Busy);
        }
        if before.voters.symmetric_difference(&group.voters).count() > 1 || group.voters.is_empty()
        {
            return Err(ChangeError::TooManyVoters);
        }
        self.append(Content::Group(group));
        let (last, others) = (self.log.last().index, self.group().others(self.own));
        let others: Vec<_> = others.collect();
        if let Role::Leader(state) = &mut self.role {
            state.peers.retain(|node, _| others.contains(node));
            for node in others {
                state.peers.entry(node).or_insert_with(|| Progress::new(now, last));
            }
        }
        self.deadline = self.deadline.min(now + self.config.heartbeat_interval);
        Ok(())
    }

    /// Has the voter lead that is the furthest. It may not come to that.
    pub fn transfer_leadership(&mut self) {
        let Role::Leader(state) = &self.role else { return };
        let voters = &self.log.group().0.voters;
        let others = state.peers.iter().filter(|(node, _)| voters.contains(node));
        let next = others.max_by_key(|(_, peer)| (peer.matched, peer.last_contact));
        if let Some(next) = next.map(|(node, _)| *node) {
            self.send(next, Kind::TimeoutNow);
        }
    }

    /// Tells all others that this node leads, unless most have not been heard of: then it does not.
    pub(crate) fn heartbeat(&mut self, now: Instant) {
        let Role::Leader(state) = &mut self.role else { return };
        let (own, election_timeout) = (self.own, self.config.election_timeout);
        let is_heard = |voter| {
            let peer = state.peers.get(&voter);
            u64::from(
                voter == own
                    || peer.is_some_and(|peer| now.since(peer.last_contact) < election_timeout),
            )
        };
        if self.log.group().0.quorum_value(is_heard) == 0 {
            return self.step_down(now);
        }
        state.schedule_heartbeats();
        self.deadline = now + self.config.heartbeat_interval;
    }

    /// Takes the answer to entries.
    pub(crate) fn handle_append_response(
        &mut self,
        now: Instant,
        from: Uuid,
        result: Result<Index, Index>,
        round: u64,
    ) {
        let last = self.log.last().index;
        let Role::Leader(state) = &mut self.role else { return };
        let Some(peer) = state.peers.get_mut(&from) else { return };
        peer.last_contact = now;
        peer.round = peer.round.max(round);
        match result {
            Ok(matched) => {
                peer.matched = peer.matched.max(matched.min(last));
                peer.next = peer.next.max(peer.matched + 1);
                peer.is_probing = false;
                let matched = peer.matched;
                peer.in_flight.retain(|last| *last > matched);
            }
            Err(behind) => {
                // Mostly an old answer, if this is less. But a disk may have lost the end of its log.
                peer.matched = peer.matched.min(behind);
                peer.next = behind.min(last) + 1;
                peer.is_probing = true;
                peer.in_flight.clear();
            }
        }
        self.advance_commit_index(now);
        self.confirm_reads();
    }

    /// Finds out up to where most have the log.
    pub(crate) fn advance_commit_index(&mut self, now: Instant) {
        let Role::Leader(state) = &self.role else { return };
        let (own, saved) = (self.own, self.persisted_index);
        let matched = |voter| {
            let peer = state.peers.get(&voter);
            if voter == own { saved } else { peer.map_or(0, |peer| peer.matched) }
        };
        let (group, since) = self.log.group();
        let reached = group.quorum_value(matched);
        // Entries of earlier terms are decided by one of this.
        if reached < state.term_start || reached <= self.commit_index {
            return;
        }
        self.commit_index = reached;
        if since <= reached && !group.voters.contains(&own) {
            // The others know by then, or will find out.
            self.step_down(now);
        } else {
            self.confirm_reads();
        }
    }

    /// Has a read wait until it is sure that nobody else leads meanwhile.
    pub(crate) fn queue_read(&mut self, from: Option<Uuid>, number: u64) {
        let commit_index = self.commit_index;
        let Role::Leader(state) = &mut self.role else { return };
        // Until its first entry is decided, a leader does not know what is.
        let index = commit_index.max(state.term_start);
        let round = state.round + 1;
        state.reads.push_back(PendingRead { round, index, from, number });
        self.confirm_reads();
    }

    /// Answers reads whose round most have answered, and begins the next round if any wait for one.
    fn confirm_reads(&mut self) {
        let Role::Leader(state) = &mut self.role else { return };
        let (own, round) = (self.own, state.round);
        let answered = |state: &LeaderState, voter| {
            let peer = state.peers.get(&voter);
            if voter == own { u64::MAX } else { peer.map_or(0, |peer| peer.round) }
        };
        let mut answers = Vec::new();
        loop {
            let confirmed = self.log.group().0.quorum_value(|voter| answered(state, voter));
            state.confirmed = confirmed.min(state.round);
            while let Some(read) = state.reads.front()
                && read.round <= state.confirmed
            {
                answers.extend(state.reads.pop_front());
            }
            let waits = state.reads.back().is_some_and(|read| read.round > state.round);
            if !waits || state.confirmed < state.round {
                break;
            }
            state.round += 1;
        }
        if state.round > round {
            state.schedule_heartbeats();
        }
        for PendingRead { index, from, number, .. } in answers {
            match from {
                Some(node) => self.send(node, Kind::ReadIndexResponse { read: number, index }),
                None => self.ready.reads.push((number, index)),
            }
        }
    }

    /// Sends the others what they lack.
    pub(crate) fn replicate(&mut self) {
        let Role::Leader(state) = &mut self.role else { return };
        let (term, committed, round) = (self.hard_state.term, self.commit_index, state.round);
        let (log, messages) = (&self.log, &mut self.ready.messages);
        for (node, peer) in &mut state.peers {
            let mut is_due = std::mem::take(&mut peer.is_due);
            if is_due && peer.is_probing {
                // What was sent may be lost.
                peer.in_flight.clear();
            }
            let mut send = |kind| messages.push((*node, Message { term, kind }));
            loop {
                let Some(before) = log.term_at(peer.next - 1) else {
                    if is_due {
                        send(Kind::SnapshotRequired { round });
                    }
                    break;
                };
                let more =
                    if peer.can_send() { log.batch(peer.next, MESSAGE_BYTES) } else { vec![] };
                let last = more.last().map(|entry| entry.at.index);
                if last.is_none() && !is_due {
                    break;
                }
                is_due = false;
                let before = Position { term: before, index: peer.next - 1 };
                send(Kind::AppendEntries { before, entries: more, committed, round });
                let Some(last) = last else { break };
                peer.in_flight.push_back(last);
                if !peer.is_probing {
                    peer.next = last + 1;
                }
            }
        }
    }

    fn append(&mut self, content: Content) {
        let at = Position { term: self.hard_state.term, index: self.log.last().index + 1 };
        self.log.push(Entry { at, content });
    }
}
