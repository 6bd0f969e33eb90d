//! Reading Apache Parquet, with projection and predicate pushdown.

pub(crate) mod column_ids;
pub(super) mod columns;
mod direct;
pub(super) mod fetch;
pub(crate) mod intervals;
pub(crate) mod predicate;
mod pruning;
pub(crate) mod reader;
mod scan;
