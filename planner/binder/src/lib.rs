//! The second phase of the planner: from a query's syntax tree to a typed logical plan.
//!
//! | Module | Job |
//! | --- | --- |
//! | [`context`] | the session in which a statement is planned |
//! | [`resolve`] | looks up names |
//! | [`bind`] | builds a logical plan with DataFusion |
//! | [`check`], [`coerce`], [`normalize`] | the rules that check types, add casts and fix the meaning of comparisons |
//! | [`stream`] | derives the changelog mode, keys and watermarks of each node |
//!
//! This crate is not a public interface; `rainstorm-planner` has the released paths.
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "most items are public only for the later phases"
)]

pub mod bind;
pub mod check;
pub mod coerce;
pub mod context;
pub mod execution;
pub mod hidden_options;
pub mod infer;
pub mod inspect;
pub mod metadata_columns;
pub mod mirrored;
pub mod normalize;
pub mod options;
pub mod privileges;
pub mod python;
pub mod resolve;
pub mod samples;
pub mod stream;
pub mod system_tables;
pub mod table_options;
pub mod walk;
pub mod warnings;

// Linking the engine registers the built-in connectors and formats.
#[cfg(test)]
use rainstorm_engine as _;
