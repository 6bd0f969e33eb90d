//! Validation of METADATA columns against what the table's connector declares.

use arrow::compute::can_cast_types;
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_core::connector::CHANGELOG_COLUMN;
use rainstorm_core::option::metadata_key;
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::syntax::ColumnClause;
use rainstorm_parser::types::type_sql;
use sqlparser::tokenizer::Span;

use crate::check::types::{is_ambiguous_cast, same_shape};
use crate::metadata_columns::MetadataColumns as _;

/// Checks the metadata columns of a table. `clauses` are the columns that the statement declares.
///
/// A VIRTUAL column does not matter to INSERT. It is therefore not checked if the table cannot be
/// read, or if LIKE has copied it, possibly from another connector. A query still refuses it.
pub(super) fn check_metadata(
    table: &TableDefinition,
    is_readable: bool,
    clauses: &[ColumnClause],
    whole: Span,
) -> Result<(), SqlErrors> {
    let mut errors = Vec::new();
    for column in &table.columns {
        let clause = clauses.iter().find(|clause| clause.name.value == column.name);
        let may_be_foreign = column.is_virtual() && (clause.is_none() || !is_readable);
        if let Err(error) = check_column(table, column, may_be_foreign) {
            errors.push(error.or_at(clause.map_or(whole, |clause| clause.name.span)));
        }
    }
    SqlErrors::check(errors)
}

fn check_column(
    table: &TableDefinition,
    column: &Column,
    may_be_foreign: bool,
) -> Result<(), SqlError> {
    let refused = |code, why: &str| Err(table.column_error(code, column, why));
    if metadata_key(&column.field()).is_some() {
        return refused(SqlErrorCode::InvalidStatement, "the name is reserved");
    }
    let Some(key) = column.metadata_key() else { return Ok(()) };
    let from = match table.offered(column, key) {
        Err(_) if may_be_foreign => return Ok(()),
        offered => offered?.data_type,
    };
    let to = &column.data_type;
    // Arrow would wrap a scalar in an array.
    let fits = same_shape(&from, to) && (from.is_nested() || !to.is_nested());
    if !fits || !can_cast_types(&from, to) || is_ambiguous_cast(&from, to) {
        let (from, to) = (type_sql(&from), column.type_sql());
        let why = format!("metadata '{key}' is {from}, which cannot be cast to {to}");
        return refused(SqlErrorCode::Type, &why);
    }
    if table.options.contains_key(CHANGELOG_COLUMN) && !table.has_upserts() {
        let why = "metadata is not supported with 'changelog.mode' = 'all', because a retraction \
                   would not match its row";
        return refused(SqlErrorCode::Unsupported, why);
    }
    Ok(())
}
