//! Tests of the log and of [`Timeline`](crate::Timeline), on a store in memory.

mod cursors;
mod jobs;
mod leaders;
mod log;
mod store;
mod versions;
