//! What makes Rainstorm a system: master, workers, the exchange between them, SDFS, and the
//! program that people run.

mod accept;
pub mod cli;
pub mod codec;
mod deadline;
mod dial;
pub mod embedded;
mod exchange;
mod format;
pub mod fs;
pub mod identity;
pub mod job;
pub mod key;
mod log_search;
mod logs;
pub mod master;
pub mod membership;
mod monitor;
pub mod node;
mod raft;
mod refusals;
mod ring;
pub mod worker;
