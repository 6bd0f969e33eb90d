//! Tables that one source reads together, such as those in the log of one database.
//!
//! The source has one subtask, so a checkpoint has one position for all of them. Its schema has the
//! columns of every table. Each batch holds the rows of one table, and NULL for the others.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{Field, Schema, SchemaRef};

use crate::graph::request::SharedEntry;
use crate::graph::{CONTROL_COLUMNS, ScanRequest, SourceSpec};
use crate::option::{OptionError, OptionResult, OptionSubject};
use crate::time::TimestampMs;

/// The first watermark of a shared source. It says that the tables of lookups have their existing
/// rows, and it precedes the existing rows of all others. Later watermarks are commit times.
pub const LOOKUPS_READY: TimestampMs = 0;

/// What a row of a shared source does. A table has either the first two actions or the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(i8)]
pub enum RowAction {
    /// Retracts the row, of which all values are given.
    Retract = -1,
    /// Inserts the row.
    Insert = 1,
    /// Replaces the row of its key. Unchanged values come from that row, or else from the row that
    /// the previous action has deleted.
    Put = 2,
    /// Deletes the row of its key.
    Delete = 3,
    /// Deletes all rows.
    Truncate = 4,
}

/// One table of a shared source.
#[derive(Debug, Clone, PartialEq)]
pub struct SharedTable {
    /// The table's name in the query.
    pub name: String,
    /// Its options, without secrets.
    pub options: BTreeMap<String, String>,
    /// The columns that are read: physical ones, and then metadata.
    pub schema: SchemaRef,
    /// Whether lookups wait for its existing rows.
    pub is_lookup: bool,
}

impl SharedTable {
    /// Returns its columns in the source's schema, which are all nullable.
    #[must_use]
    pub fn source_fields(&self) -> Vec<Field> {
        let role = if self.is_lookup { " for lookups" } else { "" };
        let own =
            self.schema.fields().iter().map(|it| (it.name().as_str(), it.data_type().clone()));
        let field = |(name, kind)| Field::new(format!("{}{role}.{name}", self.name), kind, true);
        own.chain(CONTROL_COLUMNS).map(field).collect()
    }

    /// Makes a source read these tables.
    pub fn assign(tables: &[Self], source: &mut SourceSpec) {
        let entry = |table: &Self| -> SharedEntry {
            let columns =
                table.schema.fields().iter().map(|it| (it.name().clone(), it.is_nullable()));
            (table.name.clone(), table.options.clone(), columns.collect(), table.is_lookup)
        };
        let entries = tables.iter().map(entry).collect();
        ScanRequest::update(&mut source.options, |scan| scan.shared_tables = Some(entries));
        let fields: Vec<_> = tables.iter().flat_map(Self::source_fields).collect();
        source.schema = Arc::new(Schema::new(fields));
        source.table_schema = Arc::clone(&source.schema);
    }

    /// Returns the tables of a source, in the order of their columns.
    ///
    /// # Errors
    /// If no tables were [assigned](Self::assign) to it.
    pub fn all_of(source: &SourceSpec) -> OptionResult<Vec<Self>> {
        let list = source.request().shared_tables.ok_or_else(|| {
            let message = format!("table '{}' can be read only by a streaming job", source.table);
            OptionError::new(OptionSubject::Connector, message)
        })?;
        let mut fields = source.schema.fields().iter();
        let table = |(name, options, columns, is_lookup): SharedEntry| {
            let own = columns.into_iter().zip(fields.by_ref());
            let own =
                own.map(|((name, nulls), it)| Field::new(name, it.data_type().clone(), nulls));
            let schema = Arc::new(Schema::new(own.collect::<Vec<_>>()));
            fields.nth(CONTROL_COLUMNS.len() - 1);
            Self { name, options, schema, is_lookup }
        };
        Ok(list.into_iter().map(table).collect())
    }
}
