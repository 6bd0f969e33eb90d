//! The `rainstorm` program, and the library interface to a cluster.
//!
//! [`cli`] is the command line. [`embedded`] runs a cluster inside the calling process. The other
//! modules re-export the stable parts of the crates below this one, which are internal otherwise.

pub mod cli;
mod compat;

pub use self::compat::{codec, embedded, fs, identity, job, key, master, membership, node, worker};
pub use rainstorm_node::register_connectors;
