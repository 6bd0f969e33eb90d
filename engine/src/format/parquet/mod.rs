//! Reading Apache Parquet, with projection and predicate pushdown.

mod columns;
mod fetch;
pub(crate) mod predicate;
mod pruning;
pub(crate) mod reader;
