//! The [`Cluster`] of child processes that all tests of the program use.
//!
//! - `process` starts and signals one process, and `wait` polls for a condition.
//! - `cluster` starts and kills nodes. A [`Proxy`] in front of a node injects network faults.
//! - `client` runs commands and SQL against the cluster.

#![expect(
    clippy::unwrap_used,
    clippy::missing_panics_doc,
    reason = "test support fails the test by panicking"
)]

mod client;
mod cluster;
mod process;
mod proxy;
mod wait;

pub use self::cluster::Cluster;
pub use self::process::{Program, Ran, command, ended, interrupt, serving, signal};
pub use self::proxy::Proxy;
pub use self::wait::{TIMEOUT, eventually, pause, retry};
