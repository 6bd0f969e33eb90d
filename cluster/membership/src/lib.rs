//! Who is in the cluster.
//!
//! [`Membership`] is what the master and people ask. [`Gossip`] fills it: every node runs [`swim`], tells
//! the others by packets of the gossip-based protocol (`codec`), and now and then exchanges all that it knows
//! with one of them. Membership advises and never decides correctness.

mod gossip;
mod member;
mod release;
mod seeds;
pub mod swim;
#[cfg(test)]
mod tests;

pub use gossip::Gossip;
pub use gossip::exchange::{Contact, find_cluster};
pub use member::{Event, GRACE, Health, Member, Membership, MembershipRef, NodeId, Role};
pub use seeds::Seeds;
pub use swim::boot_of;
