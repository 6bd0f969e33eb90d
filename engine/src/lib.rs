//! Rainstorm's dataflow engine: runs the tasks of a streaming job in one process.
//!
//! A [`graph::JobGraph`] is a DAG of stages. A stage reads a source or an exchange, runs a chain of
//! operators, and writes to a sink or an exchange. Each stage runs as one or more subtasks, which
//! pass Arrow batches, watermarks and checkpoint barriers to each other in order. The engine knows
//! neither SQL text nor the network: the planner builds graphs, and the cluster places subtasks.
//!
//! The modules, in the order in which data flows through them:
//!
//! - [`graph`]: the job graph and the spec of each operator
//! - [`option`], [`secret`]: the options of tables, and the passwords that they refer to
//! - [`storage`], [`format`](mod@format), [`connector`]: object stores, encodings, sources, sinks
//! - [`batch`], [`time`], [`hash`]: rows with weights, watermarks, and key groups
//! - [`task`]: the runtime of a subtask: splits, exchange, barrier alignment
//! - [`operator`], [`function`]: the operators, and the SQL functions that they evaluate
//! - `json`: validation, paths and output of JSON text, for its format and its functions
//! - [`state`], [`memory`], [`migration`]: operator state, its budget, and older checkpoints
//! - [`batch_query`]: queries over bounded tables, run by DataFusion's batch engine
//! - [`wording`], [`escape`]: types, expressions, errors and values as users see them
//!
//! # Example
//!
//! Build one operator and push a batch through it. [`task::run_local`] runs a whole graph.
//!
//! ```
//! use std::sync::Arc;
//!
//! use arrow::array::{ArrayRef, Int64Array, RecordBatch};
//! use rainstorm_engine::OperatorId;
//! use rainstorm_engine::batch::Batch;
//! use rainstorm_engine::graph::{LimitSpec, OperatorNode, OperatorSpec};
//! use rainstorm_engine::operator::{OperatorContext, Output, build};
//!
//! let numbers: ArrayRef = Arc::new(Int64Array::from(vec![1, 2, 3]));
//! let rows = RecordBatch::try_from_iter([("n", numbers)])?;
//! let node = OperatorNode {
//!     id: OperatorId(1),
//!     spec: OperatorSpec::Limit(LimitSpec { offset: 0, count: 2 }),
//!     inputs: vec![rows.schema()],
//!     output: rows.schema(),
//! };
//! let context = OperatorContext {
//!     subtask: 0,
//!     parallelism: 1,
//!     key_groups: 0..1,
//!     key_group_count: 1,
//!     state_ttl: None,
//! };
//! let (mut limit, mut out) = (build(&node, &context)?, Output::default());
//! limit.process(0, Batch::insert(rows), 0, &mut out)?;
//! assert_eq!(out.drain().map(|batch| batch.num_rows()).sum::<usize>(), 2);
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod batch;
pub mod batch_query;
mod cancellation;
mod compat;
pub mod connector;
mod error;
pub mod escape;
pub mod format;
pub mod function;
pub mod graph;
pub mod hash;
mod ids;
mod json;
pub mod memory;
pub mod migration;
mod opaque;
pub mod operator;
pub mod option;
pub mod reject;
pub mod secret;
pub mod semantics;
pub mod state;
pub mod storage;
pub mod task;
pub mod time;
pub mod wording;
mod work;

pub use crate::compat::{held, views};
pub use batch::{RowKind, row_kinds};
pub use error::{Error, ErrorKind, Result};
pub use ids::{Attempt, Epoch, Generation, JobId, OperatorId, StageId};
pub use opaque::Opaque;
pub use rainstorm_base::threads::spawn_blocking;
