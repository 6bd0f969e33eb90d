//! The results of inference for one script.
//!
//! A job is planned again when it is resumed or rescaled. Its files may have changed by then, but
//! its columns must not.

use rainstorm_base::format::Format;
use rainstorm_core::{Error, Result};
use serde::{Deserialize, Serialize};

use super::InferredTable;
use super::sample::Values;

const FORMAT: Format = Format::new("inferred tables", 1).with_field("format");

/// Inferred tables by the options that they were inferred from.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InferredTables(Vec<Entry>);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Entry {
    request: Values,
    table: InferredTable,
}

#[derive(Deserialize)]
struct Stored {
    tables: Vec<Entry>,
}

impl InferredTables {
    /// Returns the table that was inferred from these options.
    #[must_use]
    pub fn get(&self, options: &Values) -> Option<&InferredTable> {
        self.0.iter().find(|entry| entry.request == *options).map(|entry| &entry.table)
    }

    /// Records a table, unless these options already have one.
    pub fn insert(&mut self, options: &Values, table: &InferredTable) {
        if self.get(options).is_none() {
            self.0.push(Entry { request: options.clone(), table: table.clone() });
        }
    }

    /// Returns the tables as versioned JSON, or the empty string if there are none.
    #[must_use]
    pub fn to_json(&self) -> String {
        if self.0.is_empty() {
            return String::new();
        }
        serde_json::json!({ "format": FORMAT.version(), "tables": self.0 }).to_string()
    }

    /// Parses the output of [`to_json`](Self::to_json).
    ///
    /// # Errors
    /// `Restore` if it is malformed or has a newer format.
    pub fn from_json(json: &str) -> Result<Self> {
        if json.is_empty() {
            return Ok(Self::default());
        }
        let stored = FORMAT.decode::<Stored>(json.as_bytes());
        stored
            .map(|it| Self(it.tables))
            .map_err(|error| Error::restore("the inferred tables", error))
    }
}
