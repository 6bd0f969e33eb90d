//! The third phase of the planner: from a logical plan to a job graph or a batch plan.
//!
//! | Module | Job |
//! | --- | --- |
//! | [`query`] | drives the phases for one query, and chooses between streaming and batch |
//! | `analyzer` | runs the binder's rules, and those of `subquery` |
//! | `rewrite` | optimizes the plan |
//! | [`lower`] | builds the job graph |
//! | [`diagnose`] | converts DataFusion's errors |
//! | [`steps`] | the results of planning |
//!
//! This crate is not a public interface; `rainstorm-planner` has the released paths.
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "most items are public only for the later phases"
)]

pub mod analyzer;
pub mod diagnose;
pub mod differences;
pub mod explain;
pub mod expression;
pub mod indexed;
pub mod lower;
pub mod parameters;
pub mod query;
mod rejects;
pub mod rewrite;
pub mod steps;
mod subquery;
pub mod verify;
pub mod write;

// Linking the engine registers the built-in connectors and formats.
#[cfg(test)]
use rainstorm_engine as _;
