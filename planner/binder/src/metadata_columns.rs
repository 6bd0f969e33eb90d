//! Checks the METADATA columns of a table against what its connector offers.

use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::option::MetadataColumn;
use rainstorm_parser::error::{SqlError, SqlErrorCode, suggest};
use sqlparser::tokenizer::Span;

/// The forms of a table in which its connector reads and writes metadata.
pub trait MetadataColumns: Sized {
    /// Returns what the connector declares for the key of a metadata column.
    ///
    /// # Errors
    /// `InvalidOption`, without a position, if the connector has no such key.
    fn offered(&self, column: &Column, key: &str) -> Result<MetadataColumn, SqlError>;

    /// Returns an error about a column, without a position.
    fn column_error(&self, code: SqlErrorCode, column: &Column, why: &str) -> SqlError;

    /// Returns the table as its source produces it, with fields in place of metadata columns.
    ///
    /// # Errors
    /// As [`offered`](Self::offered).
    fn for_source(&self) -> Result<Self, SqlError>;

    /// Returns the table as its sink accepts it, with fields in place of the metadata columns that
    /// are not VIRTUAL.
    ///
    /// # Errors
    /// If the connector cannot write one of them, or two have the same key.
    fn for_sink(&self) -> Result<Self, SqlError>;
}

impl MetadataColumns for TableDefinition {
    fn offered(&self, column: &Column, key: &str) -> Result<MetadataColumn, SqlError> {
        let all = self.implementation().map_or_else(Vec::new, |it| it.metadata(&self.options));
        if let Some(found) = all.iter().find(|offered| offered.key == key) {
            return Ok(found.clone());
        }
        let keys: Vec<&str> = all.iter().map(|offered| offered.key.as_str()).collect();
        let detail = match keys.as_slice() {
            [] => "no metadata".to_owned(),
            keys => format!("no metadata '{key}', only {}", keys.join(", ")),
        };
        let message = format!("connector '{}' has {detail}", self.connector);
        let error = self.column_error(SqlErrorCode::InvalidOption, column, &message);
        Err(error.with_suggestion(suggest(key, keys)))
    }

    fn column_error(&self, code: SqlErrorCode, column: &Column, why: &str) -> SqlError {
        let message = format!("column '{}' of table '{}': {why}", column.name, self.name);
        SqlError::at(code, Span::empty(), message)
    }

    fn for_source(&self) -> Result<Self, SqlError> {
        let mut table = self.without_metadata();
        for column in &self.columns {
            let Some(key) = column.metadata_key() else { continue };
            table.add_field(&self.offered(column, key)?);
        }
        Ok(table)
    }

    fn for_sink(&self) -> Result<Self, SqlError> {
        let mut table = self.without_metadata();
        for column in &self.columns {
            let Some(key) = column.written_key() else { continue };
            let offered = self.offered(column, key)?;
            let why = if !offered.is_writable {
                format!("metadata '{key}' can only be read")
            } else if !table.add_field(&offered) {
                format!("another column writes metadata '{key}' too")
            } else {
                continue;
            };
            let error = self.column_error(SqlErrorCode::InvalidStatement, column, &why);
            return Err(error.with_help("declare the column VIRTUAL, so that INSERT leaves it out"));
        }
        Ok(table)
    }
}
