//! SWIM's packets and updates.

use std::sync::Arc;

use uuid::Uuid;

use crate::member::Member;

/// Orders the updates about a node. Only the node itself increases its incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct Incarnation {
    /// The node's boot counter.
    pub boot: u64,
    /// The number of refutations and description changes since the node started.
    pub round: u32,
}

/// The rounds per boot that a [number](Incarnation::number) can distinguish.
const ROUNDS: u64 = 1_000_000;

impl Incarnation {
    /// Returns the incarnation as one increasing number for display: 3,000,002 is boot 3, round 2.
    #[must_use]
    pub fn number(self) -> u64 {
        self.boot.saturating_mul(ROUNDS).saturating_add(u64::from(self.round).min(ROUNDS - 1))
    }
}

/// Returns the boot counter in the [number](Incarnation::number) of an incarnation.
#[must_use]
pub fn boot_of(number: u64) -> u64 {
    number / ROUNDS
}

/// The state that an update claims for a node. Within one incarnation, a later variant overrides an
/// earlier one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Claim {
    /// The node has announced that it is alive.
    Alive,
    /// A probe of the node has failed.
    Suspect,
    /// The node has not refuted a suspicion in time.
    Dead,
    /// The node has left gracefully.
    Left,
}

/// A membership update, which spreads by gossip.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Update {
    /// The node.
    pub node: Uuid,
    /// The incarnation that the claim refers to.
    pub incarnation: Incarnation,
    /// The claimed state.
    pub claim: Claim,
    /// The node that made the claim.
    pub by: Uuid,
    /// The node's description. It is always present for `Alive` and in full state exchanges.
    pub member: Option<Arc<Member>>,
}

/// A packet between two nodes. It may be lost, duplicated or delayed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Packet {
    /// The sender.
    pub from: Uuid,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The type of the packet.
    pub kind: Kind,
    /// The piggybacked updates.
    pub updates: Vec<Arc<Update>>,
}

/// The type of a packet.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kind {
    /// Asks a node for an [`Ack`](Self::Ack). Another node at its address does not answer.
    Ping {
        /// The node.
        to: Uuid,
        /// The number that the ack repeats.
        sequence: u32,
    },
    /// The reply to a ping or a ping-req.
    Ack {
        /// The number of the request.
        sequence: u32,
    },
    /// SWIM's ping-req: asks the receiver to ping `target` and to relay the ack.
    PingRequest {
        /// The node to ping.
        target: Uuid,
        /// Its address.
        address: Arc<str>,
        /// The number that the ack repeats.
        sequence: u32,
    },
    /// A gossip packet, which only carries updates.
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
