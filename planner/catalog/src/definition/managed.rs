//! Tells which tables are managed relations, whose changes are on the leader's timeline.

use std::sync::Arc;

use rainstorm_core::connector::files::{DEFAULT_CONNECTOR, MONITOR_INTERVAL};
use rainstorm_core::connector::stored_columns::recorded_fill;
use rainstorm_core::connector::timeline::{
    DIRECTORY, Definition, ManagedScan, Reads, is_managed_directory,
};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, view_errors};
use rainstorm_core::format::message::MessageFormat;
use rainstorm_core::format::message_format;
use rainstorm_core::graph::ScanRequest;

use super::{Column, TableDefinition, stored_sink_of, undeclared};

/// The column with the row kinds in the files of a managed relation with a key.
const KIND_COLUMN: &str = "_change";

impl TableDefinition {
    /// Describes its storage if it is a table without a connector, an `http` table, or the served
    /// build of a view.
    #[must_use]
    pub fn managed(&self) -> Option<Arc<Definition>> {
        if let Some(mark) = self.scan_mark() {
            return Some(mark.relation);
        }
        let path = self.options.get("path")?;
        if view_errors::view_url(path).is_some() {
            return self.managed_errors().map(Arc::new);
        }
        if self.implementation()?.log_directory().is_some() {
            return Some(Arc::new(self.as_log(path)));
        }
        if !is_managed_directory(path) || !(self.is_materialized_view() || self.has_rows_of(path)) {
            return None;
        }
        Definition::of_sink(&stored_sink_of(&self.stored())).map(Arc::new)
    }

    /// Leaves out the options that say how rows are accepted and kept, which may change at any time.
    fn as_log(&self, path: &str) -> Definition {
        Definition {
            name: self.name.clone(),
            options: [("path".to_owned(), path.to_owned())].into(),
            schema: self.physical_schema(),
            key: Vec::new(),
            partition_by: Vec::new(),
            kind_column: None,
            is_log: true,
        }
    }

    /// Returns whether a table in a managed directory declares the rows that belong to that
    /// directory, and not just its files.
    fn has_rows_of(&self, path: &str) -> bool {
        let parts: Vec<_> = path[DIRECTORY.len() + 1..].split('-').collect();
        // The second part of a table's directory is a run, and that of a view's is its name.
        let is_view = parts[0] == "view" && parts[2].len() >= 12;
        let declares_kind = || self.physical_columns().any(|column| column.name == KIND_COLUMN);
        let format = self.options.get("format").and_then(|it| message_format("format", it).ok());
        let has_changes = if self.options.contains_key(CHANGELOG_COLUMN) {
            !self.has_upserts()
        } else {
            format.is_some_and(MessageFormat::has_changes)
                || (parts[0] != self.name && declares_kind())
        };
        !is_view && !has_changes
    }

    /// Returns whether a view reads it by ticks. A view polls the files of any other table that it
    /// follows.
    #[must_use]
    pub fn is_ticked(&self) -> bool {
        self.managed().is_some_and(|relation| relation.is_log || !self.has_metadata())
    }

    /// Returns whether a temporal join can read the earlier rows of its keys. Only its files have
    /// those: the timeline keeps net changes.
    #[must_use]
    pub fn has_versions(&self) -> bool {
        self.has_upserts() && self.watermark.is_some()
    }

    pub fn has_metadata(&self) -> bool {
        self.columns.iter().any(|column| column.metadata_key().is_some())
    }

    /// Returns a table whose scan reads the rows of a relation, with any hidden key.
    #[must_use]
    pub fn of_rows(relation: &Arc<Definition>) -> Self {
        Self { temporary: true, ..Self::declaring(relation) }
            .marked(Arc::clone(relation), Reads::Rows)
    }

    /// Returns a table with the columns, the key and the options of a relation.
    pub(crate) fn declaring(relation: &Definition) -> Self {
        let fields = relation.schema.fields();
        let names =
            |columns: &[usize]| columns.iter().map(|it| fields[*it].name().clone()).collect();
        let columns = fields.iter().map(|field| Column {
            nullable: field.is_nullable(),
            ..undeclared(field.name(), field.data_type().clone())
        });
        let mut table = Self {
            name: relation.name.clone(),
            columns: columns.collect(),
            primary_key: names(&relation.key),
            partitioned_by: names(&relation.partition_by),
            connector: DEFAULT_CONNECTOR.to_owned(),
            options: relation.options.clone(),
            ..Self::default()
        };
        for field in fields {
            table.set_fill(field.name(), recorded_fill(field).map(str::to_owned));
        }
        table
    }

    /// Returns whether its rows are posted to a log, as those of an `http` table are.
    pub fn is_log(&self) -> bool {
        self.implementation().is_some_and(|connector| connector.log_directory().is_some())
    }

    /// Returns the table with the mark of its scan. Unless that reads lines, the table has plain rows.
    pub fn marked(mut self, relation: Arc<Definition>, reads: Reads) -> Self {
        if !reads.has_lines() && !relation.is_log {
            self.options.retain(|key, _| match key.as_str() {
                CHANGELOG_COLUMN | CHANGELOG_MODE => false,
                MONITOR_INTERVAL => reads == Reads::Cursor,
                _ => true,
            });
            ScanRequest::update(&mut self.options, |scan| scan.last_removal = None);
            for column in &mut self.columns {
                let stored = relation.schema.field_with_name(&column.name);
                column.nullable |= stored.is_ok_and(arrow::datatypes::Field::is_nullable);
            }
        }
        if reads.has_weights() && relation.key.is_empty() {
            // The key of a source of changes must be unique, and this one is only declared.
            self.primary_key.clear();
        }
        let indexes = if reads == Reads::Rows { self.index_columns() } else { Vec::new() };
        ManagedScan { relation, reads, indexes, files: None }.add_to(&mut self.options);
        self
    }
}
