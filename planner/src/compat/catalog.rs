//! The catalog: definitions of tables, views and SQL functions.

use std::any::Any;
use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use arrow::datatypes::SchemaRef;
use datafusion::logical_expr::TableSource;
use rainstorm_catalog as typed;
#[doc(inline)]
pub use rainstorm_catalog::{Change, ColumnKind, ViewDefinition};

pub use super::definitions::{
    Column, FunctionDefinition, Materialization, Relation, TableDefinition, Unreadable,
};
use crate::stored;

/// A set of names that must differ.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Namespace {
    /// Tables and views.
    Relation,
    /// Functions.
    Function,
}

/// A set of tables, views and functions.
///
/// A table or view is named `schema.name`, unless it is in the schema `public`. A lookup prefers an
/// exact match of the name. Otherwise it accepts a case-insensitive match, if there is exactly one.
///
/// Clones share their definitions, so cloning is cheap.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    pub(super) typed: typed::Catalog,
    /// Made when a definition is first borrowed.
    converted: OnceLock<Arc<Converted>>,
}

/// The definitions of a catalog as released types.
#[derive(Debug)]
struct Converted {
    relations: BTreeMap<String, Relation>,
    functions: BTreeMap<String, Arc<FunctionDefinition>>,
    unreadable: Vec<Unreadable>,
    inherited: Option<Catalog>,
}

impl From<typed::Catalog> for Catalog {
    fn from(typed: typed::Catalog) -> Self {
        Self { typed, converted: OnceLock::new() }
    }
}

impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        self.typed == other.typed
    }
}

impl Catalog {
    fn converted(&self) -> &Converted {
        self.converted.get_or_init(|| {
            let (relations, functions) = (self.typed.relations(), self.typed.functions());
            Arc::new(Converted {
                relations: relations
                    .map(|relation| (relation.name().to_owned(), relation.into()))
                    .collect(),
                functions: functions
                    .map(|function| (function.name.clone(), Arc::new((&**function).into())))
                    .collect(),
                unreadable: self.typed.unreadable().map(Unreadable::from).collect(),
                inherited: self.typed.inherited().catalog().cloned().map(Self::from),
            })
        })
    }

    pub(super) fn typed_mut(&mut self) -> &mut typed::Catalog {
        self.converted.take();
        &mut self.typed
    }

    pub(super) fn inherited(&self) -> Option<&Self> {
        self.converted().inherited.as_ref()
    }

    /// Finds a table or view.
    #[must_use]
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        self.converted().relations.get(self.typed.relation(name)?.name())
    }

    /// Finds a table by its exact name.
    #[must_use]
    pub fn exact_table(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        match self.converted().relations.get(name)? {
            Relation::Table(table) => Some(table),
            Relation::View(_) => None,
        }
    }

    /// Finds a function.
    #[must_use]
    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        self.converted().functions.get(&self.typed.function(name)?.name)
    }

    /// Returns tables and views, sorted by name.
    pub fn relations(&self) -> impl Iterator<Item = &Relation> {
        self.converted().relations.values()
    }

    /// Returns the functions, sorted by name.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDefinition>> {
        self.converted().functions.values()
    }

    /// Returns the definitions that could not be loaded, oldest first.
    pub fn unreadable(&self) -> impl Iterator<Item = &Unreadable> {
        self.converted().unreadable.iter()
    }

    /// Returns the materialized views with their records, sorted by name.
    pub fn materialized_views(
        &self,
    ) -> impl Iterator<Item = (&Arc<TableDefinition>, Materialization)> {
        let views = self.typed.materialized_views();
        views.filter_map(|(view, record)| Some((self.exact_table(&view.name)?, record.into())))
    }

    /// Adds a table or view, replacing any that has exactly the same name.
    #[expect(clippy::needless_pass_by_value, reason = "a released signature")]
    pub fn put_relation(&mut self, relation: Relation) {
        self.typed_mut().put_relation((&relation).into());
    }

    /// Adds a function, replacing any that has exactly the same name.
    #[expect(clippy::needless_pass_by_value, reason = "a released signature")]
    pub fn put_function(&mut self, function: Arc<FunctionDefinition>) {
        self.typed_mut().put_function(Arc::new((&*function).into()));
    }

    /// Removes the table or view that [`relation`](Self::relation) finds for `name`.
    pub fn remove_relation(&mut self, name: &str) -> Option<Relation> {
        self.typed_mut().remove_relation(name).as_ref().map(Relation::from)
    }

    /// Removes the function that [`function`](Self::function) finds for `name`.
    pub fn remove_function(&mut self, name: &str) -> Option<Arc<FunctionDefinition>> {
        self.typed_mut().remove_function(name).map(|function| Arc::new((&*function).into()))
    }

    /// Returns the tables, views and functions whose definitions differ from those of an earlier clone of this catalog.
    #[must_use]
    pub fn changes_since(&self, before: &Self) -> Vec<(Namespace, String, Change)> {
        let released = |(namespace, name, change)| match namespace {
            typed::Namespace::Relation => Some((Namespace::Relation, name, change)),
            typed::Namespace::Function => Some((Namespace::Function, name, change)),
            typed::Namespace::Schema | typed::Namespace::Role => None,
        };
        self.typed.changes_since(&before.typed).into_iter().filter_map(released).collect()
    }

    /// Returns the [identity](rainstorm_parser::users::User::identity) of the owner of the object that has
    /// exactly this name, or `None` if it belongs to the admins.
    #[must_use]
    pub fn owner(&self, namespace: Namespace, name: &str) -> Option<&str> {
        match namespace {
            Namespace::Relation => self.typed.owner(typed::Namespace::Relation, name),
            Namespace::Function => self.typed.owner(typed::Namespace::Function, name),
        }
    }

    /// Makes the definitions of `other` visible beneath this catalog's own. Statements cannot
    /// change them. They take precedence over definitions that were inherited before.
    pub fn inherit(&mut self, other: &Self) {
        self.typed_mut().inherit(&other.typed);
    }

    /// Returns the inherited definitions that statements have used.
    #[must_use]
    pub fn inherited_in_use(&self) -> Self {
        self.typed.inherited_in_use().into()
    }

    /// Returns the form in which the shared catalog is stored. [`Planner::catalog`](crate::Planner::catalog) loads it.
    #[must_use]
    pub fn to_document(&self) -> String {
        stored::to_document(&self.typed)
    }

    /// Returns a script that recreates the definitions of this catalog. It has the CREATE
    /// statements in creation order, with absolute paths.
    #[must_use]
    pub fn to_script(&self) -> String {
        stored::to_script(&self.typed)
    }
}

impl Materialization {
    /// Returns the definitions and the INSERT of the newest build of `view`. `removals` has the last
    /// removal of rows from each followed table.
    #[must_use]
    pub fn job(
        &self,
        view: &TableDefinition,
        catalog: &Catalog,
        removals: &BTreeMap<String, u64>,
    ) -> (Catalog, String) {
        let record = typed::Materialization::from(self.clone());
        let (definitions, insert) = record.job(&view.into(), &catalog.typed, removals);
        (definitions.into(), insert)
    }
}

/// A catalog table as the source of a `TableScan`. No public method returns a logical plan, so the
/// planner's own scans have another source.
#[derive(Debug)]
pub struct CatalogTable {
    definition: Arc<TableDefinition>,
}

impl CatalogTable {
    /// Returns the table's definition.
    #[must_use]
    pub fn definition(&self) -> &Arc<TableDefinition> {
        &self.definition
    }

    /// Returns the definition behind a scan's source, if that is a catalog table.
    #[must_use]
    pub fn definition_of(source: &Arc<dyn TableSource>) -> Option<&Arc<TableDefinition>> {
        let source: &dyn Any = source.as_ref();
        source.downcast_ref::<Self>().map(Self::definition)
    }
}

impl TableSource for CatalogTable {
    fn schema(&self) -> SchemaRef {
        self.definition.physical_schema()
    }
}
