//! The rules for a table that takes over the log of another definition, and so its stored rows.

use arrow::datatypes::DataType;
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::connector::Connector;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use sqlparser::tokenizer::Span;

/// Returns the path of a table's log, if its connector keeps one.
pub(crate) fn log_of(table: &TableDefinition) -> Option<&str> {
    table.implementation().and_then(Connector::log_directory)?;
    table.options.get("path").map(String::as_str)
}

/// Checks that `table` can read the rows of `earlier`, if they have the same log. Only DROP COLUMN
/// can remove a column, because it keeps the name from coming back with another type.
pub(super) fn check_reads_log(
    table: &TableDefinition,
    earlier: &TableDefinition,
    span: Span,
) -> Result<(), SqlError> {
    if log_of(table).is_none_or(|log| log_of(earlier) != Some(log)) {
        return Ok(());
    }
    let refuse = |name: &str, change: &str| {
        let message = format!(
            "column '{name}' cannot {change}: the table keeps the stored rows of '{}'",
            earlier.name
        );
        Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message)
            .with_help("to start without rows, DROP the table and CREATE it again"))
    };
    if let Some(name) =
        earlier.attributes.dropped_columns.iter().find(|it| physical(table, it).is_some())
    {
        return refuse(name, "be added again");
    }
    for stored in earlier.physical_columns() {
        match physical(table, &stored.name) {
            None if table.attributes.dropped_columns.contains(&stored.name) => {}
            None => return refuse(&stored.name, "be removed or renamed"),
            Some(column) if !holds(&column.data_type, &stored.data_type) => {
                let change = format!("change from {} to {}", stored.type_sql(), column.type_sql());
                return refuse(&stored.name, &change);
            }
            Some(_) => {}
        }
    }
    let may_be_null = |name: &str| physical(earlier, name).is_none_or(|it| it.nullable);
    match table.physical_columns().find(|it| !it.nullable && may_be_null(&it.name)) {
        Some(column) => refuse(&column.name, "be NOT NULL"),
        None => Ok(()),
    }
}

fn physical<'a>(table: &'a TableDefinition, name: &str) -> Option<&'a Column> {
    table.physical_columns().find(|column| column.name == name)
}

/// Returns whether a type is the stored one, or a wider integer.
fn holds(wanted: &DataType, stored: &DataType) -> bool {
    let are_integers = wanted.is_signed_integer() && stored.is_signed_integer();
    wanted == stored || (are_integers && wanted.primitive_width() > stored.primitive_width())
}
