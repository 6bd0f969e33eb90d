//! The connectors `postgres-cdc` and `jdbc`.
//!
//! Both reach the server through `connection`, find their table in its `catalog`, and exchange all
//! values in PostgreSQL's text format, which `types` converts and `copy` frames.

mod catalog;
mod cdc;
mod connection;
mod copy;
mod error;
mod jdbc;
mod types;

pub use self::cdc::PostgresCdc;
pub use self::jdbc::Jdbc;

/// The options of a table.
type Values = std::collections::BTreeMap<String, String>;
