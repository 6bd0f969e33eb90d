//! The types and traits that all parts of Rainstorm's engine share. This crate runs nothing.
//!
//! The modules, in the order in which data flows through them:
//!
//! - [`graph`]: the job graph and the spec of each operator
//! - `traverse`: traversals of DataFusion's plans and expressions
//! - `results`: the record of a result directory's contents
//! - `delta_join`: the joins of a graph that read indexes and store nothing
//! - [`option`], [`secret`]: the options of tables, and the passwords that they refer to
//! - `python`, `permissions`: Python functions, and what the operator of a node allows
//! - [`storage`], [`format`](mod@format), [`connector`]: object stores, and the traits and
//!   registries of formats and connectors
//! - [`batch`], [`time`], [`hash`]: rows with weights, watermarks, and key groups
//! - `sql_type`: the types of columns and expressions
//! - `json`: validation, paths and output of JSON text, for its format and its functions
//! - [`memory`]: the budgets of jobs and processes
//! - [`wording`], [`escape`]: types, expressions, errors and values as users see them

pub mod batch;
#[doc(hidden)]
pub mod cancellation;
#[doc(hidden)]
pub mod condition;
pub mod connector;
#[doc(hidden)]
pub mod delta_join;
mod error;
pub mod escape;
pub mod format;
pub mod graph;
pub mod hash;
mod ids;
#[doc(hidden)]
pub mod json;
pub mod memory;
mod opaque;
pub mod option;
#[doc(hidden)]
pub mod permissions;
#[doc(hidden)]
pub mod postgres;
#[doc(hidden)]
pub mod python;
#[doc(hidden)]
pub mod results;
pub mod secret;
pub mod semantics;
#[doc(hidden)]
pub mod sql_type;
pub mod storage;
#[doc(hidden)]
pub mod testing;
pub mod time;
#[doc(hidden)]
pub mod traverse;
pub mod wording;
#[doc(hidden)]
pub mod work;

pub use batch::{RowKind, row_kinds};
#[doc(hidden)]
pub use error::PARQUET_STORE;
pub use error::{Error, ErrorKind, Result};
pub use ids::{Attempt, Epoch, Generation, JobId, OperatorId, StageId};
pub use opaque::Opaque;
#[doc(hidden)]
pub use rainstorm_base::sync;
pub use rainstorm_base::threads::spawn_blocking;
