//! External catalogs: those of other systems, whose tables are named `catalog.database.table`.
//!
//! The options of such a catalog belong to a table that is not listed and has no real connector. So it
//! is stored, inherited by scripts, kept by jobs and protected from DROP as any input of a view is.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::DataType;
use rainstorm_core::connector::files::InferredTable;
use rainstorm_core::connector::inference::TableCatalog;
use rainstorm_core::connector::named;

use super::{Relation, TableDefinition, TableKind, undeclared};

/// Ends the name of the table that holds a catalog.
const SUFFIX: &str = " (catalog)";
/// The options of a table that have the parts of its name.
pub const CATALOG_NAME: &str = "catalog-name";
const CATALOG_DATABASE: &str = "catalog-database";
pub const CATALOG_TABLE: &str = "catalog-table";

/// The descriptions of tables, by their names and versions.
pub type ExternalTables = BTreeMap<String, InferredTable>;

/// The catalog of another system.
#[derive(Debug, Clone)]
pub struct ExternalCatalog {
    /// The name as declared.
    pub name: String,
    /// The option `type`, which is the connector of its tables.
    pub connector: String,
    /// The other options.
    pub options: BTreeMap<String, String>,
    /// In the job of a view, the tables as they were when the view was created.
    pub known: ExternalTables,
}

impl ExternalCatalog {
    pub const TYPE: &str = "type";

    /// Returns the name of the table that holds the catalog with this name.
    pub fn holder_name(name: &str) -> String {
        format!("{name}{SUFFIX}")
    }

    /// Returns the table that holds it.
    pub fn holder(&self) -> Relation {
        let mut table = self.empty_table(Self::holder_name(&self.name));
        table.columns.push(undeclared("unused", DataType::Int32));
        "catalog".clone_into(&mut table.connector);
        table.options.insert(Self::TYPE.to_owned(), self.connector.clone());
        table.kind = TableKind::Catalog(self.known.clone());
        Relation::Table(Arc::new(table))
    }

    /// Returns the table `database.table` without its columns.
    pub fn table(&self, name: &str) -> Option<TableDefinition> {
        let (database, short) = name.rsplit_once('.')?;
        let mut table = self.empty_table(format!("{}.{name}", self.name));
        table.options.insert(CATALOG_DATABASE.to_owned(), database.to_owned());
        table.options.insert(CATALOG_TABLE.to_owned(), short.to_owned());
        Some(table)
    }

    fn empty_table(&self, name: String) -> TableDefinition {
        TableDefinition {
            name,
            connector: self.connector.clone(),
            options: self.options.clone(),
            ..TableDefinition::default()
        }
    }
}

impl TableDefinition {
    pub fn holds_catalog(&self) -> bool {
        matches!(self.kind, TableKind::Catalog(_))
    }

    /// Returns the catalog that it holds, if it does.
    pub fn external_catalog(&self) -> Option<ExternalCatalog> {
        let TableKind::Catalog(known) = &self.kind else { return None };
        let (name, mut options) =
            (self.name.strip_suffix(SUFFIX)?.to_owned(), self.options.clone());
        Some(ExternalCatalog {
            name,
            connector: options.remove(ExternalCatalog::TYPE)?,
            options,
            known: known.clone(),
        })
    }

    /// Returns the kind of catalog that its connector has, if any.
    #[must_use]
    pub fn table_catalog(&self) -> Option<&'static dyn TableCatalog> {
        named(&self.connector)?.catalog()
    }

    /// Makes all builds of this view see these tables with the same columns.
    pub fn set_external_tables(&mut self, tables: &ExternalTables) {
        self.change_view(|view| view.external_tables.clone_from(tables));
    }

    pub fn external_tables(&self) -> Option<ExternalTables> {
        Some(self.view()?.external_tables.clone()).filter(|tables| !tables.is_empty())
    }
}
