//! One process of a cluster: its wiring, its monitoring, and the embedded cluster.

mod context;
pub mod embedded;
mod monitor;
pub mod process;

pub use self::process::{Config, LogConfig, Node, StartError, found_cluster};
