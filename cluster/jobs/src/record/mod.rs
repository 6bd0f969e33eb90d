//! The durable record of a named job.

pub mod history;
pub mod run;
pub mod submitted;
