//! The worker, which runs the tasks that the master places on it.
//!
//! Tasks run on a separate runtime with one thread per slot, so that a busy operator cannot starve
//! the network and look like a dead node. In the order in which an attempt of a job meets them:
//!
//! - `worker`: [`Worker`] and the gRPC services that receive the master's commands
//! - `attempt`: deploys, starts and stops the local tasks of an attempt, and reports on them
//! - `compute`: the runtime of the tasks
//! - `exchange`: channels between tasks on different workers, with credit-based flow control
//! - `results`: the rows of a query on their way to the client
//! - `snapshots`: collects the tasks' snapshots, and writes, compacts and reads state files
//! - `progress`: counters and metrics for reports
//! - `link`: the connection to the leading master
//! - `config`, `identity`: [`WorkerConfig`] and [`AttemptId`]

mod attempt;
mod compute;
mod config;
mod exchange;
mod identity;
mod link;
mod progress;
mod results;
mod snapshots;
mod worker;

pub use self::config::WorkerConfig;
#[doc(hidden)]
pub use self::exchange::SentTraffic;
pub use self::identity::AttemptId;
pub use self::link::{GrpcMaster, MasterLink};
pub use self::worker::{Publishing, Worker};

// The tests read the tables of these connectors.
#[cfg(test)]
use rainstorm_builtin as _;
