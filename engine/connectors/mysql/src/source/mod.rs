//! The source of the tables that a job declares.
//!
//! One source reads all of a job's tables from a database, as one split with a `position`. On the
//! master, the `enumerator` checks the `declared` tables. On a worker, the `reader` runs a `session`,
//! which copies a snapshot and then follows the log.

mod declared;
mod enumerator;
mod position;
mod reader;
mod session;

pub(crate) use self::declared::{COMMIT_TIME, DATABASE_NAME, TABLE_NAME};
pub(crate) use self::enumerator::LogEnumerator;
