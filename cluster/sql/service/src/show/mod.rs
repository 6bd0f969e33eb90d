//! Statements that report on jobs and members.

pub(crate) mod analyze;
pub(crate) mod jobs;
pub mod members;
