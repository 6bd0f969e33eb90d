//! In-memory data structures from which operator state is built.
//!
//! They account for their memory and know nothing about checkpoints.

pub(crate) mod group_table;
pub(crate) mod hash_chains;
pub(crate) mod pages;
pub(crate) mod partitioned_table;
pub(crate) mod ranked;
pub(crate) mod row_codec;
pub(crate) mod timers;
