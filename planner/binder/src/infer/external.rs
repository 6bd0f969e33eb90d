//! The tables of external catalogs, whose columns are looked up for each script.

use std::sync::Arc;

use rainstorm_catalog::{CATALOG_TABLE, TableDefinition};
use rainstorm_core::connector::data_identity;
use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::connector::inference::{CONNECTOR, PRIMARY_KEY};
use rainstorm_parser::error::{SqlError, SqlErrors};
use rainstorm_parser::syntax::TableOption;
use sqlparser::ast::Ident;

use super::{add_found, scope};
use crate::context::Session;

/// Returns the table that `catalog.database.table` stands for. The caller checks the user's rights.
///
/// # Errors
/// If the catalog cannot describe it.
#[doc(hidden)]
pub fn external_table(
    session: &Session,
    name: &Ident,
    hint: &[TableOption],
) -> Result<Option<TableDefinition>, SqlErrors> {
    let Some((catalog, table)) = session.external_table(&name.value) else { return Ok(None) };
    let mut table = table.with_options(hint);
    let identity = data_identity(&table.connector, &table.options).unwrap_or_default();
    let key = format!("{} ({identity})", table.name);
    let found = match catalog.known.get(&key) {
        Some(known) => known.clone(),
        None => describe(&table).map_err(|error| error.or_at(name.span))?,
    };
    scope::note_external(key, &found);
    table.partitioned_by.clone_from(&found.partitioned_by);
    add_found(&mut table, found, name.span)?;
    Ok(Some(table))
}

/// Like [`external_table`], for a name in FROM. The binder finds it with [`registered`](super::registered).
///
/// # Errors
/// If the catalog cannot describe it.
pub(crate) fn external_input(
    session: &Session,
    name: &Ident,
    hint: &[TableOption],
) -> Result<Option<Arc<TableDefinition>>, SqlErrors> {
    // A query may be resolved twice, and has a numbered name then if the table has several hints.
    let is_numbered = |table: &Arc<TableDefinition>| {
        table.options.get(CATALOG_TABLE).is_some_and(|short| !table.name.ends_with(short))
    };
    if let Some(table) = scope::registered(&name.value).filter(is_numbered) {
        return Ok(Some(table));
    }
    // Other writers need not keep the key unique, so no plan may rely on it.
    let without_key = |table| TableDefinition { primary_key: Vec::new(), ..table };
    Ok(external_table(session, name, hint)?.map(without_key).map(scope::register))
}

/// Asks the system of a table for its columns. An earlier statement of the script may have yet to create it.
fn describe(table: &TableDefinition) -> Result<InferredTable, SqlError> {
    let mut request = table.options.clone();
    request.insert(CONNECTOR.to_owned(), table.connector.clone());
    scope::infer(&request).or_else(|error| as_written(table).ok_or(error))
}

/// Describes a table of an external catalog as an earlier statement writes it.
pub(super) fn as_written(table: &TableDefinition) -> Option<InferredTable> {
    let written = scope::written_in_catalog(table)?;
    let mut found = InferredTable::default();
    found.columns.extend(written.physical_columns().map(|it| (it.name.clone(), it.type_sql())));
    found.partitioned_by.clone_from(&written.partitioned_by);
    if !written.primary_key.is_empty() {
        found.options.insert(PRIMARY_KEY.to_owned(), written.primary_key.join(";"));
    }
    Some(found)
}
