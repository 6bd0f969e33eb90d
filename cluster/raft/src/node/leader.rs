//! The leader role: replication, commitment, reads and configuration changes.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use rainstorm_base::time::Instant;
use uuid::Uuid;

use super::{Raft, Role};
use crate::message::{Content, Entry, Group, Index, Kind, Message, Position};

/// The maximum number of bytes of entries in one message, unless a single entry is larger.
const MESSAGE_BYTES: usize = 1 << 20;
/// The maximum number of unacknowledged AppendEntries messages per follower.
const IN_FLIGHT_MAX: usize = 16;

/// Why a configuration change was rejected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// This node is not the leader.
    #[error("this node is not the leader")]
    NotLeader,
    /// The last change, or the leader's first entry, is not committed yet.
    #[error("another change of the masters is in progress; try again")]
    Busy,
    /// The change affects more than one voter, or leaves none.
    #[error("only one voter can be added or removed at a time")]
    TooManyVoters,
}

/// The volatile state of a leader.
#[derive(Debug, Clone)]
pub(crate) struct LeaderState {
    /// The index of the first entry of its term.
    term_start: Index,
    peers: BTreeMap<Uuid, Progress>,
    /// The number of the latest heartbeat round that confirms leadership for reads.
    round: u64,
    /// The latest round that a quorum has acknowledged.
    confirmed: u64,
    reads: VecDeque<PendingRead>,
}

/// A read that waits for its round to be confirmed.
#[derive(Debug, Clone)]
struct PendingRead {
    round: u64,
    index: Index,
    /// The follower that forwarded the read, if any.
    from: Option<Uuid>,
    number: u64,
}

/// The replication progress of a follower.
#[derive(Debug, Clone)]
struct Progress {
    /// The highest index known to be replicated on it (`matchIndex` in the paper).
    matched: Index,
    /// The next index to send (`nextIndex` in the paper).
    next: Index,
    /// The last index of each message in flight.
    in_flight: VecDeque<Index>,
    /// Whether the point where the logs diverge is still unknown. Only one message is in flight
    /// then.
    is_probing: bool,
    /// Whether it needs a heartbeat even if there are no new entries.
    is_due: bool,
    last_contact: Instant,
    /// The latest round that it has acknowledged.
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

    /// Schedules a heartbeat to every follower.
    fn schedule_heartbeats(&mut self) {
        self.peers.values_mut().for_each(|peer| peer.is_due = true);
    }
}

impl Raft {
    /// Becomes the leader after winning the election of the current term.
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

    /// Appends commands and returns the position of the first, or `None` if this node is not the
    /// leader.
    ///
    /// A command is committed when [`Ready::committed`](crate::Ready::committed) has an entry with
    /// its position. An entry of another term at its index means that it never will be.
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

    /// Appends a configuration change, which takes effect immediately.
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

    /// Asks the most up-to-date voter to start an election. The transfer may fail.
    pub fn transfer_leadership(&mut self) {
        let Role::Leader(state) = &self.role else { return };
        let voters = &self.log.group().0.voters;
        let others = state.peers.iter().filter(|(node, _)| voters.contains(node));
        let next = others.max_by_key(|(_, peer)| (peer.matched, peer.last_contact));
        if let Some(next) = next.map(|(node, _)| *node) {
            self.send(next, Kind::TimeoutNow);
        }
    }

    /// Sends heartbeats, or steps down if no quorum has responded within the election timeout.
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

    /// Handles a response to AppendEntries.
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
                // A lower index usually means a stale response, but a disk may have lost the end of
                // its log.
                peer.matched = peer.matched.min(behind);
                peer.next = behind.min(last) + 1;
                peer.is_probing = true;
                peer.in_flight.clear();
            }
        }
        self.advance_commit_index(now);
        self.confirm_reads();
    }

    /// Advances the commit index to the highest entry that a quorum has persisted.
    pub(crate) fn advance_commit_index(&mut self, now: Instant) {
        let Role::Leader(state) = &self.role else { return };
        let (own, saved) = (self.own, self.persisted_index);
        let matched = |voter| {
            let peer = state.peers.get(&voter);
            if voter == own { saved } else { peer.map_or(0, |peer| peer.matched) }
        };
        let (group, since) = self.log.group();
        let reached = group.quorum_value(matched);
        // Entries of earlier terms are committed only through an entry of this term.
        if reached < state.term_start || reached <= self.commit_index {
            return;
        }
        self.commit_index = reached;
        if since <= reached && !group.voters.contains(&own) {
            // This leader has been removed. The remaining voters elect a new one.
            self.step_down(now);
        } else {
            self.confirm_reads();
        }
    }

    /// Queues a read until a quorum confirms that this node is still the leader.
    pub(crate) fn queue_read(&mut self, from: Option<Uuid>, number: u64) {
        let commit_index = self.commit_index;
        let Role::Leader(state) = &mut self.role else { return };
        // A leader does not know the commit index until its first entry is committed.
        let index = commit_index.max(state.term_start);
        let round = state.round + 1;
        state.reads.push_back(PendingRead { round, index, from, number });
        self.confirm_reads();
    }

    /// Releases the reads whose round is confirmed, and starts another round if reads are waiting.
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

    /// Sends each follower the entries that it is missing.
    pub(crate) fn replicate(&mut self) {
        let Role::Leader(state) = &mut self.role else { return };
        let (term, committed, round) = (self.hard_state.term, self.commit_index, state.round);
        let (log, messages) = (&self.log, &mut self.ready.messages);
        for (node, peer) in &mut state.peers {
            let mut is_due = std::mem::take(&mut peer.is_due);
            if is_due && peer.is_probing {
                // The last probe may have been lost.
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
