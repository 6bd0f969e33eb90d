//! Cluster membership and failure detection.
//!
//! Membership is advisory: it decides when to fail over, but correctness never depends on it.
//!
//! - `member`: [`Member`], [`Event`] and the [`Membership`] trait that other crates use
//! - `subscribers`: the channels of those events
//! - `release`: which versions can be members of one cluster
//! - [`swim`]: the SWIM protocol, as a state machine without I/O
//! - `gossip`: [`Gossip`], which runs SWIM over the network
//! - `seeds`: the addresses through which a node finds its cluster

mod gossip;
mod member;
mod release;
mod seeds;
mod subscribers;
pub mod swim;
#[cfg(test)]
mod tests;

pub use gossip::Gossip;
pub use gossip::exchange::{Contact, find_cluster};
pub use gossip::thread::GossipThread;
pub use member::{Event, GRACE, Health, Member, Membership, MembershipRef, NodeId, Role};
pub use seeds::Seeds;
pub use subscribers::Subscribers;
pub use swim::boot_of;
