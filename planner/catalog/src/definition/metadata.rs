//! METADATA columns, and the forms of a table in which its connector reads and writes them.
//!
//! A connector sees each key once, as a field after the physical columns that has the connector's
//! type. The binder and INSERT cast between those fields and the declared columns.

use rainstorm_core::connector::{self, Connector};
use rainstorm_core::option::{MetadataColumn, metadata_field_name};

use super::{Column, ColumnKind, TableDefinition, undeclared};

/// The METADATA clause of a column.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Metadata {
    /// The key after FROM. Without it, the column's name is the key.
    pub from: Option<String>,
    /// VIRTUAL: whether INSERT leaves the column out.
    pub is_virtual: bool,
}

impl Metadata {
    /// Creates the clause.
    #[doc(hidden)]
    pub fn new(from: Option<String>, is_virtual: bool) -> Self {
        Self { from, is_virtual }
    }
}

impl Column {
    /// Returns the key of a metadata column.
    #[doc(hidden)]
    pub fn metadata_key(&self) -> Option<&str> {
        let ColumnKind::Metadata(metadata) = &self.kind else { return None };
        Some(metadata.from.as_deref().unwrap_or(&self.name))
    }

    /// Returns whether this is a VIRTUAL metadata column.
    #[doc(hidden)]
    pub fn is_virtual(&self) -> bool {
        matches!(self.kind, ColumnKind::Metadata(Metadata { is_virtual: true, .. }))
    }

    /// Returns the key of a metadata column that INSERT writes.
    #[doc(hidden)]
    pub fn written_key(&self) -> Option<&str> {
        self.metadata_key().filter(|_| !self.is_virtual())
    }
}

impl TableDefinition {
    /// Returns the table's connector, if this process has it.
    pub fn implementation(&self) -> Option<&'static dyn Connector> {
        connector::named(&self.connector)
    }

    /// Returns the table as INSERT sees it: the metadata columns that it writes are physical.
    pub fn for_insert(&self) -> Self {
        let mut table = self.clone();
        for column in table.columns.iter_mut().filter(|column| column.written_key().is_some()) {
            column.kind = ColumnKind::Physical;
        }
        table
    }

    /// Returns the metadata column that INSERT writes to a field of the sink.
    pub fn writer_of(&self, field: &str) -> Option<&Column> {
        let is_field = |key: &str| metadata_field_name(key) == field;
        self.columns.iter().find(|column| column.written_key().is_some_and(is_field))
    }

    pub fn without_metadata(&self) -> Self {
        let mut table = self.clone();
        table.columns.retain(|column| column.metadata_key().is_none());
        table
    }

    /// Appends the field for a key. Returns false if the table already has it.
    pub fn add_field(&mut self, offered: &MetadataColumn) -> bool {
        let name = metadata_field_name(&offered.key);
        let is_new = self.columns.iter().all(|column| column.name != name);
        if is_new {
            self.columns.push(undeclared(&name, offered.data_type.clone()));
        }
        is_new
    }
}
