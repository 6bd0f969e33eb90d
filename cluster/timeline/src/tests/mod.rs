//! Tests of the log and of [`Timeline`](crate::Timeline), on a store in memory.

mod cursors;
mod delegation;
mod jobs;
mod leaders;
mod log;
mod replicas;
mod store;
mod versions;
