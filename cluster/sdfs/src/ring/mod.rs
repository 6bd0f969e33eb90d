//! The ring on which chunks lie: who has which, and how that is found. Nothing here does I/O.
//!
//! A ring has 2^64 keys. A chunk's key is the beginning of its hash, and its owners are the nodes whose
//! points come next. All follows from the [`RingLayout`](layout::RingLayout), an entry of the masters' log: whoever has
//! the same epoch has the same [`Placement`](placement::Placement).

pub(crate) mod chord;
pub(crate) mod inventory;
pub(crate) mod keys;
pub mod layout;
pub mod liveness;
pub mod placement;

// TEMPORARY
pub use self::{layout as epoch, liveness as watch};
