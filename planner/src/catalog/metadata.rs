//! METADATA columns, and the forms of a table in which its connector reads and writes them.
//!
//! A connector sees each key once, as a field after the physical columns that has the connector's
//! type. The binder and INSERT cast between those fields and the declared columns.

use rainstorm_core::connector::{self, Connector};
use rainstorm_core::option::{MetadataColumn, metadata_field_name};
use sqlparser::tokenizer::Span;

use super::{Column, ColumnKind, TableDefinition, undeclared};
use crate::error::{SqlError, SqlErrorCode, suggest};
use crate::statement::Metadata;

impl Column {
    /// Returns the key of a metadata column.
    pub(crate) fn metadata_key(&self) -> Option<&str> {
        let ColumnKind::Metadata(metadata) = &self.kind else { return None };
        Some(metadata.from.as_deref().unwrap_or(&self.name))
    }

    /// Returns whether this is a VIRTUAL metadata column.
    pub(crate) fn is_virtual(&self) -> bool {
        matches!(self.kind, ColumnKind::Metadata(Metadata { is_virtual: true, .. }))
    }

    /// Returns the key of a metadata column that INSERT writes.
    fn written_key(&self) -> Option<&str> {
        self.metadata_key().filter(|_| !self.is_virtual())
    }
}

impl TableDefinition {
    /// Returns the table's connector, if this process has it.
    pub(crate) fn implementation(&self) -> Option<&'static dyn Connector> {
        connector::named(&self.connector)
    }

    /// Returns what the connector declares for the key of a metadata column.
    ///
    /// # Errors
    /// `InvalidOption`, without a position, if the connector has no such key.
    pub(crate) fn offered(&self, column: &Column, key: &str) -> Result<MetadataColumn, SqlError> {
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

    /// Returns an error about a column, without a position.
    pub(crate) fn column_error(&self, code: SqlErrorCode, column: &Column, why: &str) -> SqlError {
        let message = format!("column '{}' of table '{}': {why}", column.name, self.name);
        SqlError::at(code, Span::empty(), message)
    }

    /// Returns the table as its source produces it, with fields in place of metadata columns.
    ///
    /// # Errors
    /// As [`offered`](Self::offered).
    pub(crate) fn for_source(&self) -> Result<Self, SqlError> {
        let mut table = self.without_metadata();
        for column in &self.columns {
            let Some(key) = column.metadata_key() else { continue };
            table.add_field(&self.offered(column, key)?);
        }
        Ok(table)
    }

    /// Returns the table as its sink accepts it, with fields in place of the metadata columns that
    /// are not VIRTUAL.
    ///
    /// # Errors
    /// If the connector cannot write one of them, or two have the same key.
    pub(crate) fn for_sink(&self) -> Result<Self, SqlError> {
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

    /// Returns the table as INSERT sees it: the metadata columns that it writes are physical.
    pub(crate) fn for_insert(&self) -> Self {
        let mut table = self.clone();
        for column in table.columns.iter_mut().filter(|column| column.written_key().is_some()) {
            column.kind = ColumnKind::Physical;
        }
        table
    }

    /// Returns the metadata column that INSERT writes to a field of the [sink](Self::for_sink).
    pub(crate) fn writer_of(&self, field: &str) -> Option<&Column> {
        let is_field = |key: &str| metadata_field_name(key) == field;
        self.columns.iter().find(|column| column.written_key().is_some_and(is_field))
    }

    fn without_metadata(&self) -> Self {
        let mut table = self.clone();
        table.columns.retain(|column| column.metadata_key().is_none());
        table
    }

    /// Appends the field for a key. Returns false if the table already has it.
    fn add_field(&mut self, offered: &MetadataColumn) -> bool {
        let name = metadata_field_name(&offered.key);
        let is_new = self.columns.iter().all(|column| column.name != name);
        if is_new {
            self.columns.push(undeclared(&name, offered.data_type.clone()));
        }
        is_new
    }
}
