//! Foundations that every other crate may use: the clock, ids, disk access, the data directory and format versions.

pub mod data_directory;
pub mod disk;
pub mod format;
pub mod ids;
pub mod log_target;
pub mod threads;
pub mod time;
pub mod timeline;
pub mod units;
