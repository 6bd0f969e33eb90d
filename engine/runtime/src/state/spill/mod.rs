//! Keyed state on local disk.
//!
//! Spilled state has the form that it has in a checkpoint: the rows of state tables. It is stored in
//! immutable *runs*, sorted by the *position* of each row's key, which is a hash. A row that is
//! fetched is marked dead in its run. Files are a cache: the checkpoint is the only durable copy.
//!
//! - [`layout`]: what an operator declares about its tables
//! - [`writer`]: sorts rows into runs
//! - [`run`], with [`blocks`], [`index`] and [`agenda`]: one run, and how its rows are found
//! - [`store`], with [`plan`]: all runs of an operator, and fetching from them
//! - [`delta`]: how runs enter checkpoints
//! - [`spool`]: a downloaded checkpoint that is too large for memory

mod agenda;
mod blocks;
pub(crate) mod delta;
mod index;
pub(crate) mod layout;
pub(crate) mod plan;
mod run;
pub(crate) mod spool;
pub(crate) mod store;
pub(crate) mod writer;

use std::ops::RangeInclusive;

/// A range of key positions.
pub(crate) type Positions = RangeInclusive<u64>;

/// Returns the position of the key with this hash. The keys of a subtask share the bits that select
/// their key group, so the hash is mixed again.
pub(crate) fn position(hash: u64) -> u64 {
    hash.wrapping_mul(0x9e37_79b9_7f4a_7c15)
}
