//! Rainstorm's planner, which turns streaming SQL into job graphs.
//!
//! The planner runs nothing, and a script is planned completely before any of it starts. Its only
//! I/O is a connector's check of whether a path is a pipe: the caller reads the files whose columns
//! it must [`infer`]. A query passes through three crates:
//!
//! | Crate | Job |
//! | --- | --- |
//! | `rainstorm-parser` | parses a script into statements |
//! | `rainstorm-binder` | looks up names in the [`session`] and its [`catalog`], and builds a typed logical plan |
//! | `rainstorm-optimizer` | optimizes the plan, and builds the [`JobGraph`](rainstorm_core::graph::JobGraph) |
//!
//! This crate plans the statements of a script, applies DDL, and stores the catalog.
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
#[doc(hidden)]
pub mod cached;
mod compat;
mod define;
pub mod finding;
#[doc(hidden)]
pub mod pg_catalog;
mod planner;
pub mod prepared;
mod show;
mod stored;
mod temporary;

pub use compat::{catalog, script, session, statement, user};
pub use planner::Planner;
#[doc(hidden)]
pub use planner::{Followed, Switch, Switched, configure_mirror, table_of_generation};
#[doc(hidden)]
pub use rainstorm_binder::context;
#[doc(inline)]
pub use rainstorm_binder::infer;
#[doc(hidden)]
pub use rainstorm_binder::privileges::{Accounts, Audience, Needs};
pub use rainstorm_optimizer::explain::annotated_graph;
#[doc(hidden)]
pub use rainstorm_optimizer::{indexed, steps, verify, write};
#[doc(hidden)]
pub use rainstorm_parser::parse::type_from_text;
#[doc(inline)]
pub use rainstorm_parser::{error, passwords, settings, types};
#[doc(hidden)]
pub use rainstorm_parser::{syntax, transaction, users};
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
