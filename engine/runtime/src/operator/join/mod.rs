//! The joins, and the code that they share.
//!
//! Each input's rows are stored in [`store`]: in columnar [tables](store::table::RowTable) indexed
//! by key hash or, if they can be retracted, as [counted](store::counted::CountedRows) distinct
//! rows. In [`probe`], a batch probes the other input for candidate [pairs](probe::pairs::Pairs),
//! and the join's [shape](probe::shape::JoinShape) verifies them and builds the output.
//!
//! A *side* is an input: 0 is left and 1 is right. A side is *tracked* if the join type needs to
//! know which of its rows have a match. A row is emitted *alone* if it is not part of a pair:
//! padded with NULL in an outer join, or by itself in a semi, anti or mark join.

pub(super) mod changelog_join;
pub(super) mod delta_join;
pub(super) mod external_lookup;
pub(super) mod extreme_filter;
pub(super) mod interval_join;
pub(super) mod lookup_join;
pub(super) mod probe;
mod store;
pub(super) mod temporal_join;
#[cfg(test)]
mod testing;
pub(super) mod window_join;
