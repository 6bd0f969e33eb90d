//! What the joins share.
//!
//! Rows that wait for partners lie in columnar [tables](table::Table), found by the hash of their
//! keys. A batch probes tables for candidate [pairs](pairs::Pairs); the [shape](shape::JoinShape)
//! of the join says which of them hold, and puts the output together from both sides' columns.
//! Rows that may be taken back are [counted](counted::CountedRows) instead.

pub(super) mod changelog_join;
pub(super) mod interval_join;
pub(super) mod lookup_join;
pub(super) mod probe;
mod store;
#[cfg(test)]
mod testing;
pub(super) mod window_join;
