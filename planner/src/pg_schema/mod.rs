//! What PostgreSQL's catalog has in every session: its tables, types and functions, without rows and bodies.
//! Parsing and name resolution need these. `pg_catalog` has the rest.

pub(crate) mod functions;
pub(crate) mod host;
pub(crate) mod names;
pub(crate) mod tables;
pub(crate) mod types;

pub(crate) use self::functions::{
    BARE_FUNCTIONS, has_signature, is_call, is_constant, is_function, signature_lines,
};
pub(crate) use self::host::SequenceFile;
pub(crate) use self::names::{parse_name, quote};
pub(crate) use self::tables::{INFORMATION_SCHEMA, PG_CATALOG, find_table, is_virtual, table_oid};
