//! The state that a session keeps between statements.

use std::sync::{Arc, LazyLock};

use rainstorm_binder::context;
use rainstorm_binder::system_tables::system_tables;
use rainstorm_functions::Registry;
use rainstorm_parser::settings::Settings;

use super::catalog::{Catalog, FunctionDefinition, Relation, TableDefinition, ViewDefinition};

static SYSTEM_TABLES: LazyLock<Catalog> = LazyLock::new(|| system_tables().clone().into());

/// A client's catalog and settings.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Session {
    /// The objects that all sessions share. The caller persists them after a script changes them.
    pub catalog: Catalog,
    /// The session's temporary objects, which shadow shared ones.
    pub temporary: Catalog,
    /// The session's settings.
    pub settings: Settings,
}

impl From<context::Session> for Session {
    fn from(context::Session { catalog, temporary, settings, .. }: context::Session) -> Self {
        Self { catalog: catalog.into(), temporary: temporary.into(), settings }
    }
}

impl From<&Session> for context::Session {
    fn from(Session { catalog, temporary, settings }: &Session) -> Self {
        let (catalog, temporary) = (catalog.typed.clone(), temporary.typed.clone());
        Self { catalog, temporary, settings: settings.clone(), ..Self::default() }
    }
}

impl Session {
    fn layers(&self) -> impl Iterator<Item = &Catalog> {
        [&self.temporary, &self.catalog, &SYSTEM_TABLES].into_iter().chain(self.catalog.inherited())
    }

    /// Finds a table or view. An exact match takes precedence over a case-insensitive one. Among
    /// equal matches, temporary objects come first, then shared ones, then system tables. Inherited
    /// objects are considered only if none of these matches.
    #[must_use]
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        let name = context::Session::from(self).relation(name)?.name().to_owned();
        self.layers().filter_map(|layer| layer.relation(&name)).find(|found| found.name() == name)
    }

    /// Finds a table.
    #[must_use]
    pub fn table(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        match self.relation(name)? {
            Relation::Table(table) => Some(table),
            Relation::View(_) => None,
        }
    }

    /// Finds a view.
    #[must_use]
    pub fn view(&self, name: &str) -> Option<&Arc<ViewDefinition>> {
        match self.relation(name)? {
            Relation::View(view) => Some(view),
            Relation::Table(_) => None,
        }
    }

    /// Finds a function made by CREATE FUNCTION.
    #[must_use]
    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        let name = context::Session::from(self).function(name)?.name.clone();
        self.layers().filter_map(|layer| layer.function(&name)).find(|found| found.name == name)
    }

    /// Returns all functions made by CREATE FUNCTION, temporary ones first.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDefinition>> {
        self.layers().flat_map(Catalog::functions)
    }

    /// Returns the sorted, distinct names of all tables and views.
    #[must_use]
    pub fn relation_names(&self) -> Vec<&str> {
        let session = context::Session::from(self);
        session
            .relation_names()
            .into_iter()
            .filter_map(|name| self.layers().find_map(|layer| layer.typed.exact_relation(name)))
            .map(rainstorm_catalog::Relation::name)
            .collect()
    }
}

/// The environment in which a query is planned.
#[derive(Debug, Clone, Copy)]
pub struct QueryContext<'a> {
    /// The tables, views, SQL functions and settings.
    pub session: &'a Session,
    /// The built-in functions.
    pub functions: &'a Registry,
    /// The directory that relative paths are resolved against. It is `None` for stored definitions,
    /// which may be used from any directory.
    pub base_directory: Option<&'a str>,
}
