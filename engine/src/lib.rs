//! Rainstorm's dataflow engine: runs the tasks of a streaming job in one process.
//!
//! A [`graph::JobGraph`] is a DAG of stages. A stage reads a source or an exchange, runs a chain of
//! operators, and writes to a sink or an exchange. Each stage runs as one or more subtasks, which
//! pass Arrow batches, watermarks and checkpoint barriers to each other in order. The engine knows
//! neither SQL text nor the network: the planner builds graphs, and the cluster places subtasks.
//!
//! This crate only joins the engine's crates. Linking it registers the built-in connectors and
//! formats.
//!
//! | crate | modules |
//! | --- | --- |
//! | `rainstorm-core` | [`graph`], [`batch`], [`option`], [`storage`], [`memory`], the traits of [`connector`] |
//! | `rainstorm-formats` | [`format`](mod@format) |
//! | `rainstorm-functions` | [`function`] |
//! | `rainstorm-filesystem`, `rainstorm-builtin` | the connectors in [`connector`] |
//! | `rainstorm-runtime` | [`task`], [`operator`], [`state`], [`migration`], [`batch_query`] |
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

mod compat;

pub use rainstorm_core::{
    Attempt, Epoch, Error, ErrorKind, Generation, JobId, Opaque, OperatorId, Result, RowKind,
    StageId, batch, escape, hash, option, row_kinds, secret, semantics, spawn_blocking, storage,
    time,
};
#[doc(hidden)]
pub use rainstorm_core::{permissions, postgres};
#[doc(hidden)]
pub use rainstorm_runtime::python;
pub use rainstorm_runtime::{batch_query, migration, operator, reject, state, task};

pub use self::compat::{connector, format, function, graph, held, memory, views, wording};
