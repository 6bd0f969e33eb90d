//! Finds the materialized views, the drafts and the sources of a catalog.

use std::sync::Arc;

use super::{Catalog, Namespace};
use crate::definition::{
    Materialization, MaterializedView, OWN_TABLE, Relation, TableDefinition, TableKind,
};

impl Catalog {
    /// Returns the materialized views with their records, sorted by name.
    pub fn materialized_views(
        &self,
    ) -> impl Iterator<Item = (&Arc<TableDefinition>, Materialization)> {
        self.tables().filter_map(|table| Some((table, table.materialization()?)))
    }

    /// Returns the materialized views that use the table, view or function with exactly this name,
    /// also through plain views.
    pub fn views_using(&self, namespace: Namespace, name: &str) -> Vec<MaterializedView> {
        let candidates = self.mentioning(Namespace::Relation, name).into_iter();
        let candidates =
            candidates.filter_map(|name| MaterializedView::of(self.exact_table(name)?));
        let uses = |view: &MaterializedView| {
            let Materialization { relations, functions, .. } = &view.record;
            let names = if namespace == Namespace::Relation { relations } else { functions };
            names.iter().any(|used| used == name)
        };
        candidates.filter(uses).collect()
    }

    /// Finds a table by its exact name.
    #[must_use]
    pub fn exact_table(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        match self.exact_relation(name)? {
            Relation::Table(table) => Some(table),
            Relation::View(_) => None,
        }
    }

    /// Returns the view that a draft is to replace, unless that has been dropped or replaced.
    #[must_use]
    pub fn original_of(&self, draft: &TableDefinition) -> Option<&Arc<TableDefinition>> {
        self.view_with_id(&draft.draft()?.original)
    }

    /// Finds a materialized view by its id.
    #[must_use]
    pub fn view_with_id(&self, id: &str) -> Option<&Arc<TableDefinition>> {
        self.tables().find(|table| table.view_id() == Some(id))
    }

    /// Returns why the newest build of a view cannot follow a mirrored table, if it cannot.
    pub fn why_broken(&self, view: &crate::Materialization) -> Option<&str> {
        let mut tables = view.followed.iter().filter_map(|name| self.exact_table(name));
        tables.find_map(|table| table.attributes.obstacles.of_build(view))
    }

    /// Returns its tables and materialized views.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<TableDefinition>> {
        self.relations().filter_map(|relation| match relation {
            Relation::Table(table) => Some(table),
            Relation::View(_) => None,
        })
    }

    /// Returns the table that holds the source with this name.
    pub fn source_named(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        self.exact_table(&format!("{}.{OWN_TABLE}", self.schema(name)?))
    }

    /// Returns the table that holds the source with this id.
    #[must_use]
    pub fn source_with_id(&self, id: &str) -> Option<&Arc<TableDefinition>> {
        self.tables()
            .find(|table| table.generation().is_some_and(|it| it.source == id && it.table == 0))
    }

    /// Removes a source with its tables, and its schema unless that has other objects.
    pub fn remove_source(&mut self, id: &str) {
        let Some(own) = self.source_with_id(id).cloned() else { return };
        let tables: Vec<_> = self.tables_of_source(id).chain([&own]).cloned().collect();
        let schema = self.name_of_source(&own).to_owned();
        for table in tables {
            self.remove_exact_relation(&table.name);
        }
        if self.relations_in(&schema).is_empty() {
            self.remove_exact(Namespace::Schema, &schema);
        }
    }

    /// Makes the source with this id leave its database alone, until it is refreshed or its options are set.
    pub fn detach_source(&mut self, id: &str) {
        let Some(mut own) = self.source_with_id(id).map(|own| TableDefinition::clone(own)) else {
            return;
        };
        if let TableKind::Source(source) = &mut own.kind {
            source.is_detached = true;
        }
        self.put_relation(Relation::Table(Arc::new(own)));
    }

    /// Returns the name of the source that a table holds.
    #[must_use]
    pub fn name_of_source<'a>(&self, table: &'a TableDefinition) -> &'a str {
        self.split(&table.name).0
    }

    /// Returns the tables that belong to the source with this id.
    pub fn tables_of_source<'a>(
        &'a self,
        id: &'a str,
    ) -> impl Iterator<Item = &'a Arc<TableDefinition>> {
        self.tables().filter(move |table| {
            table.generation().is_some_and(|it| it.source == id && it.table > 0)
        })
    }
}
