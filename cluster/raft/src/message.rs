//! Log entries, configurations and the messages between nodes.

use std::collections::BTreeSet;

use bytes::Bytes;
use uuid::Uuid;

/// The index of a log entry, starting at 1.
pub type Index = u64;

/// An election term. Each term has at most one leader.
pub type Term = u64;

/// The term and index of an entry, which together identify it.
///
/// Positions are ordered by term and then by index, which is the paper's "more up-to-date" order
/// for the ends of two logs.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    /// The term in which the entry was created.
    pub term: Term,
    /// The index of the entry.
    pub index: Index,
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its term and index.
    pub at: Position,
    /// Its payload.
    pub content: Content,
}

/// The payload of an entry.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// The first entry of a leader's term. Committing it commits all earlier entries.
    NoOp,
    /// A configuration change, in effect from this entry on.
    Group(Group),
    /// A command for the replicated state machine.
    Command(Bytes),
}

impl Content {
    /// Returns the approximate encoded size.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::NoOp => 0,
            Self::Group(group) => (group.voters.len() + group.learners.len()) * size_of::<Uuid>(),
            Self::Command(bytes) => bytes.len(),
        }
    }
}

/// A configuration: the voters and learners of a Raft group.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// The nodes that vote. A majority of them is a quorum.
    pub voters: BTreeSet<Uuid>,
    /// The nodes that receive the log but do not vote.
    pub learners: BTreeSet<Uuid>,
}

impl Group {
    /// Creates a group with a single voter.
    pub fn of(voter: Uuid) -> Self {
        Self { voters: BTreeSet::from([voter]), learners: BTreeSet::new() }
    }

    /// Returns whether a node is a voter or a learner.
    pub fn has(&self, node: Uuid) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    /// Returns all voters and learners except one.
    pub(crate) fn others(&self, than: Uuid) -> impl Iterator<Item = Uuid> {
        self.voters.iter().chain(&self.learners).copied().filter(move |node| *node != than)
    }

    /// Returns the highest value that a quorum of voters has reached.
    pub fn quorum_value(&self, of: impl Fn(Uuid) -> u64) -> u64 {
        let mut all: Vec<u64> = self.voters.iter().map(|voter| of(*voter)).collect();
        all.sort_unstable();
        // The second lowest of three, and also of four, where a quorum is three.
        all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or(0)
    }
}

/// A message between two nodes.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The sender's term.
    pub term: Term,
    /// The type and arguments.
    pub kind: Kind,
}

/// The type and arguments of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Requests a vote. A pre-vote changes no state, and only shows whether the election could be
    /// won.
    RequestVote {
        /// Whether this is a pre-vote.
        pre_vote: bool,
        /// The position of the candidate's last entry.
        last: Position,
    },
    /// The response to `RequestVote`.
    RequestVoteResponse {
        /// Whether the request was a pre-vote.
        pre_vote: bool,
        /// Whether the vote is granted.
        granted: bool,
    },
    /// Replicates the entries after `before` and carries the commit index. Without entries it is a
    /// heartbeat.
    AppendEntries {
        /// `prevLogTerm` and `prevLogIndex` in the paper.
        before: Position,
        /// The entries that follow `before`.
        entries: Vec<Entry>,
        /// The leader's commit index.
        committed: Index,
        /// The leader's heartbeat round, which confirms reads.
        round: u64,
    },
    /// A heartbeat to a follower that needs compacted entries, and so must fetch a snapshot.
    SnapshotRequired {
        /// The leader's heartbeat round.
        round: u64,
    },
    /// The follower's match index or, as an error, the index after which the leader should retry.
    /// `round` repeats that of the request.
    AppendEntriesResponse {
        /// The match index, or the index to retry after.
        result: Result<Index, Index>,
        /// The round of the request.
        round: u64,
    },
    /// Asks the leader for the index that a read must wait for.
    ReadIndex {
        /// The sender's number for the read.
        read: u64,
    },
    /// The response to `ReadIndex`.
    ReadIndexResponse {
        /// The number of the read.
        read: u64,
        /// The index that must be applied before the read is served.
        index: Index,
    },
    /// Asks the receiver to start an election now, to transfer leadership.
    TimeoutNow,
}
