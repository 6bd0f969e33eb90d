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

use super::attributes::{CATALOG, EXTERNAL_TABLES};
use super::{Catalog, Materialization, Relation, TableDefinition, undeclared};

/// Ends the name of the table that holds a catalog.
const SUFFIX: &str = " (catalog)";
/// The options of a table that have the parts of its name.
pub(crate) const CATALOG_NAME: &str = "catalog-name";
const CATALOG_DATABASE: &str = "catalog-database";
pub(crate) const CATALOG_TABLE: &str = "catalog-table";

/// The descriptions of tables, by their names and versions.
pub(crate) type ExternalTables = BTreeMap<String, InferredTable>;

/// The catalog of another system.
#[doc(hidden)]
#[derive(Debug, Clone)]
pub struct ExternalCatalog {
    /// The name as declared.
    pub name: String,
    /// The option `type`, which is the connector of its tables.
    pub connector: String,
    /// The other options.
    pub options: BTreeMap<String, String>,
    /// In the job of a view, the tables as they were when the view was created.
    pub(crate) known: ExternalTables,
}

impl ExternalCatalog {
    pub(crate) const TYPE: &str = "type";

    /// Returns the name of the table that holds the catalog with this name.
    pub(crate) fn holder_name(name: &str) -> String {
        format!("{name}{SUFFIX}")
    }

    /// Returns the table that holds it.
    pub(crate) fn holder(&self) -> Relation {
        let mut table = self.empty_table(Self::holder_name(&self.name));
        table.columns.push(undeclared("unused", DataType::Int32));
        "catalog".clone_into(&mut table.connector);
        table.options.insert(Self::TYPE.to_owned(), self.connector.clone());
        table.set_attribute(CATALOG, Some(&self.known));
        Relation::Table(Arc::new(table))
    }

    /// Returns the table `database.table` without its columns.
    pub(crate) fn table(&self, name: &str) -> Option<TableDefinition> {
        let (database, short) = name.rsplit_once('.')?;
        let mut table = self.empty_table(format!("{}.{name}", self.name));
        table.options.insert(CATALOG_DATABASE.to_owned(), database.to_owned());
        table.options.insert(CATALOG_TABLE.to_owned(), short.to_owned());
        Some(table)
    }

    fn empty_table(&self, name: String) -> TableDefinition {
        TableDefinition {
            name,
            columns: Vec::new(),
            watermark: None,
            primary_key: Vec::new(),
            partitioned_by: Vec::new(),
            connector: self.connector.clone(),
            options: self.options.clone(),
            temporary: false,
            comment: None,
        }
    }
}

impl TableDefinition {
    pub(crate) fn holds_catalog(&self) -> bool {
        self.options.contains_key(CATALOG)
    }

    /// Returns the catalog that it holds, if it does.
    pub(crate) fn external_catalog(&self) -> Option<ExternalCatalog> {
        let known = self.attribute(CATALOG)?;
        let (name, mut options) =
            (self.name.strip_suffix(SUFFIX)?.to_owned(), self.plain_options());
        Some(ExternalCatalog {
            name,
            connector: options.remove(ExternalCatalog::TYPE)?,
            options,
            known,
        })
    }

    /// Returns the kind of catalog that its connector has, if any.
    #[doc(hidden)]
    #[must_use]
    pub fn table_catalog(&self) -> Option<&'static dyn TableCatalog> {
        named(&self.connector)?.catalog()
    }

    /// Makes all builds of this view see these tables with the same columns.
    pub(crate) fn set_external_tables(&mut self, tables: &ExternalTables) {
        self.set_attribute(EXTERNAL_TABLES, Some(tables).filter(|all| !all.is_empty()));
    }

    pub(crate) fn external_tables(&self) -> Option<ExternalTables> {
        self.attribute(EXTERNAL_TABLES)
    }
}

impl Catalog {
    /// Gives the external catalogs of a view the tables that it has found in them.
    pub(crate) fn show_external_tables(
        &mut self,
        view: &TableDefinition,
        record: &Materialization,
    ) {
        let Some(known) = view.external_tables() else { return };
        for name in &record.relations {
            if let Some(catalog) = self.exact_table(name).and_then(|table| table.external_catalog())
            {
                self.put_relation(ExternalCatalog { known: known.clone(), ..catalog }.holder());
            }
        }
    }
}
