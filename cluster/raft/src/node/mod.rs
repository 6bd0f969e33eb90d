//! One Raft node: its state, and the entry points that drive it.
//!
//! The behaviour of each role is in `follower`, `candidate` and `leader`.

mod candidate;
mod follower;
mod leader;
#[cfg(test)]
mod model;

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

/// Times of the protocol.
#[derive(Debug, Clone)]
pub struct Config {
    /// Time between two signs of life of a leader. Default 150 ms.
    pub(crate) heartbeat_interval: Duration,
    /// How long a leader may be silent, at least, before another is elected; at most twice as long. Default
    /// 1 s: so long a leader may stand still.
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

/// What a node has promised, which it must not forget.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct HardState {
    /// The newest term that it knows of.
    pub term: Term,
    /// Whom it voted for in that.
    pub vote: Option<Uuid>,
}

/// What a node finds on its disk.
#[derive(Debug, Clone)]
pub struct PersistentState {
    pub hard_state: HardState,
    /// Up to where a snapshot covers the log.
    pub base: Position,
    /// Who decided at that place.
    pub group: Group,
    /// The entries behind it.
    pub entries: Vec<Entry>,
}

/// What is to be done, in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Ready {
    /// To be sent; it may get lost, come twice or out of order.
    pub messages: Vec<(Uuid, Message)>,
    /// To be saved durably, together with `entries`.
    pub hard_state: Option<HardState>,
    /// They take the place of all that were saved from the first of them on.
    pub entries: Vec<Entry>,
    /// To be sent once all of that is saved.
    pub persisted_messages: Vec<(Uuid, Message)>,
    /// They are decided, and follow those of the time before. This node has saved them, so they need not wait for
    /// what stands above.
    pub committed: Vec<Entry>,
    /// Reads, by their numbers, that can be answered when all up to an entry has been taken in.
    pub reads: Vec<(u64, Index)>,
    /// A node whose snapshot is needed; see [`Raft::restore`].
    pub fetch: Option<Uuid>,
    /// The log contradicts what was decided: a node that voted has lost its disk. Stop.
    pub contradicted: bool,
}

impl Ready {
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

/// One node of a log.
#[derive(Debug, Clone)]
pub struct Raft {
    config: Config,
    random: Xoshiro256PlusPlus,
    own: Uuid,
    hard_state: HardState,
    log: RaftLog,
    role: Role,
    leader: Option<Uuid>,
    /// When the leader was heard last.
    last_contact: Instant,
    /// When there is something to do unless something comes.
    deadline: Instant,
    /// All up to here are decided,
    commit_index: Index,
    /// were handed out as such,
    applied_index: Index,
    /// were given to be saved,
    written_index: Index,
    /// and are saved.
    persisted_index: Index,
    ready: Ready,
}

impl Raft {
    /// Goes on with what was saved. `seed` decides whatever is left to chance. Where this is the only voter
    /// it leads at once.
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

    /// Returns whom the node takes for the leader.
    pub fn leader(&self) -> Option<Uuid> {
        self.leader
    }

    /// Tells whether the node leads.
    pub fn is_leader(&self) -> bool {
        matches!(self.role, Role::Leader(_))
    }

    pub fn hard_state(&self) -> HardState {
        self.hard_state
    }

    /// Returns who decides, as far as this node knows.
    pub fn group(&self) -> &Group {
        self.log.group().0
    }

    /// Returns who decided when an entry was the last one.
    pub fn group_at(&self, index: Index) -> &Group {
        self.log.group_at(index)
    }

    pub fn last(&self) -> Position {
        self.log.last()
    }

    /// Returns the position of an entry that is kept, or of the last that is not.
    pub fn position(&self, index: Index) -> Option<Position> {
        self.log.term_at(index).map(|term| Position { term, index })
    }

    /// Returns the entries behind one.
    pub fn entries_after(&self, index: Index) -> Vec<Entry> {
        self.log.range(index + 1, Index::MAX)
    }

    /// Returns up to where the entries are no longer kept.
    pub(crate) fn base(&self) -> Index {
        self.log.base().index
    }

    /// Returns up to where each of the others has the log, as far as a leader knows.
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

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout() > now {
            return;
        }
        match &self.role {
            Role::Leader(_) => self.heartbeat(now),
            _ => self.campaign(now, true),
        }
    }

    /// Takes a message of another node.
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
            // It learns from the answer that its term is over.
            Kind::AppendEntries { round, .. } | Kind::SnapshotRequired { round } if is_stale => {
                let last = self.log.last().index;
                self.send_after_persist(
                    from,
                    Kind::AppendEntriesResponse { result: Err(last), round },
                );
            }
            _ if is_stale => {}
            Kind::RequestVoteResponse { pre_vote, granted } => {
                self.handle_vote(now, from, pre_vote, granted)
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
                self.handle_append_response(now, from, result, round)
            }
            Kind::ReadIndex { read } => self.queue_read(Some(from), read),
            Kind::ReadIndexResponse { read, index } => self.ready.reads.push((read, index)),
            Kind::TimeoutNow => self.campaign(now, false),
        }
    }

    /// Asks up to where the log has to be known for a read that begins now. Where no answer comes among the
    /// [`Ready`], messages were lost or nobody leads, and the read is to be tried again.
    pub fn read(&mut self, read: u64) {
        match self.leader {
            Some(leader) if leader != self.own => self.send(leader, Kind::ReadIndex { read }),
            _ => self.queue_read(None, read),
        }
    }

    /// Returns what is to be done now.
    pub fn take_ready(&mut self) -> Ready {
        self.replicate();
        let mut ready = std::mem::take(&mut self.ready);
        ready.entries = self.log.range(self.written_index + 1, Index::MAX);
        self.written_index = self.log.last().index;
        // What only others have saved comes once this node has, too.
        let known = self.commit_index.min(self.persisted_index);
        ready.committed = self.log.range(self.applied_index + 1, known);
        self.applied_index = self.applied_index.max(known);
        ready
    }

    /// Hears that all that was to be saved of the last [`Ready`] is.
    pub fn on_persisted(&mut self, now: Instant) {
        self.persisted_index = self.written_index;
        self.advance_commit_index(now);
    }

    /// Takes a snapshot in the place of all up to a position. Entries behind it stay if they follow on it.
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

    /// Keeps no entries up to one that was handed out. Nodes that need them need a snapshot.
    pub(crate) fn compact_to(&mut self, index: Index) {
        if index <= self.applied_index && index > self.log.base().index {
            self.log.compact_to(index);
        }
    }

    /// Keeps of what was handed out no more than some bytes. Nodes that need more need a snapshot.
    pub fn compact(&mut self, kept_bytes: usize) {
        if let Some(index) = self.log.excess(kept_bytes) {
            self.compact_to(index.min(self.applied_index));
        }
    }

    /// Takes entries back that could not be saved, as if they had never come; the promises of their [`Ready`] are not to
    /// be sent. A leader whose entries others may have leads no more, so that it gives their places to no others.
    pub fn discard_unpersisted(&mut self, now: Instant) {
        if self.is_leader() && !self.is_alone() {
            self.step_down(now);
        }
        self.log.truncate_from(self.persisted_index + 1);
        self.written_index = self.persisted_index;
    }

    /// Tells whether nobody else has to agree.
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

    /// Sends what holds only once this node has saved what it knows.
    fn send_after_persist(&mut self, to: Uuid, kind: Kind) {
        let message = self.message(kind);
        self.ready.persisted_messages.push((to, message));
    }
}
