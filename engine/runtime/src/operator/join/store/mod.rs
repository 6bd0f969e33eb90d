//! The rows that a join stores for each input, and their checkpoint format.

mod append_only;
pub(super) mod backlog;
pub(super) mod checkpoint;
mod counted;
pub(super) mod eviction;
pub(super) mod side;
pub(super) mod side_checkpoint;
pub(super) mod table;
