//! `pg_catalog` and `information_schema`, as virtual tables, and the functions that go with them.
//!
//! Each statement gets a [`Snapshot`] of its session. The rows of a table are made from that after
//! optimization, when its columns and filters are known. Rows and functions exist only in the leader's
//! memory, so their queries run there, in batch mode.
//!
//! - `snapshot`, `objects`, `columns`: what a session sees, with PostgreSQL's ids
//! - `rows`, `scan`, `demand`: the rows of the tables, their place in a plan, and which of them it can use
//! - `functions`: the functions; a [`Host`] runs those that have effects
//! - `spelling`, `dump`: definitions in PostgreSQL's SQL, and what `pg_dump` needs

mod columns;
mod demand;
mod dump;
mod functions;
mod objects;
mod privileges;
mod rows;
mod scan;
pub mod settings;
mod snapshot;
mod spelling;
mod value;

pub use rainstorm_binder::context::client::Client;
pub use rainstorm_parser::pg_schema::host::{
    Activity, AdvisoryLock, Host, HostResult, Interrupted, ListedStatement, SequenceFile,
    StatementTotals,
};
use rainstorm_parser::pg_schema::{INFORMATION_SCHEMA, PG_CATALOG, parse_name};

pub(crate) use self::snapshot::Snapshot;
pub use self::snapshot::{CONNECTED_AS, POSTGRES_PORT};
