//! PostgreSQL's text forms of values, which its dialect and its protocol share.

pub mod array;
pub mod label;
pub mod number;
pub mod time;
pub mod uuid;
