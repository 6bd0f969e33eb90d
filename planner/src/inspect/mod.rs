//! Read-only questions about tables and expressions that several phases of the planner ask.

pub(crate) mod comparison;
mod fields;
mod lineage;
mod names;
mod timestamp_digits;

use std::collections::BTreeMap;

use datafusion::error::Result;
use datafusion::logical_expr::Expr;
use rainstorm_engine::connector::ConnectorInfo;
use rainstorm_engine::connector::datagen::FIELD_OPTIONS_PREFIX;
use rainstorm_engine::connector::{self};
use rainstorm_engine::connector::{PRIMARY_KEY, SourceMode};
use rainstorm_engine::graph::EMITS_CHANGES;
use rainstorm_engine::option::metadata_field_name;
use sqlparser::tokenizer::Span;

pub(crate) use self::fields::{leaf, narrowed};
pub(crate) use self::lineage::{Lineage, Measure};
pub(crate) use self::names::{free_name, internal_name};
pub(crate) use self::timestamp_digits::TimestampDigits;
use crate::catalog::TableDefinition;
use crate::error::{SqlError, SqlErrorCode, fail};
use crate::types::declared_length;

/// Returns the capabilities of a table's connector.
///
/// # Errors
/// `InvalidOption` if the connector rejects the table's options.
pub(crate) fn describe(table: &TableDefinition) -> Result<ConnectorInfo> {
    connector::describe(&table.connector, &table.connector_options()).map_err(|error| {
        let message = format!("table '{}': {error}", table.name);
        fail(SqlError::at(SqlErrorCode::InvalidOption, Span::empty(), message))
    })
}

/// Returns the names of a table's metadata fields in which a retraction differs from its row.
pub(crate) fn varying_metadata(table: &TableDefinition) -> Vec<String> {
    let known = connector::named(&table.connector).map(|it| it.metadata(&table.options));
    let varying = known.into_iter().flatten().filter(|column| !column.is_constant);
    let schema = table.physical_schema();
    let names = varying.map(|column| metadata_field_name(&column.key));
    names.filter(|name| schema.column_with_name(name).is_some()).collect()
}

/// Returns whether a predicate can be pushed down into a table's source.
pub(crate) fn enforces(table: &TableDefinition, condition: &Expr) -> bool {
    connector::enforces(&table.connector, &table.connector_options(), condition)
}

/// Returns whether a table's sink needs the watermark of its input.
pub(crate) fn awaits_watermark(table: &TableDefinition) -> bool {
    connector::awaits_watermark(&table.connector, &table.options)
}

/// Returns whether two tables may share rows. The same files can be declared twice, and one table
/// can be a part of another.
pub(crate) fn overlap(one: &TableDefinition, other: &TableDefinition) -> bool {
    let by_place = one.connector == other.connector
        && connector::overlap(&one.connector, &one.options, &other.options);
    by_place || one == other
}

/// Returns the options for reading a table. For `datagen` they include the declared column lengths.
pub(crate) fn source_options(table: &TableDefinition) -> BTreeMap<String, String> {
    let mut options = table.options.clone();
    if table.emits_changes() {
        options.insert(EMITS_CHANGES.to_owned(), String::new());
    }
    if table.source_mode() == Some(SourceMode::Upsert) {
        let key = table.connector_options().primary_key;
        let key: Vec<String> = key.iter().map(ToString::to_string).collect();
        options.insert(PRIMARY_KEY.to_owned(), key.join(";"));
    }
    if table.connector == "datagen" {
        for column in table.physical_columns() {
            if let Some(length) = declared_length(&column.declared) {
                let key = |option| format!("{FIELD_OPTIONS_PREFIX}{}.{option}", column.name);
                if options.get(&key("kind")).is_none_or(|kind| kind != "sequence") {
                    options.entry(key("length")).or_insert_with(|| length.to_string());
                }
            }
        }
    }
    options
}
