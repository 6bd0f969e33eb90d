//! Reads the rows of tables from a snapshot.

mod range;
mod scan;
mod snapshot;

pub(crate) use self::snapshot::Snapshot;
