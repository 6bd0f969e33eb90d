//! One Raft node: its state, and the entry points that drive it.
//!
//! The behaviour of each role is in `follower`, `candidate` and `leader`.

mod candidate;
mod follower;
mod leader;
#[cfg(test)]
mod tests;

use std::time::Duration;

use rainstorm_base::time::Instant;
use rand::rngs::Xoshiro256PlusPlus;
use rand::{RngExt as _, SeedableRng as _};
use uuid::Uuid;

use self::candidate::Election;
pub use self::leader::ChangeError;
use self::leader::LeaderState;
use crate::log::RaftLog;
use crate::message::{Entry, Group, Index, Kind, Message, Position, Term};

/// The protocol's timeouts.
#[derive(Debug, Clone)]
pub struct Config {
    /// The interval between the leader's heartbeats. Default 150 ms.
    pub(crate) heartbeat_interval: Duration,
    /// The minimum time without a leader before an election starts. The actual timeout is random,
    /// up to twice this. Default 1 s, which is the longest pause that a leader survives.
    pub(crate) election_timeout: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self {
            heartbeat_interval: Duration::from_millis(150),
            election_timeout: Duration::from_secs(1),
        }
    }
}

/// The term and vote, which a node must persist before it responds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HardState {
    /// The latest term that the node has seen.
    pub term: Term,
    /// The candidate that it voted for in that term.
    pub vote: Option<Uuid>,
}

/// The state that a node recovers from its disk.
#[derive(Debug, Clone)]
pub struct PersistentState {
    /// The term and vote.
    pub hard_state: HardState,
    /// The last position that the snapshot covers.
    pub base: Position,
    /// The configuration at `base`.
    pub group: Group,
    /// The entries after `base`.
    pub entries: Vec<Entry>,
}

/// The work for the driver, to be done in the order of the fields.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ready {
    /// Messages to send now. They may be lost, duplicated or reordered.
    pub messages: Vec<(Uuid, Message)>,
    /// The hard state to persist, together with `entries`.
    pub hard_state: Option<HardState>,
    /// Entries to persist. They replace all stored entries from their first index on.
    pub entries: Vec<Entry>,
    /// Messages to send only after `hard_state` and `entries` are persisted.
    pub persisted_messages: Vec<(Uuid, Message)>,
    /// Newly committed entries to apply. This node has persisted them, so they need not wait for
    /// the steps above.
    pub committed: Vec<Entry>,
    /// Read numbers, each with the index that must be applied before the read is served.
    pub reads: Vec<(u64, Index)>,
    /// A node to fetch a snapshot from. See [`Raft::restore`].
    pub fetch: Option<Uuid>,
    /// The leader contradicts a committed entry, so a voter has lost its disk. The node must stop.
    pub contradicted: bool,
}

impl Ready {
    /// Returns whether there is nothing to do.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Debug, Clone)]
enum Role {
    Follower,
    Candidate(Election),
    Leader(LeaderState),
}

/// One node of a Raft group.
#[derive(Debug, Clone)]
pub struct Raft {
    config: Config,
    random: Xoshiro256PlusPlus,
    own: Uuid,
    hard_state: HardState,
    log: RaftLog,
    role: Role,
    leader: Option<Uuid>,
    /// When the leader was last heard from.
    last_contact: Instant,
    /// When the next election or heartbeat is due.
    deadline: Instant,
    /// The highest index known to be committed.
    commit_index: Index,
    /// The highest index returned in [`Ready::committed`].
    applied_index: Index,
    /// The highest index returned in [`Ready::entries`].
    written_index: Index,
    /// The highest index that the driver has persisted.
    persisted_index: Index,
    ready: Ready,
}

impl Raft {
    /// Restores a node from its persistent state. `seed` makes its timeouts reproducible. A sole
    /// voter becomes the leader immediately.
    pub fn new(config: Config, own: Uuid, saved: PersistentState, now: Instant, seed: u64) -> Self {
        let PersistentState { hard_state, base, group, entries } = saved;
        let mut log = RaftLog::new(base, group);
        for entry in entries {
            log.push(entry);
        }
        let last = log.last().index;
        let mut raft = Self {
            config,
            random: Xoshiro256PlusPlus::seed_from_u64(seed),
            own,
            hard_state,
            log,
            role: Role::Follower,
            leader: None,
            last_contact: Instant::MIN,
            deadline: now,
            commit_index: base.index,
            applied_index: base.index,
            written_index: last,
            persisted_index: last,
            ready: Ready::default(),
        };
        raft.reset_election_timer(now);
        if raft.is_alone() {
            raft.campaign(now, false);
        }
        raft
    }

    /// Returns the leader, if this node knows one.
    pub fn leader(&self) -> Option<Uuid> {
        self.leader
    }

    /// Returns whether this node is the leader.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    /// Returns the current term and vote.
    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Returns the latest configuration in this node's log.
    pub fn group(&self) -> &Group {
        self.log.group().0
    }

    /// Returns the configuration in effect at `index`.
    pub fn group_at(&self, index: Index) -> &Group {
        self.log.group_at(index)
    }

    /// Returns the position of the last entry.
    pub fn last(&self) -> Position {
        self.log.last()
    }

    /// Returns the position at `index`, if that is the base or an entry in memory.
    pub fn position(&self, index: Index) -> Option<Position> {
        self.log.term_at(index).map(|term| Position { term, index })
    }

    /// Returns the entries after `index`.
    pub fn entries_after(&self, index: Index) -> Vec<Entry> {
        self.log.range(index + 1, Index::MAX)
    }

    /// Returns the index up to which the log has been compacted.
    pub(crate) fn base(&self) -> Index {
        self.log.base().index
    }

    /// Returns the match index of each follower. It is empty unless this node is the leader.
    pub fn match_indexes(&self) -> Vec<(Uuid, Index)> {
        match &self.role {
            Role::Leader(state) => state.match_indexes(),
            _ => Vec::new(),
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) is due.
    pub fn next_timeout(&self) -> Instant {
        if self.is_alone() && self.is_leader() { Instant::MAX } else { self.deadline }
    }

    /// Sends heartbeats or starts a pre-vote, if the deadline has passed.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout() > now {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.heartbeat(now),
            _ => self.campaign(now, true),
        }
    }

    /// Handles a message from another node.
    pub fn handle_message(&mut self, now: Instant, from: Uuid, message: Message) {
        let Message { term, kind } = message;
        if term > self.hard_state.term {
            self.set_hard_state(HardState { term, vote: None });
            self.step_down(now);
        }
        let is_stale = term < self.hard_state.term;
        match kind {
            Kind::RequestVote { pre_vote, last } => {
                self.handle_request_vote(now, from, is_stale, pre_vote, last);
            }
            // The response tells the stale leader about the newer term.
            Kind::AppendEntries { round, .. } | Kind::SnapshotRequired { round } if is_stale => {
                let last = self.log.last().index;
                self.send_after_persist(
                    from,
                    Kind::AppendEntriesResponse { result: Err(last), round },
                );
            }
            _ if is_stale => {}
            Kind::RequestVoteResponse { pre_vote, granted } => {
                self.handle_vote(now, from, pre_vote, granted);
            }
            Kind::AppendEntries { before, entries, committed, round } => {
                self.become_follower(now, from);
                let result = self.append_entries(before, entries);
                if let Ok(matched) = result {
                    self.commit_index = self.commit_index.max(committed.min(matched));
                }
                self.send_after_persist(from, Kind::AppendEntriesResponse { result, round });
            }
            Kind::SnapshotRequired { round } => {
                self.become_follower(now, from);
                self.ready.fetch = Some(from);
                let last = self.log.last().index;
                self.send_after_persist(
                    from,
                    Kind::AppendEntriesResponse { result: Err(last), round },
                );
            }
            Kind::AppendEntriesResponse { result, round } => {
                self.handle_append_response(now, from, result, round);
            }
            Kind::ReadIndex { read } => self.queue_read(Some(from), read),
            Kind::ReadIndexResponse { read, index } => self.ready.reads.push((read, index)),
            Kind::TimeoutNow => self.campaign(now, false),
        }
    }

    /// Requests the read index for a linearizable read with the number `read`.
    ///
    /// The result arrives in [`Ready::reads`]. If it does not, a message was lost or there is no
    /// leader, and the caller must retry.
    pub fn read(&mut self, read: u64) {
        match self.leader {
            Some(leader) if leader != self.own => self.send(leader, Kind::ReadIndex { read }),
            _ => self.queue_read(None, read),
        }
    }

    /// Returns the pending work.
    pub fn take_ready(&mut self) -> Ready {
        self.replicate();
        let mut ready = std::mem::take(&mut self.ready);
        ready.entries = self.log.range(self.written_index + 1, Index::MAX);
        self.written_index = self.log.last().index;
        // A committed entry is applied only after this node has persisted it too.
        let known = self.commit_index.min(self.persisted_index);
        ready.committed = self.log.range(self.applied_index + 1, known);
        self.applied_index = self.applied_index.max(known);
        ready
    }

    /// Reports that the hard state and entries of the last [`Ready`] are durable.
    pub fn on_persisted(&mut self, now: Instant) {
        self.persisted_index = self.written_index;
        self.advance_commit_index(now);
    }

    /// Installs a snapshot that ends at `base`. Later entries are kept if the log matches at
    /// `base`.
    pub fn restore(&mut self, base: Position, group: Group) {
        if base.index <= self.applied_index {
            return;
        }
        if self.log.term_at(base.index) == Some(base.term) {
            self.log.compact_to(base.index);
        } else {
            self.log = RaftLog::new(base, group);
            (self.written_index, self.persisted_index) = (base.index, base.index);
        }
        self.applied_index = base.index;
        self.commit_index = self.commit_index.max(base.index);
        self.persisted_index = self.persisted_index.max(base.index);
        self.written_index = self.written_index.max(base.index);
    }

    /// Drops the applied entries up to `index`. Followers that still need them get a snapshot.
    pub(crate) fn compact_to(&mut self, index: Index) {
        if index <= self.applied_index && index > self.log.base().index {
            self.log.compact_to(index);
        }
    }

    /// Drops applied entries beyond `kept_bytes`. Followers that still need them get a snapshot.
    pub fn compact(&mut self, kept_bytes: usize) {
        if let Some(index) = self.log.excess(kept_bytes) {
            self.compact_to(index.min(self.applied_index));
        }
    }

    /// Discards entries that could not be persisted. The `persisted_messages` of their [`Ready`]
    /// must not be sent.
    ///
    /// A leader with followers steps down, because they may have these entries, and it must not
    /// reuse their positions.
    pub fn discard_unpersisted(&mut self, now: Instant) {
        if self.is_leader() && !self.is_alone() {
            self.step_down(now);
        }
        self.log.truncate_from(self.persisted_index + 1);
        self.written_index = self.persisted_index;
    }

    /// Returns whether this node is the only voter and there are no learners.
    pub fn is_alone(&self) -> bool {
        let group = self.group();
        group.learners.is_empty() && group.voters.len() == 1 && group.voters.contains(&self.own)
    }

    fn set_hard_state(&mut self, hard_state: HardState) {
        self.hard_state = hard_state;
        self.ready.hard_state = Some(hard_state);
    }

    fn reset_election_timer(&mut self, now: Instant) {
        self.deadline =
            now + self.config.election_timeout.mul_f64(1.0 + self.random.random::<f64>());
    }

    fn message(&self, kind: Kind) -> Message {
        Message { term: self.hard_state.term, kind }
    }

    fn send(&mut self, to: Uuid, kind: Kind) {
        let message = self.message(kind);
        self.ready.messages.push((to, message));
    }

    /// Queues a message that may be sent only after the current state is persisted.
    fn send_after_persist(&mut self, to: Uuid, kind: Kind) {
        let message = self.message(kind);
        self.ready.persisted_messages.push((to, message));
    }
}
