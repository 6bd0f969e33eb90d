//! Rainstorm's planner, which turns streaming SQL into job graphs.
//!
//! The planner runs nothing, and a script is planned completely before any of it starts. Its only
//! I/O is a connector's check of whether a path is a pipe: the caller reads the files whose columns
//! it must [`infer`]. A query passes through these modules:
//!
//! | Module | Job |
//! | --- | --- |
//! | `parse` | parses Flink's dialect of SQL into the statements of `syntax` |
//! | `resolve` | looks up names in the [`session`] and its [`catalog`] |
//! | `bind` | builds a logical plan with DataFusion |
//! | `analyzer` | runs the rules of `coerce`, `normalize`, `subquery` and `check` |
//! | `rewrite` | optimizes the plan |
//! | `lower` | builds the [`JobGraph`](rainstorm_core::graph::JobGraph) |
//!
//! `query` drives these phases and chooses between streaming and batch. `stream` derives the
//! changelog modes, keys and watermarks that they read, and `diagnose` converts DataFusion's errors.
//!
//! The planner finds connectors in the registry of `rainstorm-core`. A program gets the built-in ones
//! by using `rainstorm-engine`.
//!
//! ```
//! use std::sync::Arc;
//! use rainstorm_engine::time::{ClockRef, SystemClock};
//! use rainstorm_planner::{Planner, script::{Script, Step}, session::Session};
//!
//! let clock: ClockRef = Arc::new(SystemClock);
//! let planner = Planner::new(&clock);
//! let mut session = Session::default();
//! let script = Script {
//!     text: "CREATE TABLE t (a INT) WITH ('connector' = 'blackhole')".to_owned(),
//!     ..Script::default()
//! };
//! let steps = planner.plan(&mut session, &script)?;
//! assert!(matches!(&steps[..], [Step::Done { .. }]));
//! assert!(session.table("t").is_some());
//! # Ok::<(), rainstorm_planner::error::SqlErrors>(())
//! ```

mod access;
mod analyzer;
mod bind;
#[doc(hidden)]
pub mod cached;
mod check;
mod coerce;
mod compat;
#[doc(hidden)]
pub mod context;
mod define;
mod diagnose;
mod differences;
pub mod error;
mod execution;
mod explain;
mod expression;
pub mod finding;
mod hidden_options;
mod hint;
#[doc(hidden)]
pub mod indexed;
pub mod infer;
mod inspect;
mod interval;
mod lower;
mod metadata_columns;
mod mirrored;
mod normalize;
mod options;
mod parameters;
mod parse;
pub mod passwords;
#[doc(hidden)]
pub mod pg_catalog;
mod pg_schema;
mod planner;
pub mod prepared;
mod privileges;
mod python;
mod query;
mod rejects;
mod resolve;
mod rewrite;
mod samples;
pub mod settings;
mod show;
#[doc(hidden)]
pub mod steps;
mod stored;
mod stream;
mod subquery;
#[doc(hidden)]
pub mod syntax;
mod system_tables;
mod table_options;
mod temporary;
#[doc(hidden)]
pub mod transaction;
pub mod types;
#[doc(hidden)]
pub mod users;
#[doc(hidden)]
pub mod verify;
mod visit;
mod walk;
mod warnings;
#[doc(hidden)]
pub mod write;

pub use compat::{catalog, script, session, statement, user};
pub use explain::annotated_graph;
#[doc(hidden)]
pub use parse::type_from_text;
pub use planner::Planner;
#[doc(hidden)]
pub use planner::{Followed, table_of_generation};
#[doc(hidden)]
pub use privileges::{Accounts, Audience, Needs};
#[doc(hidden)]
pub use stored::{
    CatalogFiles, StoredCatalog, dropped_tables, to_definitions, to_document, to_script,
};
#[doc(hidden)]
pub use temporary::is_temporary_directory;
// Linking the engine registers the built-in connectors and formats.
#[cfg(test)]
use rainstorm_engine as _;

/// The stack size for a thread that plans queries or runs plans.
///
/// Plans are traversed recursively, and [`Planner::plan`] rejects only those that would need a
/// larger stack. Only the part of a stack that is used takes memory.
pub const STACK_BYTES: usize = rainstorm_base::threads::PLAN_STACK_BYTES;
