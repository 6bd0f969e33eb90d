//! Follows the binary log.
//!
//! The `reader` receives events from a `position` on, and the `interpreter` divides them into
//! transactions. For each table, `changes` decodes the rows with their `layout`, `values` and `json`,
//! and follows the `statement`s that alter it. `parents` decodes the changes that set off its foreign keys.
//! `writes` finds the tables that a statement may have written without rows in the log.

mod bytes;
mod changes;
mod interpreter;
mod json;
mod layout;
mod packed;
mod parents;
mod position;
mod reader;
mod statement;
mod values;
mod writes;

pub(crate) use self::changes::ChangedRows;
pub(crate) use self::interpreter::{End, Event};
pub(crate) use self::position::LogPosition;
pub(crate) use self::reader::{Follower, Obstacle};
