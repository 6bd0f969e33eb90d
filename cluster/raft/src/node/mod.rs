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

use self::candidate::Votes;
pub use self::leader::ChangeError;
use self::leader::Leading;
use crate::log::Entries;
use crate::message::{Entry, Group, Index, Kind, Message, Position, Term};

/// Times of the protocol.
#[derive(Debug, Clone)]
pub struct Config {
    /// Time between two signs of life of a leader. Default 150 ms.
    pub(crate) beat_interval: Duration,
    /// How long a leader may be silent, at least, before another is elected; at most twice as long. Default
    /// 1 s: so long a leader may stand still.
    pub(crate) patience: Duration,
}

impl Default for Config {
    fn default() -> Self {
        Self { beat_interval: Duration::from_millis(150), patience: Duration::from_secs(1) }
    }
}

/// What a node has promised, which it must not forget.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Ballot {
    /// The newest term that it knows of.
    pub term: Term,
    /// Whom it voted for in that.
    pub vote: Option<Uuid>,
}

/// What a node finds on its disk.
#[derive(Debug, Clone)]
pub struct Saved {
    pub ballot: Ballot,
    /// Up to where a snapshot covers the log.
    pub base: Position,
    /// Who decided at that place.
    pub group: Group,
    /// The entries behind it.
    pub entries: Vec<Entry>,
}

/// What is to be done, in this order.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Work {
    /// To be sent; it may get lost, come twice or out of order.
    pub messages: Vec<(Uuid, Message)>,
    /// To be saved durably, together with `entries`.
    pub ballot: Option<Ballot>,
    /// They take the place of all that were saved from the first of them on.
    pub entries: Vec<Entry>,
    /// To be sent once all of that is saved.
    pub promises: Vec<(Uuid, Message)>,
    /// They are decided, and follow those of the time before. This node has saved them, so they need not wait for
    /// what stands above.
    pub decided: Vec<Entry>,
    /// Reads, by their numbers, that can be answered when all up to an entry has been taken in.
    pub reads: Vec<(u64, Index)>,
    /// A node whose snapshot is needed; see [`Raft::restore`].
    pub fetch: Option<Uuid>,
    /// The log contradicts what was decided: a node that voted has lost its disk. Stop.
    pub contradicted: bool,
}

impl Work {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

#[derive(Debug, Clone)]
enum Role {
    Following,
    Asking(Votes),
    Leading(Leading),
}

/// One node of a log.
#[derive(Debug, Clone)]
pub struct Raft {
    config: Config,
    random: Xoshiro256PlusPlus,
    own: Uuid,
    ballot: Ballot,
    log: Entries,
    role: Role,
    leader: Option<Uuid>,
    /// When the leader was heard last.
    heard: Instant,
    /// When there is something to do unless something comes.
    deadline: Instant,
    /// All up to here are decided,
    decided: Index,
    /// were handed out as such,
    handed_out: Index,
    /// were given to be saved,
    written: Index,
    /// and are saved.
    saved: Index,
    work: Work,
}

impl Raft {
    /// Goes on with what was saved. `seed` decides whatever is left to chance. Where this is the only voter
    /// it leads at once.
    pub fn new(config: Config, own: Uuid, saved: Saved, now: Instant, seed: u64) -> Self {
        let Saved { ballot, base, group, entries } = saved;
        let mut log = Entries::new(base, group);
        for entry in entries {
            log.push(entry);
        }
        let last = log.last().index;
        let mut raft = Self {
            config,
            random: Xoshiro256PlusPlus::seed_from_u64(seed),
            own,
            ballot,
            log,
            role: Role::Following,
            leader: None,
            heard: Instant::MIN,
            deadline: now,
            decided: base.index,
            handed_out: base.index,
            written: last,
            saved: last,
            work: Work::default(),
        };
        raft.wait_for_leader(now);
        if raft.is_alone() {
            raft.ask_for_votes(now, false);
        }
        raft
    }

    /// Returns whom the node takes for the leader.
    pub fn leader(&self) -> Option<Uuid> {
        self.leader
    }

    /// Tells whether the node leads.
    pub fn leads(&self) -> bool {
        matches!(self.role, Role::Leading(_))
    }

    pub fn ballot(&self) -> Ballot {
        self.ballot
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
    pub fn behind(&self, index: Index) -> Vec<Entry> {
        self.log.range(index + 1, Index::MAX)
    }

    /// Returns up to where the entries are no longer kept.
    pub(crate) fn base(&self) -> Index {
        self.log.base().index
    }

    /// Returns up to where each of the others has the log, as far as a leader knows.
    pub fn reached(&self) -> Vec<(Uuid, Index)> {
        match &self.role {
            Role::Leading(leading) => leading.reached(),
            _ => Vec::new(),
        }
    }

    /// Returns when [`handle_timeout`](Self::handle_timeout) is due.
    pub fn next_timeout(&self) -> Instant {
        if self.is_alone() && self.leads() { Instant::MAX } else { self.deadline }
    }

    /// Does what is due.
    pub fn handle_timeout(&mut self, now: Instant) {
        if self.next_timeout() > now {
            return;
        }
        match &self.role {
            Role::Leading(_) => self.beat(now),
            _ => self.ask_for_votes(now, true),
        }
    }

    /// Takes a message of another node.
    pub fn handle_message(&mut self, now: Instant, from: Uuid, message: Message) {
        let Message { term, kind } = message;
        if term > self.ballot.term {
            self.set_ballot(Ballot { term, vote: None });
            self.stop_leading(now);
        }
        let is_old = term < self.ballot.term;
        match kind {
            Kind::Ask { preliminary, last } => {
                self.asked_for_vote(now, from, is_old, preliminary, last);
            }
            // It learns from the answer that its term is over.
            Kind::Append { round, .. } | Kind::Behind { round } if is_old => {
                let last = self.log.last().index;
                self.promise(from, Kind::Appended { result: Err(last), round });
            }
            _ if is_old => {}
            Kind::Vote { preliminary, granted } => self.voted(now, from, preliminary, granted),
            Kind::Append { before, entries, committed, round } => {
                self.follow(now, from);
                let result = self.take(before, entries);
                if let Ok(matched) = result {
                    self.decided = self.decided.max(committed.min(matched));
                }
                self.promise(from, Kind::Appended { result, round });
            }
            Kind::Behind { round } => {
                self.follow(now, from);
                self.work.fetch = Some(from);
                let last = self.log.last().index;
                self.promise(from, Kind::Appended { result: Err(last), round });
            }
            Kind::Appended { result, round } => self.appended(now, from, result, round),
            Kind::AskRead { read } => self.read_for(Some(from), read),
            Kind::Read { read, index } => self.work.reads.push((read, index)),
            Kind::TakeOver => self.ask_for_votes(now, false),
        }
    }

    /// Asks up to where the log has to be known for a read that begins now. Where no answer comes among the
    /// [`Work`], messages were lost or nobody leads, and the read is to be tried again.
    pub fn read(&mut self, read: u64) {
        match self.leader {
            Some(leader) if leader != self.own => self.send(leader, Kind::AskRead { read }),
            _ => self.read_for(None, read),
        }
    }

    /// Returns what is to be done now.
    pub fn take_work(&mut self) -> Work {
        self.spread();
        let mut work = std::mem::take(&mut self.work);
        work.entries = self.log.range(self.written + 1, Index::MAX);
        self.written = self.log.last().index;
        // What only others have saved comes once this node has, too.
        let known = self.decided.min(self.saved);
        work.decided = self.log.range(self.handed_out + 1, known);
        self.handed_out = self.handed_out.max(known);
        work
    }

    /// Hears that all that was to be saved of the last [`Work`] is.
    pub fn saved(&mut self, now: Instant) {
        self.saved = self.written;
        self.decide(now);
    }

    /// Takes a snapshot in the place of all up to a position. Entries behind it stay if they follow on it.
    pub fn restore(&mut self, base: Position, group: Group) {
        if base.index <= self.handed_out {
            return;
        }
        if self.log.term_at(base.index) == Some(base.term) {
            self.log.forget_up_to(base.index);
        } else {
            self.log = Entries::new(base, group);
            (self.written, self.saved) = (base.index, base.index);
        }
        self.handed_out = base.index;
        self.decided = self.decided.max(base.index);
        self.saved = self.saved.max(base.index);
        self.written = self.written.max(base.index);
    }

    /// Keeps no entries up to one that was handed out. Nodes that need them need a snapshot.
    pub(crate) fn forget_up_to(&mut self, index: Index) {
        if index <= self.handed_out && index > self.log.base().index {
            self.log.forget_up_to(index);
        }
    }

    /// Keeps of what was handed out no more than some bytes. Nodes that need more need a snapshot.
    pub fn forget_all_but(&mut self, kept_bytes: usize) {
        if let Some(index) = self.log.excess(kept_bytes) {
            self.forget_up_to(index.min(self.handed_out));
        }
    }

    /// Takes entries back that could not be saved, as if they had never come; the promises of their [`Work`] are not to
    /// be sent. A leader whose entries others may have leads no more, so that it gives their places to no others.
    pub fn withdraw(&mut self, now: Instant) {
        if self.leads() && !self.is_alone() {
            self.stop_leading(now);
        }
        self.log.cut_from(self.saved + 1);
        self.written = self.saved;
    }

    /// Tells whether nobody else has to agree.
    pub fn is_alone(&self) -> bool {
        let group = self.group();
        group.learners.is_empty() && group.voters.len() == 1 && group.voters.contains(&self.own)
    }

    fn set_ballot(&mut self, ballot: Ballot) {
        self.ballot = ballot;
        self.work.ballot = Some(ballot);
    }

    fn wait_for_leader(&mut self, now: Instant) {
        self.deadline = now + self.config.patience.mul_f64(1.0 + self.random.random::<f64>());
    }

    fn message(&self, kind: Kind) -> Message {
        Message { term: self.ballot.term, kind }
    }

    fn send(&mut self, to: Uuid, kind: Kind) {
        let message = self.message(kind);
        self.work.messages.push((to, message));
    }

    /// Sends what holds only once this node has saved what it knows.
    fn promise(&mut self, to: Uuid, kind: Kind) {
        let message = self.message(kind);
        self.work.promises.push((to, message));
    }
}
