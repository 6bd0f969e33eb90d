//! `OVER` functions: incremental for append-only input in time order, recomputed otherwise.

pub(super) mod over_aggregate;
pub(super) mod running_aggregate;
mod time_buffer;
