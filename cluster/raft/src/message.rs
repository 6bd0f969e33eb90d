//! What a log consists of, and what its nodes tell each other.

use std::collections::BTreeSet;

use bytes::Bytes;
use uuid::Uuid;

/// A place in the log, from 1.
pub type Index = u64;

/// The number of an election. A leader leads in one term, and a term has at most one leader.
pub type Term = u64;

/// Where an entry stands and in which term it was written. Two entries of equal position are the same.
///
/// Of two logs the one that ends later, by this order, has all that was decided so far.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Position {
    pub term: Term,
    pub index: Index,
}

/// An entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    pub at: Position,
    pub content: Content,
}

/// What an entry says.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Content {
    /// A leader's term begins: what came before is decided as soon as this is.
    NoOp,
    /// Who decides, from here on.
    Group(Group),
    /// Something for those who read the log.
    Command(Bytes),
}

impl Content {
    /// Returns how much of a message it takes, roughly.
    pub(crate) fn size(&self) -> usize {
        match self {
            Self::NoOp => 0,
            Self::Group(group) => (group.voters.len() + group.learners.len()) * size_of::<Uuid>(),
            Self::Command(bytes) => bytes.len(),
        }
    }
}

/// The nodes of a log.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Group {
    /// Most of them have to agree to whatever is decided.
    pub voters: BTreeSet<Uuid>,
    /// They get the log and are not asked.
    pub learners: BTreeSet<Uuid>,
}

impl Group {
    /// Makes a group of one.
    pub fn of(voter: Uuid) -> Self {
        Self { voters: BTreeSet::from([voter]), learners: BTreeSet::new() }
    }

    /// Tells whether a node is a voter or a learner.
    pub fn has(&self, node: Uuid) -> bool {
        self.voters.contains(&node) || self.learners.contains(&node)
    }

    /// Returns all but one.
    pub(crate) fn others(&self, than: Uuid) -> impl Iterator<Item = Uuid> {
        self.voters.iter().chain(&self.learners).copied().filter(move |node| *node != than)
    }

    /// Returns the greatest number that most voters have reached.
    pub fn quorum_value(&self, of: impl Fn(Uuid) -> u64) -> u64 {
        let mut all: Vec<u64> = self.voters.iter().map(|voter| of(*voter)).collect();
        all.sort_unstable();
        // Of three the second, of four the second, too: three have it.
        all.get(all.len().saturating_sub(1) / 2).copied().unwrap_or(0)
    }
}

/// What one node tells another.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Message {
    /// The sender's term.
    pub term: Term,
    pub kind: Kind,
}

/// What a message is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Asks for a vote; a preliminary one binds nobody and shows whether an election is worth it.
    RequestVote {
        pre_vote: bool,
        last: Position,
    },
    RequestVoteResponse {
        pre_vote: bool,
        granted: bool,
    },
    /// The leader's entries behind a position, or none as a sign of life; and how much is decided.
    AppendEntries {
        before: Position,
        entries: Vec<Entry>,
        committed: Index,
        round: u64,
    },
    /// A sign of life to a node that needs entries which the leader has no more: it needs a snapshot.
    SnapshotRequired {
        round: u64,
    },
    /// Up to which entry a node has the leader's log; or, where it cannot tell, from behind which entry the
    /// leader should try. `round` is that of the message which this answers.
    AppendEntriesResponse {
        result: Result<Index, Index>,
        round: u64,
    },
    /// Asks the leader up to where the log has to be known for a read.
    ReadIndex {
        read: u64,
    },
    ReadIndexResponse {
        read: u64,
        index: Index,
    },
    /// The leader wants the receiver to lead.
    TimeoutNow,
}
