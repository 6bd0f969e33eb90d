//! Keeps the definitions that materialized views use from being dropped or changed.

use rainstorm_core::connector::{Connector, connectors};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::Definer;
use crate::catalog::{
    Catalog, Materialization, Relation, RelationKind, TableDefinition, Unreadable,
};
use crate::error::{SqlError, SqlErrorCode};
use crate::query;
use crate::session::Session;
use crate::statement::ObjectKind;

/// An object that a view may use, by its exact name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Dependency<'a> {
    Relation(&'a str),
    Function(&'a str),
}

impl Dependency<'_> {
    fn is_of(self, record: &Materialization) -> bool {
        match self {
            Self::Relation(name) => record.relations.iter().any(|it| it == name),
            Self::Function(name) => record.functions.iter().any(|it| it == name),
        }
    }

    fn is_in(self, catalog: &Catalog) -> bool {
        match self {
            Self::Relation(name) => catalog.relations().any(|it| it.name() == name),
            Self::Function(name) => catalog.functions().any(|it| it.name == name),
        }
    }
}

impl Definer<'_> {
    /// Returns the views of the shared catalog, materialized or not, that use an object directly or
    /// through plain views.
    pub(crate) fn dependents(&self, session: &Session, object: Dependency<'_>) -> Vec<Relation> {
        let shared = Session { temporary: Catalog::default(), ..session.clone() };
        let depends = |relation: &&Relation| match relation.kind() {
            RelationKind::Table(_) => false,
            RelationKind::MaterializedView(view) => object.is_of(&view.record),
            RelationKind::View(view) => {
                let recording = shared.recording();
                // A view that no longer binds has still looked up some names.
                let _ = query::view_schema(self.context(&recording), view, Span::empty());
                object.is_in(&recording.catalog.inherited_in_use())
            }
        };
        session.catalog.relations().filter(depends).cloned().collect()
    }
}

/// Refuses to replace a definition that could not be loaded, if that would delete its rows.
pub(crate) fn check_not_unreadable(catalog: &Catalog, name: &Ident) -> Result<(), SqlError> {
    let has_rows = |it: &&Unreadable| {
        let mut logs = connectors().into_iter().filter_map(Connector::log_directory);
        it.is_materialized_view() || logs.any(|directory| it.sql.contains(directory))
    };
    let mut named = catalog.unreadable().filter(|it| it.is_named(ObjectKind::Table, &name.value));
    let Some(Unreadable { name: known, reason, .. }) = named.find(has_rows) else { return Ok(()) };
    let message = format!("'{known}' already exists, but its definition cannot be read: {reason}");
    let help = "use the release that created it, or discard it and its rows with DROP TABLE";
    Err(SqlError::at(SqlErrorCode::Exists, name.span, message).with_help(help))
}

/// Refuses a statement that has changed a materialized view or one of its definitions.
pub(crate) fn check_views_intact(before: &Catalog, after: &Catalog) -> Result<(), SqlError> {
    let refused = |message: String, help: &str| {
        Err(SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message).with_help(help))
    };
    for (view, record) in before.materialized_views() {
        let name = &view.name;
        if after.exact_table(name) != Some(view) {
            return refused(
                format!("'{name}' is a materialized view"),
                "use DROP MATERIALIZED VIEW",
            );
        }
        let is_changed = |name: &&String| !reads_alike(before.relation(name), after.relation(name));
        let relation = record.relations.iter().find(is_changed);
        let function = record.functions.iter().find(|it| before.function(it) != after.function(it));
        if let Some(used) = relation.or(function) {
            let message =
                format!("cannot drop or change '{used}': materialized view '{name}' depends on it");
            return refused(message, "drop the view first, or use DROP … CASCADE");
        }
    }
    Ok(())
}

/// Returns whether two definitions differ at most in options that no reader uses.
fn reads_alike(before: Option<&Relation>, after: Option<&Relation>) -> bool {
    let for_readers = |table: &TableDefinition| {
        let (mut table, connector) = (table.clone(), table.implementation());
        table.options.retain(|key, _| !connector.is_some_and(|it| it.is_for_writers(key)));
        table
    };
    before == after
        || matches!((before, after), (Some(Relation::Table(before)), Some(Relation::Table(after)))
            if for_readers(before) == for_readers(after))
}
