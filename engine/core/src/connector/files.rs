//! What the planner knows of tables of files, which it defines if a statement names no connector.

use std::collections::BTreeMap;

use arrow::datatypes::SchemaRef;
use serde::{Deserialize, Serialize};

use super::named;
use super::registry::find;
use crate::graph::TargetRead;
use crate::{Error, Result};

type Values = BTreeMap<String, String>;

/// The connector of paths in FROM, of COPY, of materialized views and of tables that name none.
pub const DEFAULT_CONNECTOR: &str = "filesystem";
/// The option that makes a path without files an empty table.
pub const ALLOW_EMPTY: &str = "source.allow-empty";
/// The option that makes a table unbounded, and sets how often new files are looked for.
pub const MONITOR_INTERVAL: &str = "source.monitor-interval";

/// What the files of a table say about its definition.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct InferredTable {
    /// The name and the SQL type of each column. Those that only directories supply come last.
    pub columns: Vec<(String, String)>,
    /// The columns of the `column=value` directories below the table's path.
    pub partitioned_by: Vec<String>,
    /// The options that were detected. It has none that was given.
    pub options: Values,
}

/// Describes the file that COPY writes.
#[derive(Debug, Clone)]
#[non_exhaustive]
pub struct ExportSpec {
    /// The options of a table that consists of the file.
    pub options: Values,
    /// Its columns.
    pub schema: SchemaRef,
}

impl ExportSpec {
    /// Describes a file by the options of a table of the [`DEFAULT_CONNECTOR`], and by its columns.
    ///
    /// # Errors
    /// `Invalid` if an option is invalid, or the format does not support a column.
    pub fn new(options: Values, schema: SchemaRef) -> Result<Self> {
        let spec = Self { options, schema };
        let unable =
            || Error::Invalid(format!("COPY cannot write with connector '{DEFAULT_CONNECTOR}'"));
        find(DEFAULT_CONNECTOR)?.export().ok_or_else(unable)?.check_export(&spec)?;
        Ok(spec)
    }

    /// Returns the URL of the file.
    #[doc(hidden)]
    #[must_use]
    pub fn path(&self) -> &str {
        self.options.get("path").map_or("", String::as_str)
    }
}

impl TargetRead {
    /// Calls [`Connector::target_read`](super::Connector::target_read) of the [`DEFAULT_CONNECTOR`].
    #[must_use]
    pub fn of(source: &Values, target: &Values, is_batch: bool) -> Self {
        let files = named(DEFAULT_CONNECTOR);
        files.map_or(Self::Untracked, |files| files.writing().target_read(source, target, is_batch))
    }
}
