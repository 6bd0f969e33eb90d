//! What `pg_dump` needs: the queries of views as it expects them, and warnings about what it leaves out.

use rainstorm_catalog::{Relation, TableDefinition};
use rainstorm_optimizer::query::{is_writable, query_of};

use super::objects::{Class, Object};
use super::snapshot::Snapshot;
use super::spelling;

/// A table that the program queries once, to which the warnings are attached.
pub(super) const QUERIED_ONCE: &str = "pg_default_acl";

impl Snapshot {
    /// Returns the query of a view or a materialized view.
    pub(super) fn view_sql(&self, object: &Object) -> Option<String> {
        let query =
            query_of(&self.session, &object.relation, self.path() != [rainstorm_catalog::PUBLIC])?;
        if !self.is_dump() {
            return Some(query);
        }
        let names: Vec<_> = match &object.relation {
            Relation::Table(table) => {
                table.visible_columns().iter().map(|column| column.name.as_str()).collect()
            }
            Relation::View(view) => view.columns.iter().map(String::as_str).collect(),
            _ => Vec::new(),
        };
        let query = if names.is_empty() { query } else { spelling::view_query(&query, &names) };
        // The program removes the last character.
        Some(query + "\n;")
    }

    /// Returns warnings about what a dump lacks.
    pub(super) fn dump_warnings(&self) -> Vec<String> {
        let lacking = |what: &str, names: Vec<&str>| {
            (!names.is_empty()).then(|| format!("the dump lacks {what} {}", names.join(", ")))
        };
        let tables = |has_it: fn(&TableDefinition) -> bool| {
            let tables = self.objects().of_users().filter(|object| object.class == Class::Table);
            tables
                .filter_map(Object::table)
                .filter(|table| has_it(table))
                .map(|table| table.name.as_str())
                .collect()
        };
        let is_left_out = |relation: &&Relation| match relation {
            Relation::Table(table) => table.holds_catalog(),
            other => matches!(other, Relation::Source(_) | Relation::Sink(_)),
        };
        let unlisted = self.session.catalog.relations().filter(is_left_out).map(Relation::name);
        let unlisted =
            unlisted.filter(|name| self.holder.sees(rainstorm_catalog::Namespace::Relation, name));
        let warnings = [
            lacking("the connectors and options of", tables(|table| !is_writable(table))),
            lacking("the watermarks and computed columns of", tables(|table| table.expressions().next().is_some())),
            lacking("the sources, sinks and catalogs", unlisted.collect()),
            lacking("the functions", self.session.functions().map(|function| function.name.as_str()).collect()),
            (!self.session.settings.is_in_transaction()).then(|| {
                "the tables are dumped at different times, because only the dialect postgres has transactions".to_owned()
            }),
        ];
        warnings.into_iter().flatten().collect()
    }
}
