//! The state that a session keeps between statements.

pub mod client;
mod search_path;
pub mod shadowing;

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_catalog::{
    Catalog, ExternalCatalog, FunctionDefinition, Namespace, Relation, TableDefinition,
    ViewDefinition, full_name,
};
use rainstorm_core::semantics::{Dialect, Semantics};
use rainstorm_functions::Registry;
use rainstorm_parser::settings::Settings;
use rainstorm_parser::syntax::ObjectKind;

pub(crate) use self::search_path::created_view;
pub use self::search_path::{SearchPath, no_schema};
use crate::privileges::is_visible;
use crate::system_tables::system_tables;

/// A client's catalog and settings.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Session {
    /// The objects that all sessions share. The caller persists them after a script changes them.
    pub catalog: Catalog,
    /// The session's temporary objects, which shadow shared ones.
    pub temporary: Catalog,
    /// The session's settings.
    pub settings: Settings,
    /// The materialized views that its transaction has created or replaced, by their names. They are read
    /// by running their queries.
    pub uncommitted_views: BTreeMap<String, Arc<TableDefinition>>,
    /// The client whose statement is being planned.
    pub client: client::Client,
}

impl Session {
    /// Finds a table or view. An exact match takes precedence over a case-insensitive one. Among
    /// equal matches, temporary objects come first, then shared ones, then system tables. Inherited
    /// objects are considered only if none of these matches.
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        // Both have tables in `information_schema`.
        let of_postgres = rainstorm_parser::pg_schema::find_table(name);
        if of_postgres.is_some() && name.contains('.') && self.settings.is_postgres() {
            return of_postgres;
        }
        let layers = [&self.temporary, &self.catalog, system_tables()];
        let exact = layers
            .iter()
            .filter_map(|layer| layer.relation(name))
            .find(|relation| relation.name() == name);
        let own = exact.or_else(|| layers.iter().find_map(|layer| layer.relation(name)));
        own.or_else(|| self.catalog.inherited().relation(name)).or(of_postgres)
    }

    /// Finds a table, view, sequence or type by the parts of its name, which the search path completes.
    pub fn named_relation(&self, parts: &[String]) -> Option<&Relation> {
        let name = SearchPath::of(self, self.client.user_schema()).full_name(parts);
        self.own_or_stored(&name, parts.len() == 1 || parts[0] == "pg_temp")
    }

    /// Finds the table and the column of the identity whose sequence has a full name.
    #[doc(hidden)]
    pub fn identity_with_sequence(&self, name: &str) -> Option<(Arc<TableDefinition>, String)> {
        let (schema, short) = self.catalog.split(name);
        let tables = [&self.temporary, &self.catalog].into_iter().flat_map(Catalog::tables);
        tables
            .filter(|table| table.temporary || self.catalog.split(&table.name).0 == schema)
            .find_map(|table| {
                let has_name = |column: &&String| {
                    let sequence = table.sequence_of(column);
                    sequence.is_some_and(|own| own.name.eq_ignore_ascii_case(short))
                };
                let column = table.constraints.identities.keys().find(has_name)?;
                Some((Arc::clone(table), column.clone()))
            })
    }

    /// Returns a copy in which SQL has another meaning.
    pub fn with_semantics(&self, semantics: Semantics) -> Self {
        let mut session = self.clone();
        session.settings.set_semantics(semantics);
        session
    }

    /// Returns a session that inherits all definitions of this one, and so records which of them
    /// are [used](Catalog::inherited_in_use).
    pub fn recording(&self) -> Self {
        let mut session = Self { settings: self.settings.clone(), ..Self::default() };
        self.layers().rev().for_each(|layer| session.catalog.inherit(layer));
        session
    }

    /// Finds a table, a materialized view or the errors of such a view.
    pub fn table(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        match self.relation(name)? {
            Relation::Sink(_) => None,
            other => other.table(),
        }
    }

    /// Finds an external catalog. No table with a similar name can hide it.
    pub fn external_catalog(&self, name: &str) -> Option<ExternalCatalog> {
        let holder = ExternalCatalog::holder_name(name);
        let found = self.layers().find_map(|layer| {
            let mut names = layer.spellings(Namespace::Relation, &holder).into_iter();
            names.find_map(|name| layer.exact_table(name)?.external_catalog())
        })?;
        // This counts an inherited one as used.
        self.relation(&ExternalCatalog::holder_name(&found.name));
        Some(found)
    }

    /// Returns the catalog of `catalog.database.table`, and that table without its columns.
    pub fn external_table(&self, name: &str) -> Option<(ExternalCatalog, TableDefinition)> {
        let (catalog, rest) = name.split_once('.')?;
        let catalog = self.external_catalog(catalog)?;
        catalog.table(rest).map(|table| (catalog, table))
    }

    /// Finds a view.
    pub fn view(&self, name: &str) -> Option<&Arc<ViewDefinition>> {
        match self.relation(name)? {
            Relation::View(view) => Some(view),
            _ => None,
        }
    }

    /// Finds a function made by CREATE FUNCTION.
    pub fn function(&self, name: &str) -> Option<&Arc<FunctionDefinition>> {
        let own = self.temporary.function(name).or_else(|| self.catalog.function(name));
        own.or_else(|| self.catalog.inherited().function(name))
    }

    /// Returns all functions made by CREATE FUNCTION, temporary ones first.
    pub fn functions(&self) -> impl Iterator<Item = &Arc<FunctionDefinition>> {
        self.layers().flat_map(Catalog::functions)
    }

    /// Returns a hint for an unknown name whose stored definition could not be loaded.
    pub fn unreadable(&self, kind: ObjectKind, name: &str) -> Option<String> {
        let unreadable =
            self.layers().flat_map(Catalog::unreadable).find(|found| found.is_named(kind, name))?;
        Some(format!("its stored definition could not be loaded: {}", unreadable.reason))
    }

    /// Returns the names of the schemas that the user may know of.
    pub fn schema_names(&self) -> Vec<&str> {
        let mut names = self.catalog.schema_names();
        names.retain(|name| is_visible(Namespace::Schema, name));
        names
    }

    /// Returns the exact name of the table or view that `[schema.]name` means for a user.
    #[doc(hidden)]
    #[must_use]
    pub fn full_name(&self, name: &str, user: Option<&str>) -> Option<&str> {
        let full = match name.split_once('.') {
            Some((schema, short)) => full_name(schema, short),
            None => SearchPath::of(self, user).find(name),
        };
        self.relation(&full).map(Relation::name)
    }

    /// Returns the sorted, distinct names of all tables and views.
    pub fn relation_names(&self) -> Vec<&str> {
        let relations =
            self.layers().flat_map(Catalog::relations).filter(|found| found.is_listed());
        let mut names: Vec<&str> = relations.map(Relation::name).collect();
        names.sort_unstable();
        names.dedup();
        names.retain(|name| is_visible(Namespace::Relation, name));
        names
    }

    /// Returns the catalogs in the order of their precedence.
    pub fn layers(&self) -> impl DoubleEndedIterator<Item = &Catalog> {
        [&self.temporary, &self.catalog].into_iter().chain(self.catalog.inherited().catalog())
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

impl QueryContext<'_> {
    /// Returns the dialect, time zone and version that give a resolved query its meaning. Name
    /// resolution translates PostgreSQL's dialect to the default one.
    pub fn semantics(&self) -> Semantics {
        let written = self.session.settings.semantics();
        if self.is_postgres() {
            Semantics { dialect: Dialect::Default, ..written }
        } else {
            written
        }
    }

    /// Returns whether the query is written in PostgreSQL's dialect.
    pub fn is_postgres(&self) -> bool {
        self.session.settings.is_postgres()
    }
}
