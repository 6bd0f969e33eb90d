//! Keeps the definitions that materialized views use from being dropped or changed.

use std::sync::Arc;

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{Expr, LogicalPlan};
use rainstorm_binder::bind::bind_view;
use rainstorm_binder::context::Session;
use rainstorm_binder::privileges;
use rainstorm_binder::walk::parts_of;
use rainstorm_catalog::{
    Catalog, Change, Column, MaterializedView, Namespace, Relation, TableDefinition, Unreadable,
    ViewDefinition, possible_dependents,
};
use rainstorm_core::connector::{Connector, connectors};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_optimizer::query;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::syntax::{Drop, ObjectKind};
use sqlparser::ast::Ident;
use sqlparser::tokenizer::Span;

use super::Definer;

/// An object that a view may use, by its exact name.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Dependency<'a> {
    Relation(&'a str),
    Function(&'a str),
}

impl Dependency<'_> {
    fn materialized_views(self, catalog: &Catalog) -> Vec<MaterializedView> {
        match self {
            Self::Relation(name) => catalog.views_using(Namespace::Relation, name),
            Self::Function(name) => catalog.views_using(Namespace::Function, name),
        }
    }

    fn is_in(self, catalog: &Catalog) -> bool {
        match self {
            Self::Relation(name) => catalog.exact_relation(name).is_some(),
            Self::Function(name) => catalog.functions().any(|it| it.name == name),
        }
    }
}

impl Definer<'_> {
    /// Returns the views of the shared catalog, materialized or not, that use an object directly or
    /// through plain views.
    pub(crate) fn dependents(&self, session: &Session, object: Dependency<'_>) -> Vec<Relation> {
        let _others = privileges::unrestricted();
        let shared = Session { temporary: Catalog::default(), ..session.clone() };
        let materialized = object.materialized_views(&session.catalog);
        let depends = |relation: &&Relation| match relation {
            Relation::View(view) if matches!(object, Dependency::Relation(name) if view.is_postgres() && view.objects().contains(name)) => {
                true
            }
            Relation::View(view) => {
                let recording = shared.recording();
                // A view that no longer binds has still looked up some names.
                let _ = query::view_schema(self.context(&recording), view, Span::empty());
                object.is_in(&recording.catalog.inherited_in_use())
            }
            other => other.table().is_some_and(|table| {
                materialized.iter().any(|view| Arc::ptr_eq(&view.table, table))
            }),
        };
        let (Dependency::Relation(name) | Dependency::Function(name)) = object;
        let names = possible_dependents(&[&session.catalog], name).into_iter();
        names
            .filter_map(|name| session.catalog.exact_relation(name))
            .filter(depends)
            .cloned()
            .collect()
    }

    /// Refuses a change of the objects with these names if a view that was valid is then no longer.
    pub(crate) fn check_views(
        &self,
        [before, after]: [&Session; 2],
        changed: &[&str],
        span: Span,
    ) -> Result<(), SqlError> {
        let _others = privileges::unrestricted();
        let bind =
            |session: &Session, layer: &Catalog, name: &str| match layer.exact_relation(name)? {
                Relation::View(view) => Some(query::view_schema(self.context(session), view, span)),
                _ => None,
            };
        for name in changed.iter().flat_map(|name| possible_dependents(&layers(after), name)) {
            for (earlier, later) in layers(before).into_iter().zip(layers(after)) {
                if let Some(Err(errors)) = bind(after, later, name)
                    && let Some(Ok(_)) = bind(before, earlier, name)
                {
                    let reason = errors.0.first().map_or("", |error| &error.message);
                    let message = format!("this change would break view '{name}': {reason}");
                    let error = SqlError::at(SqlErrorCode::HasDependents, span, message);
                    return Err(
                        error.with_help("drop the view, and create it again after the change")
                    );
                }
            }
        }
        Ok(())
    }

    /// Refuses a change of a table's columns after which a name in a plain view would mean another column.
    pub(crate) fn check_names_in_views(
        &self,
        [before, after]: [&Session; 2],
        table: &str,
        span: Span,
    ) -> Result<(), SqlError> {
        let _others = privileges::unrestricted();
        let names = possible_dependents(&layers(after), table);
        for (name, layer) in
            names.into_iter().flat_map(|name| layers(after).map(|layer| (name, layer)))
        {
            let Some(Relation::View(view)) = layer.exact_relation(name) else { continue };
            let columns = |session| {
                bind_view(self.context(session), view).and_then(|plan| linking_columns(&plan))
            };
            if let (Ok(earlier), Ok(later)) = (columns(before), columns(after))
                && earlier != later
            {
                let message = format!(
                    "this change would break view '{name}': a subquery or a join would use other columns"
                );
                let error = SqlError::at(SqlErrorCode::HasDependents, span, message);
                return Err(
                    error.with_help("name the tables of its columns, or drop the view first")
                );
            }
        }
        Ok(())
    }

    /// In PostgreSQL's dialect, refuses to drop a table or view that a plain view reads.
    pub(crate) fn check_droppable(&self, session: &Session, drop: &Drop) -> Result<(), SqlError> {
        let name = &drop.name.value;
        let is_checked = session.settings.is_postgres()
            && drop.kind != ObjectKind::Function
            && session.temporary.relation(name).is_none();
        let Some(name) = session.catalog.relation(name).map(Relation::name).filter(|_| is_checked)
        else {
            return Ok(());
        };
        let dependents = self.dependents(session, Dependency::Relation(name));
        let Some(view) = dependents.first().map(Relation::name) else { return Ok(()) };
        let message = format!("cannot drop '{name}': view '{view}' depends on it");
        let error = SqlError::at(SqlErrorCode::HasDependents, drop.name.span, message);
        Err(error.with_help("drop that view first, or add CASCADE"))
    }
}

/// Refuses to replace a definition that could not be loaded, if that would delete its rows.
pub(crate) fn check_not_unreadable(catalog: &Catalog, name: &Ident) -> Result<(), SqlError> {
    let has_rows = |it: &&Unreadable| {
        let mut logs = connectors().into_iter().filter_map(Connector::log_directory);
        it.is_materialized_view || logs.any(|directory| it.sql.contains(directory))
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
    let mut changes = after.changes_since(before);
    changes.retain(|(space, name, change)| match (space, change) {
        (_, Change::Created) | (Namespace::Schema | Namespace::Role, _) => false,
        (Namespace::Relation, _) => !reads_alike(before.relation(name), after.relation(name)),
        (Namespace::Function, _) => before.function(name) != after.function(name),
    });
    for (space, name, _) in changes {
        let table = before.exact_table(&name).filter(|_| space == Namespace::Relation);
        if table.is_some_and(|table| table.is_sink()) {
            return refused(format!("'{name}' is a sink"), "use DROP SINK");
        }
        if table.is_some_and(|table| table.is_materialized_view()) {
            let message = format!("'{name}' is a materialized view");
            return Err(SqlError::at(SqlErrorCode::WrongKind, Span::empty(), message)
                .with_help("use DROP MATERIALIZED VIEW"));
        }
        if table.is_some_and(|table| table.generation().is_some()) {
            let help = "use ALTER SOURCE … DROP TABLE, or DROP SOURCE";
            return refused(format!("'{name}' belongs to a source"), help);
        }
        if let Some(view) = before.views_using(space, &name).first() {
            let message = format!("cannot drop or change '{name}': {view} depends on it");
            return refused(message, "drop the view first, or use DROP … CASCADE");
        }
    }
    Ok(())
}

/// Returns whether two definitions are of one view, or differ at most in comments, in attributes and in options
/// that no reader uses.
fn reads_alike(before: Option<&Relation>, after: Option<&Relation>) -> bool {
    if let (Some(Relation::View(before)), Some(Relation::View(after))) = (before, after) {
        return **before == ViewDefinition { comment: before.comment.clone(), ..(**after).clone() };
    }
    let [Some(before), Some(after)] = [before, after].map(|found| found?.table()) else {
        return before == after;
    };
    let for_readers = |table: &TableDefinition| {
        let (mut options, connector) = (table.options.clone(), table.implementation());
        options.retain(|key, _| !connector.is_some_and(|it| it.option_roles().is_for_writers(key)));
        let columns = table.columns.iter().map(|it| Column { comment: None, ..it.clone() });
        TableDefinition { options, columns: columns.collect(), comment: None, ..table.clone() }
            .without_attributes()
    };
    before.view_id().is_some_and(|id| after.view_id() == Some(id))
        || for_readers(before) == for_readers(after)
}

fn layers(session: &Session) -> [&Catalog; 2] {
    [&session.temporary, &session.catalog]
}

/// Returns the outer columns of a plan's subqueries, and the columns in the conditions of its joins.
fn linking_columns(plan: &LogicalPlan) -> datafusion::error::Result<Vec<String>> {
    let mut names = Vec::new();
    plan.walk_with_subqueries(|node| {
        for part in node.expressions().iter().flat_map(parts_of) {
            if let (Expr::OuterReferenceColumn(_, column), _)
            | (Expr::Column(column), LogicalPlan::Join(_)) = (part, node)
            {
                names.push(column.flat_name());
            }
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    names.sort_unstable();
    Ok(names)
}
