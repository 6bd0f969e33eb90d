//! What the joins share.
//!
//! Rows that wait for partners lie in columnar [tables](table::Table), found by the hash of their
//! keys. A batch probes tables for candidate [pairs](pairs::Pairs); the [shape](shape::JoinShape)
//! of the join says which of them hold, and puts the output together from both sides' columns.
//! Rows that may be taken back are [counted](counted::CountedRows) instead.

mod appended;
pub(super) mod backlog;
mod comparison;
pub(super) mod counted;
pub(super) mod cursor;
pub(super) mod horizon;
pub(super) mod kept;
pub(super) mod kept_state;
pub(super) mod keys;
pub(super) mod match_counts;
pub(super) mod pairs;
pub(super) mod repeats;
pub(super) mod shape;
pub(super) mod state;
pub(super) mod table;
#[cfg(test)]
pub(super) mod testing;
pub(super) mod weights;
