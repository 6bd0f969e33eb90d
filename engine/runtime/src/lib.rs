//! Runs the tasks of a streaming job, or a batch query, in one process.
//!
//! - [`task`]: the runtime of a subtask: splits, exchange, barrier alignment
//! - `python`: the processes of Python functions
//! - [`reject`]: rejected rows and dead letters
//! - [`operator`]: the operators
//! - [`state`], [`migration`]: operator state, and the checkpoints of earlier releases
//! - `estimate`: the rows and the state of a view, from samples
//! - [`batch_query`]: queries over bounded tables, run by DataFusion's batch engine

pub mod batch_query;
#[doc(hidden)]
pub mod estimate;
pub mod migration;
pub mod operator;
#[doc(hidden)]
pub mod python;
pub mod reject;
pub mod state;
pub mod task;

// The tests read and write the tables of these connectors.
#[cfg(test)]
use rainstorm_builtin as _;
