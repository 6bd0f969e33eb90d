//! Drafts of materialized views, and the relation that a view or a table of a source has replaced.
//!
//! A *draft* is an ordinary view that names the view it is to replace. Applying it gives it that view's
//! name. CREATE OR REPLACE builds a *transient* draft and applies it.

use std::sync::Arc;

use rainstorm_core::connector::Connector;
use serde::{Deserialize, Serialize};

use super::{Catalog, Materialization, Relation, TableDefinition};

/// What makes a materialized view a draft.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Draft {
    /// The [id](Materialization::id) of the view that it is to replace.
    pub original: String,
    /// Whether it exists only while its statement runs.
    pub is_transient: bool,
}

impl TableDefinition {
    /// Returns what it is to replace, if it is a draft.
    #[must_use]
    pub fn draft(&self) -> Option<Draft> {
        self.view()?.draft.clone()
    }

    pub fn set_draft(&mut self, draft: Option<&Draft>) {
        self.change_view(|view| view.draft = draft.cloned());
    }

    /// Returns the URL of the relation that its rows have replaced, if any.
    #[must_use]
    pub fn predecessor(&self) -> Option<String> {
        self.attributes.predecessor.clone()
    }

    /// Records that its rows replace those of an earlier definition, if that has another directory.
    pub fn succeed(&mut self, earlier: &Self) {
        let moved = earlier.options.get("path").filter(|url| self.options.get("path") != Some(url));
        self.attributes.predecessor = moved.cloned().or_else(|| earlier.predecessor());
    }

    /// Takes over the indexes and comments of the definition that it replaces.
    ///
    /// # Errors
    /// If it lacks a column of an index.
    pub fn inherit_from(&mut self, earlier: &Self) -> Result<(), String> {
        let mut indexes = earlier.attributes.indexes.clone();
        for index in &indexes {
            let is_missing =
                |name: &&String| self.columns.iter().all(|column| column.name != **name);
            if let Some(column) = index.columns.iter().find(is_missing) {
                let (table, index) = (&earlier.name, &index.name);
                return Err(format!(
                    "cannot change '{table}': its index '{index}' has the column '{column}'"
                ));
            }
        }
        indexes.extend(self.attributes.indexes.clone());
        self.attributes.indexes = indexes;
        self.comment = self.comment.take().or_else(|| earlier.comment.clone());
        for column in self.columns.iter_mut().filter(|column| column.comment.is_none()) {
            let known = earlier.columns.iter().find(|known| known.name == column.name);
            column.comment = known.and_then(|known| known.comment.clone());
        }
        Ok(())
    }

    /// Returns whether its views restart with another value of an option. Such an option says how to reach
    /// its system, or what becomes of a malformed row.
    pub fn restarts_views(&self, key: &str) -> bool {
        key == "on-error"
            || self.holds_catalog()
            || key.ends_with(".ignore-parse-errors")
            || self.implementation().is_some_and(|it| it.is_for_connection(key))
    }

    /// Returns this definition in a view's job, with those options and the columns of a later one.
    fn updated_by(&self, later: &Self) -> Self {
        let (mut table, connector) = (self.clone(), self.implementation());
        let added = connector.and_then(Connector::added_columns_option);
        let is_updated = |key: &str| Some(key) == added || self.restarts_views(key);
        table.options.retain(|key, _| !is_updated(key));
        let options = later.options.iter().filter(|(key, _)| is_updated(key));
        table.options.extend(options.map(|(key, value)| (key.clone(), value.clone())));
        table.attributes.visible_columns.clone_from(&later.attributes.visible_columns);
        let names =
            |table: &Self| table.columns.iter().map(|it| it.name.clone()).collect::<Vec<_>>();
        if names(self) != names(later) {
            table.columns.clone_from(&later.columns);
        }
        table
    }

    /// Returns the definitions of this view's newest job with the changes that ALTER has made to its
    /// external tables since, or `None` if there are none. `wanted` has those that a new job would get.
    #[must_use]
    pub fn updated_job(
        &self,
        record: &Materialization,
        job: &Catalog,
        wanted: &Catalog,
    ) -> Option<Catalog> {
        let (mut updated, mut has_changed) = (job.clone(), false);
        let is_widened =
            self.sink_target().is_some_and(|it| !it.added.is_empty() && !it.replaces_rows);
        let is_target = |table: &TableDefinition| !record.relations.contains(&table.name);
        for relation in wanted.relations() {
            let Relation::Table(later) = relation else { continue };
            let former = job.exact_table(&self.input_name_in(record.build, &later.name));
            let target = || job.tables().find(|table| table.is_sink_output());
            let earlier =
                if is_target(later) { target() } else { former.or(job.exact_table(&later.name)) };
            if earlier.is_none() && self.is_sink() && !is_target(later) {
                // It has gained a dead-letter table.
                updated.put_relation(relation.clone());
            }
            let Some(earlier) = earlier.filter(|_| is_widened || later.managed().is_none()) else {
                continue;
            };
            let table = earlier.updated_by(later);
            if table != **earlier {
                has_changed = true;
                updated.put_relation(Relation::Table(Arc::new(table)));
            }
        }
        has_changed.then_some(updated)
    }
}

impl Catalog {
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

    /// Returns its tables and materialized views.
    pub fn tables(&self) -> impl Iterator<Item = &Arc<TableDefinition>> {
        self.relations().filter_map(|relation| match relation {
            Relation::Table(table) => Some(table),
            Relation::View(_) => None,
        })
    }
}
