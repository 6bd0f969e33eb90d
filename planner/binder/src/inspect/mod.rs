//! Read-only questions about tables and expressions that several phases of the planner ask.

pub mod comparison;
mod fallible;
mod fields;
mod lineage;
mod names;
pub mod references;
mod timestamp_digits;

use std::collections::BTreeMap;

use datafusion::common::Column;
use datafusion::error::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use rainstorm_core::connector::{self, ConnectorContext, ConnectorInfo, SourceMode};
use rainstorm_core::graph::{ScanChanges, ScanRequest, SinkSpec, SourceSpec};
use rainstorm_core::option::{MetadataColumn, metadata_key};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use sqlparser::tokenizer::Span;

pub use self::fallible::{can_fail, node_can_fail};
pub use self::fields::{leaf, narrowed};
pub use self::lineage::{Lineage, Measure};
pub use self::names::{free_name, internal_name};
pub(crate) use self::timestamp_digits::TimestampDigits;
use rainstorm_catalog::TableDefinition;

use crate::metadata_columns::MetadataColumns as _;

/// The alias of a view below which no predicate moves that can fail.
pub const SECURITY_BARRIER: &str = "security barrier";

/// Returns the capabilities of a table's connector.
///
/// # Errors
/// `InvalidOption` if the connector rejects the table's options.
pub fn describe(table: &TableDefinition) -> Result<ConnectorInfo> {
    connector::describe(&table.connector, &table.connector_options()).map_err(|error| {
        let message = format!("table '{}': {error}", table.name);
        fail(SqlError::at(SqlErrorCode::InvalidOption, Span::empty(), message))
    })
}

/// Returns the names of a table's metadata columns in which a retraction differs from its row. For
/// the table of a scan, these are the names of fields.
pub fn varying_metadata(table: &TableDefinition) -> Vec<String> {
    metadata_columns(table, |offered| !offered.is_constant)
}

/// Returns the names of a table's metadata columns that tell equal rows of different origins apart.
pub(crate) fn origin_metadata(table: &TableDefinition) -> Vec<String> {
    metadata_columns(table, |offered| offered.is_origin)
}

fn metadata_columns(
    table: &TableDefinition,
    is_chosen: fn(&MetadataColumn) -> bool,
) -> Vec<String> {
    let chosen = table.columns.iter().filter(|column| {
        let field = column.field();
        let key = column.metadata_key().or_else(|| metadata_key(&field));
        key.and_then(|key| table.offered(column, key).ok()).is_some_and(|it| is_chosen(&it))
    });
    chosen.map(|column| column.name.clone()).collect()
}

/// Checks what only a source requires, such as a consumer group.
///
/// # Errors
/// `InvalidOption`, without a position.
pub fn check_source(spec: &SourceSpec) -> Result<()> {
    let source = connector::source(spec, &ConnectorContext::for_planning());
    source.map(drop).map_err(|error| refusal(&spec.table, &error, Span::empty()))
}

/// Checks what only a sink requires, such as a single topic.
///
/// # Errors
/// `InvalidOption` at `span`.
pub fn check_sink(spec: &SinkSpec, span: Span) -> Result<()> {
    let sink = connector::sink(spec, &ConnectorContext::for_planning());
    sink.map(drop).map_err(|error| refusal(&spec.table, &error, span))
}

fn refusal(table: &str, error: &rainstorm_core::Error, span: Span) -> DataFusionError {
    let (title, reason) = (format!("table '{table}'"), error.to_string());
    let message = if reason.contains(&title) { reason } else { format!("{title}: {reason}") };
    fail(SqlError::at(SqlErrorCode::InvalidOption, span, message))
}

/// Returns whether a predicate can be pushed down into a table's source.
pub fn enforces(table: &TableDefinition, condition: &Expr) -> bool {
    let options = table.connector_options();
    let is_metadata = |column: &Column| {
        let field = options.table_schema.field_with_name(&column.name);
        field.is_ok_and(|field| metadata_key(field).is_some())
    };
    !condition.column_refs().into_iter().any(is_metadata)
        && !table.follows_timeline()
        && connector::enforces(&table.connector, &options, condition)
}

/// Returns whether a table's sink needs the watermark of its input.
pub fn awaits_watermark(table: &TableDefinition) -> bool {
    connector::awaits_watermark(&table.connector, &table.options)
}

/// Returns whether two tables may share rows. The same files can be declared twice, and one table
/// can be a part of another.
pub fn overlap(one: &TableDefinition, other: &TableDefinition) -> bool {
    let by_place = one.connector == other.connector
        && connector::overlap(&one.connector, &one.options, &other.options);
    // An unbounded scan of a log runs beside the writer of its own table.
    by_place || (one == other && describe(one).is_ok_and(|info| info.bounded))
}

/// Returns the options for reading a table, with its request and with those that follow from declared
/// column lengths.
pub fn source_options(table: &TableDefinition) -> BTreeMap<String, String> {
    let mut options = table.options.clone();
    ScanRequest::update(&mut options, |scan| {
        scan.data_identity = connector::data_identity(&table.connector, &table.options);
        if table.emits_changes() {
            scan.changes = scan.changes.or(Some(ScanChanges::WholeRows));
        }
        // The stored relation does not know a key that ALTER TABLE has added.
        let has_added_key = table.follows_timeline() && !table.added_key().is_empty();
        if has_added_key || table.source_mode() == Some(SourceMode::Upsert) {
            scan.primary_key = table.connector_options().primary_key;
        }
    });
    let Some(connector) = table.implementation() else { return options };
    for column in table.physical_columns() {
        if let Some(length) = column.sql_type.length() {
            connector.add_declared_length(&mut options, &column.name, length);
        }
    }
    options
}
