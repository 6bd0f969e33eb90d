//! The worker's part of a checkpoint.
//!
//! - [`collector`] combines the snapshots of all local tasks into one per checkpoint.
//! - [`delta_chain`] keeps the incremental state that checkpoints share, and compacts it.
//! - [`state_files`] writes and reads state files.

pub(crate) mod collector;
pub(crate) mod delta_chain;
pub(crate) mod state_files;
