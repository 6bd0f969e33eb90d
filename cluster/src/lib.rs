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
mod ids;
pub mod job;
pub mod key;
mod limits;
mod listen;
mod log_search;
mod log_target;
mod logs;
pub mod master;
pub mod membership;
mod monitor;
pub mod node;
mod raft;
mod refusals;
mod ring;
mod route;
mod timeline;
pub mod worker;
