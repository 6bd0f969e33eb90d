//! The names of schemas, and the names that a catalog has for the objects in them.

/// Flink's name for Rainstorm's own catalog.
pub const DEFAULT_CATALOG: &str = "default_catalog";
/// Flink's name for the schema `public`.
pub const DEFAULT_DATABASE: &str = "default_database";

/// The schema that always exists. The names of its objects have no qualifier.
pub const PUBLIC: &str = "public";
/// The only database, which is also the schema of the system tables.
pub const DATABASE: &str = "rainstorm";
/// The schemas of the system tables.
pub const SYSTEM_SCHEMAS: [&str; 2] = [DATABASE, "information_schema"];

/// Returns whether a name means the schema `public`, in PostgreSQL's spelling or in Flink's.
pub fn is_public(schema: &str) -> bool {
    schema.eq_ignore_ascii_case(PUBLIC) || schema.eq_ignore_ascii_case(DEFAULT_DATABASE)
}

/// Returns the name that a catalog has for an object of a schema.
pub fn full_name(schema: &str, name: &str) -> String {
    if is_public(schema) { name.to_owned() } else { format!("{schema}.{name}") }
}

/// Returns the last part of a name, for naming constraints and indexes after their table.
pub fn short_name(name: &str) -> &str {
    name.split_once('.').map_or(name, |(_, short)| short)
}
