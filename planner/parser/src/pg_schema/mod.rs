//! The fixed contents of PostgreSQL's catalog: its tables, types and functions, without rows and bodies.
//! Parsing and name resolution need these. `pg_catalog` has the rest.

pub mod functions;
pub mod host;
pub mod names;
pub mod tables;

pub use rainstorm_catalog::postgres_types as types;

pub(crate) use self::functions::has_signature;
pub use self::functions::{BARE_FUNCTIONS, is_call, is_constant, is_function, signature_lines};
pub use self::host::SequenceFile;
pub use self::names::{parse_name, quote};
pub use self::tables::{INFORMATION_SCHEMA, PG_CATALOG, find_table, is_virtual, table_oid};
