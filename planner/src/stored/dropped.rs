//! Finds the tables that a change of the catalog drops or replaces, and encodes them for UNDROP.

use std::sync::Arc;

use rainstorm_catalog::{Catalog, Change, DroppedTable, Namespace, TableDefinition};

use super::document::to_document;
use crate::define::chosen_directory;

/// Returns the tables whose directories are left without a user by these changes of a catalog.
#[doc(hidden)]
#[must_use]
pub fn dropped_tables(
    changes: &[(Namespace, String, Change)],
    before: &Catalog,
    after: &Catalog,
) -> Vec<DroppedTable> {
    let relations = changes.iter().filter(|(space, ..)| *space == Namespace::Relation);
    let tables = relations.filter_map(|(_, name, _)| before.exact_table(name));
    let left = |table: &Arc<TableDefinition>| {
        let directory = chosen_directory(table)?;
        let successor = after.exact_table(&table.name);
        let is_kept = successor.and_then(|new| chosen_directory(new)) == Some(directory);
        let is_own = !table.is_materialized_view() && table.generation().is_none();
        (is_own && !is_kept && after.user_of(directory).is_none())
            .then(|| dropped_table(table, directory, before))
    };
    tables.filter_map(left).collect()
}

/// Encodes a table of a catalog.
pub(crate) fn dropped_table(
    table: &Arc<TableDefinition>,
    directory: &str,
    catalog: &Catalog,
) -> DroppedTable {
    let name = &table.name;
    let access = catalog.access(Namespace::Relation, name).cloned().unwrap_or_default();
    let owner = access.owner.clone();
    let mut alone = Catalog::default();
    let schema = catalog.split(name).0;
    if alone.schema(schema).is_none() {
        alone.put_schema(schema);
    }
    alone.put_table(Arc::clone(table));
    alone.change_access(Namespace::Relation, name, |own| *own = access);
    let definition = to_document(&alone);
    DroppedTable { name: name.clone(), directory: directory.to_owned(), owner, definition }
}
