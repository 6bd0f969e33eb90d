//! What nodes tell each other.

use std::sync::Arc;

use uuid::Uuid;

use crate::member::Member;

/// Says which of the things that are told about a node is the newest. A node alone raises its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Incarnation {
    /// How often the node has been started.
    pub boot: u64,
    /// How often it has had to say since that it is alive, or has changed what it tells about itself.
    pub round: u32,
}

/// Rounds of one start that a [number](Incarnation::number) tells apart.
const ROUNDS: u64 = 1_000_000;

impl Incarnation {
    /// Returns both as one number for people, which grows with them: 3,000,002 in the second round after the third
    /// start.
    #[must_use]
    pub fn number(self) -> u64 {
        self.boot.saturating_mul(ROUNDS).saturating_add(u64::from(self.round).min(ROUNDS - 1))
    }
}

/// Returns the start that the [number](Incarnation::number) of an incarnation is of.
#[must_use]
pub fn boot_of(number: u64) -> u64 {
    number / ROUNDS
}

/// What is said of a node. Of one incarnation the later ones override those before them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Claim {
    /// It says so itself.
    Alive,
    /// It does not answer somebody.
    Suspect,
    /// It has not answered for so long that it is given up.
    Dead,
    /// It said farewell.
    Left,
}

/// Something about a node, on its way from member to member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The node.
    pub node: Uuid,
    /// Which of its incarnations is meant.
    pub incarnation: Incarnation,
    /// What is said.
    pub claim: Claim,
    /// Who says it.
    pub by: Uuid,
    /// What the node tells about itself: always where it is alive, and in full exchanges.
    pub member: Option<Arc<Member>>,
}

/// A packet between two nodes. It may get lost, come twice or late.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    /// Who sends it.
    pub from: Uuid,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// What it is for.
    pub kind: Kind,
    /// News that travels along.
    pub updates: Vec<Arc<Update>>,
}

/// What a packet is for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Asks a node for an [`Ack`](Self::Ack). Another node at its address does not answer.
    Ping {
        /// The node.
        to: Uuid,
        /// Comes back with the answer.
        sequence: u32,
    },
    /// Answers.
    Ack {
        /// That of the question.
        sequence: u32,
    },
    /// Asks for a ping of somebody else, and for an `Ack` where that answers.
    PingRequest {
        /// Who is to be pinged.
        target: Uuid,
        /// Where it listens.
        address: Arc<str>,
        /// Comes back with the answer.
        sequence: u32,
    },
    /// Carries news alone.
    News,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_of_an_incarnation_grows_with_each_round_and_start() {
        let number = |boot, round| Incarnation { boot, round }.number();
        assert_eq!(number(3, 2), 3_000_002);
        assert!(number(3, 2) < number(3, 3) && number(3, u32::MAX) < number(4, 0));
        assert_eq!((boot_of(number(3, 0)), boot_of(number(3, u32::MAX))), (3, 3));
    }
}
