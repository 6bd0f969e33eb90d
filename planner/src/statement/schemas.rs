//! The built-in schemas, and the names of objects in a schema.

use super::DEFAULT_DATABASE;

/// The schema that always exists. The names of its objects have no qualifier.
pub(crate) const PUBLIC: &str = "public";
/// The only database, which is also the schema of the system tables.
pub(crate) const DATABASE: &str = "rainstorm";
/// The schemas of the system tables.
pub(crate) const SYSTEM_SCHEMAS: [&str; 2] = [DATABASE, "information_schema"];

/// Returns whether a name means the schema `public`, in PostgreSQL's spelling or in Flink's.
pub(crate) fn is_public(schema: &str) -> bool {
    schema.eq_ignore_ascii_case(PUBLIC) || schema.eq_ignore_ascii_case(DEFAULT_DATABASE)
}

/// Returns the name that a catalog has for an object of a schema.
pub(crate) fn full_name(schema: &str, name: &str) -> String {
    if is_public(schema) { name.to_owned() } else { format!("{schema}.{name}") }
}

/// Returns the last part of a name, for naming constraints and indexes after their table.
pub(crate) fn short_name(name: &str) -> &str {
    name.split_once('.').map_or(name, |(_, short)| short)
}
