//! The table format, as Apache Iceberg's specification defines it. Nothing here does I/O.

mod avro;
pub(crate) mod datum;
pub(crate) mod deletion_vector;
pub(crate) mod manifest;
pub(crate) mod manifest_list;
pub(crate) mod metadata;
pub(crate) mod name_mapping;
pub(crate) mod partition;
pub(crate) mod schema;
pub(crate) mod update;
pub(crate) mod validation;

/// A result whose error is the reason why a file is malformed or not supported.
pub(crate) type Checked<T> = Result<T, String>;
