//! The consistent-hash ring that assigns chunks to nodes. Nothing here does I/O.
//!
//! The ring has 2^64 keys. A chunk's key is the start of its hash, and its owners are the nodes
//! whose points follow the key. The [`RingLayout`](layout::RingLayout), an entry in the Raft log,
//! determines the [`Placement`](placement::Placement), so all nodes with the same layout agree.

pub(crate) mod chord;
pub(crate) mod inventory;
pub(crate) mod keys;
pub mod layout;
pub mod liveness;
pub mod placement;
