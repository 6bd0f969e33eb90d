//! Finds the materialized views, the drafts and the sources of a catalog.

use std::sync::Arc;

use super::{Catalog, Namespace};
use crate::definition::{
    Materialization, MaterializedView, Relation, SourceDefinition, TableDefinition,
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
            names.iter().any(|used| used == name) && !view.table.is_draft_of_switch()
        };
        candidates.filter(uses).collect()
    }

    /// Finds the [table](Relation::table) of the object with exactly this name.
    #[must_use]
    pub fn exact_table(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        self.exact_relation(name)?.table()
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

    /// Returns the [tables](Relation::table) of its objects.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<TableDefinition>> {
        self.relations().filter_map(Relation::table)
    }

    /// Returns its sources, sorted by name.
    pub fn sources(&self) -> impl Iterator<Item = &SourceDefinition> {
        self.relations().filter_map(Relation::as_source)
    }

    pub fn source_named(&self, name: &str) -> Option<&SourceDefinition> {
        self.exact_relation(&SourceDefinition::entry_of(self.schema(name)?))?.as_source()
    }

    #[must_use]
    pub fn source_with_id(&self, id: &str) -> Option<&SourceDefinition> {
        self.sources().find(|source| source.record.id == id)
    }

    /// Adds a source, replacing any that has the same name.
    pub fn put_source(&mut self, source: SourceDefinition) {
        self.put_relation(Relation::Source(Arc::new(source)));
    }

    /// Removes a source with its tables, and its schema unless that has other objects.
    pub fn remove_source(&mut self, id: &str) {
        let Some(source) = self.source_with_id(id).cloned() else { return };
        for table in self.tables_of_source(id).cloned().collect::<Vec<_>>() {
            self.remove_exact_relation(&table.name);
        }
        self.remove_exact_relation(source.entry());
        if self.relations_in(source.name()).is_empty() {
            self.remove_exact(Namespace::Schema, source.name());
        }
    }

    /// Makes the source with this id leave its database alone, until it is refreshed or its options are set.
    pub fn detach_source(&mut self, id: &str) {
        let Some(mut source) = self.source_with_id(id).cloned() else { return };
        source.record.is_detached = true;
        self.put_source(source);
    }

    /// Returns the tables that belong to the source with this id.
    pub fn tables_of_source<'a>(
        &'a self,
        id: &'a str,
    ) -> impl Iterator<Item = &'a Arc<TableDefinition>> {
        self.tables().filter(move |table| table.generation().is_some_and(|own| own.source == id))
    }
}
