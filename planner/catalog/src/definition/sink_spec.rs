//! Describes the sink that writes a table.

use rainstorm_core::OperatorId;
use rainstorm_core::connector::data_identity;
use rainstorm_core::connector::files::DEFAULT_CONNECTOR;
use rainstorm_core::connector::timeline::is_managed_directory;
use rainstorm_core::graph::{ChangelogMode, OverwriteClause, SinkRequest, SinkSpec, SinkTarget};
use rainstorm_core::results::Description;

use rainstorm_core::wording::type_sql;

use super::{Column, TableDefinition};

impl TableDefinition {
    /// Describes its files, if it is a table of files. The catalog describes a managed relation.
    #[doc(hidden)]
    pub fn description(&self) -> Option<Description> {
        let path = self.options.get("path").filter(|_| self.connector == DEFAULT_CONNECTOR)?;
        if is_managed_directory(path) {
            return None;
        }
        let described = |column: &Column| {
            let sql = if column.sql_type.is_logical() {
                column.type_sql()
            } else {
                type_sql(&column.data_type)
            };
            (column.name.clone(), sql)
        };
        let columns = self.physical_columns().map(described).collect();
        Some(Description::new(columns, &self.partitioned_by, &self.primary_key, &self.options))
    }
}

/// Returns the sink of an append-only table.
pub fn sink_of(table: &TableDefinition, overwrite: Option<&OverwriteClause>) -> SinkSpec {
    described_sink_of(table, overwrite, table.description().as_ref())
}

fn described_sink_of(
    table: &TableDefinition,
    overwrite: Option<&OverwriteClause>,
    description: Option<&Description>,
) -> SinkSpec {
    let mut options = table.connector_options();
    SinkRequest::update(&mut options.options, |sink| {
        sink.description = description.map(Description::to_json);
        sink.data_identity = data_identity(&table.connector, &table.options);
        sink.overwrite = overwrite.cloned().unwrap_or_default();
        if table.implementation().is_some_and(|connector| connector.document_store().is_some()) {
            let columns = table.physical_columns().enumerate();
            let json = columns.filter(|(_, column)| column.sql_type.leaf().is_json());
            sink.json_columns = json.map(|(index, _)| index).collect();
        }
    });
    SinkSpec {
        id: OperatorId(0),
        table: table.name.clone(),
        target: SinkTarget::Connector {
            connector: table.connector.clone(),
            options: options.options,
            overwrite: overwrite.is_some(),
            partition_by: options.partition_by,
            primary_key: options.primary_key,
        },
        // Use the table's schema, which may be NOT NULL where the query's is nullable.
        schema: table.stored_schema(),
        changelog: ChangelogMode::AppendOnly,
        upsert_key: None,
    }
}

/// Returns the sink that appends to a table what it stores: its rows, or the lines of its changelog.
pub fn stored_sink_of(table: &TableDefinition) -> SinkSpec {
    lines_sink_of(table, None)
}

/// Returns the sink of a table's lines. The sink of an upsert table knows the key, which compaction
/// needs.
pub fn lines_sink_of(table: &TableDefinition, overwrite: Option<&OverwriteClause>) -> SinkSpec {
    let Some(mut lines) = table.lines() else { return sink_of(table, overwrite) };
    if table.has_upserts() {
        lines.primary_key.clone_from(&table.primary_key);
    }
    described_sink_of(&lines, overwrite, table.description().as_ref())
}
