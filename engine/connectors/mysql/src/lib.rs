//! The connector `mysql-cdc`, for MySQL 8 and later.
//!
//! A `connection` checks the server's `settings` and reads its `catalog`. The rows of a `table` come
//! from a `copy` and from the binary `log`, whose statements `sql` reads. Both give the same values,
//! which `types` turns into columns. Positions and snapshots are sets of transactions (`gtid`).
//!
//! The `connector` offers this in two ways: as the `mirror` of a database for CREATE SOURCE, and as
//! the `source` of the tables that a job declares.

mod catalog;
mod connection;
mod connector;
mod copy;
mod error;
mod foreign_keys;
mod gtid;
mod log;
mod mirror;
mod options;
mod settings;
mod source;
mod sql;
mod stored;
mod subscription;
mod table;
mod types;

pub use connector::MysqlCdc;

type Values = std::collections::BTreeMap<String, String>;
