//! The first phase of the planner: from SQL text to statements.
//!
//! | Module | Job |
//! | --- | --- |
//! | [`prepared`] | binds the parameters of a client's statement, and finds its shape |
//! | [`parse`] | splits a script, and parses its statements |
//! | [`syntax`] | the statements |
//! | [`settings`] | the settings that SET changes |
//! | [`error`] | the errors of all phases |
//!
//! This crate is not a public interface; `rainstorm-planner` has the released paths.
#![allow(
    missing_docs,
    clippy::missing_errors_doc,
    clippy::missing_panics_doc,
    reason = "most items are public only for the later phases"
)]

pub mod error;
pub mod hint;
pub mod interval;
pub mod parse;
pub mod passwords;
pub mod pg_schema;
pub mod prepared;
pub mod settings;
pub mod syntax;
pub mod transaction;
pub mod types;
pub mod users;
pub mod visit;
