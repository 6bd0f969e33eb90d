//! Foundations that every other crate may use.
//!
//! - [`time`]: the clock; [`ids`]: unique ids; [`units`]: parsers for durations and sizes
//! - [`disk`]: file access that tests can simulate; [`data_directory`]: a node's identity and lock
//! - [`mod@format`]: versions of stored formats; [`timeline`]: Raft terms across forced recoveries
//! - [`threads`]: blocking work and stack sizes; [`log_target`]: shared log targets
//! - `backoff`: the delays between retries; `tls`: the TLS configurations of servers and clients
//! - `sync`: locking without poisoning; `environment`: what a simulation replaces
//! - `pool`: the names of pools of workers; `test_size`: the quick and the long form of tests

#[doc(hidden)]
pub mod backoff;
pub mod data_directory;
pub mod disk;
#[doc(hidden)]
pub mod environment;
pub mod format;
pub mod ids;
pub mod log_target;
#[doc(hidden)]
pub mod pool;
pub mod runtime;
#[doc(hidden)]
pub mod sync;
#[doc(hidden)]
pub mod test_size;
pub mod threads;
pub mod time;
pub mod timeline;
#[doc(hidden)]
pub mod tls;
pub mod units;

#[doc(hidden)]
pub use threads::{spawn, spawn_on};
