//! Prepares a table without a key for its first UPDATE or DELETE.
//!
//! Its views were planned for insertions only. They and their dependents get new builds, often with
//! another [layout](rainstorm_catalog::Layout). The catalog asks for those builds at once, but the script
//! waits for them only after the change, which may remove the row on which a view fails.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_catalog::{
    Catalog, Materialization, MaterializedView, Namespace, Relation, TableDefinition,
};
use rainstorm_optimizer::steps::{Step, ViewAction};
use rainstorm_parser::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_parser::settings::TimelineUse;
use sqlparser::tokenizer::Span;

use super::ScriptPlanner;
use super::materialized::view_step;

/// A build that a statement has made necessary.
pub(super) struct Rebuild {
    /// The view as it is stored until then.
    view: MaterializedView,
    build: u64,
    /// Whether the build is held up, because the view or one of its inputs is suspended.
    is_suspended: bool,
}

impl ScriptPlanner<'_> {
    /// Records that a managed table gets an UPDATE or DELETE, and returns its new definition.
    ///
    /// # Errors
    /// If a view needs the table to be append-only.
    pub(super) fn make_mutable(
        &mut self,
        table: &Arc<TableDefinition>,
        span: Span,
    ) -> Result<Arc<TableDefinition>, SqlErrors> {
        if table.is_mutable() {
            return Ok(Arc::clone(table));
        }
        self.flush()?;
        self.check_inherited_readers(table, span)?;
        let _others = rainstorm_binder::privileges::unrestricted();
        let tables = mark_mutable(&mut self.session.catalog, table);
        // A temporary table has no views, but may share its directory with a table that has.
        mark_mutable(&mut self.session.temporary, table);
        let mut rebuilt = Session { catalog: self.session.catalog.clone(), ..Session::default() };
        rebuilt.settings.use_timeline(TimelineUse::Reads);
        let mut suspended = BTreeSet::new();
        for view in readers(&self.session.catalog, &tables) {
            let uses = |name: &String| view.record.relations.contains(name);
            let stored = self.redefine(&mut rebuilt, &view, &tables).map_err(|errors| {
                let cause = errors.0.first().map_or("", |error| &error.message);
                needs_insertions(table, &view, cause, span)
            })?;
            let Some((stored, build)) = stored else { continue };
            let is_suspended = stored.record.is_suspended || suspended.iter().any(uses);
            suspended.extend(is_suspended.then(|| view.table.name.clone()));
            self.rebuilds.push(Rebuild { view: stored, build, is_suspended });
        }
        let mut table = TableDefinition::clone(table);
        table.attributes.is_mutable = true;
        Ok(Arc::new(table))
    }

    /// Refuses to rebuild the views of the shared catalog in a script that cannot change it.
    fn check_inherited_readers(&self, table: &TableDefinition, span: Span) -> Result<(), SqlError> {
        let Some(mut shared) = self.session.catalog.inherited().catalog().cloned() else {
            return Ok(());
        };
        let tables = mark_mutable(&mut shared, table);
        let Some(view) = readers(&shared, &tables).into_iter().next() else { return Ok(()) };
        let message = format!(
            "the first UPDATE or DELETE of '{}' rebuilds materialized view '{}', which belongs to \
             the catalog",
            table.name, view.table.name
        );
        let help = "a script changes only its own definitions: use `rainstorm sql`";
        Err(SqlError::at(SqlErrorCode::InvalidStatement, span, message).with_help(help))
    }

    /// Plans a view again in `rebuilt`, where its inputs have their new builds, and adds it there.
    /// Returns its stored definition and its new build, unless the script builds the view anyway.
    fn redefine(
        &mut self,
        rebuilt: &mut Session,
        view: &MaterializedView,
        tables: &[String],
    ) -> Result<Option<(MaterializedView, u64)>, SqlErrors> {
        let mut read = tables.iter().filter(|name| view.record.relations.contains(name));
        let is_direct = read.clone().next().is_some();
        if read.any(|name| rebuilt.table(name).is_some_and(|table| !table.is_ticked())) {
            let message = "it follows the files of a table with metadata columns";
            return Err(SqlError::at(SqlErrorCode::Unsupported, Span::empty(), message).into());
        }
        if view.table.is_sink() {
            return self.job_of(rebuilt, view).map(|_| None);
        }
        let layout = self.definer(true).defined_again(rebuilt, view)?.layout();
        let unbuilt = self.unbuilt.get(&view.record.id).and_then(MaterializedView::of);
        let Materialization { build, served, .. } = unbuilt.as_ref().unwrap_or(view).record;
        let first = match unbuilt {
            Some(_) => served.map_or(build, |served| served + 1),
            None => build + 1,
        };
        let mut stored = unbuilt.as_ref().unwrap_or(view).clone();
        // Any other view is rebuilt when the new build of its input is served.
        if is_direct || served != Some(build) {
            let build = build.max(first);
            stored = stored.with_record(&Materialization { build, ..stored.record.clone() });
        }
        let stored = stored.with_layout(layout, first);
        let mut newest = stored.serving(first.max(view.record.build));
        Arc::make_mut(&mut newest.table)
            .attributes
            .indexes
            .clone_from(&view.table.attributes.indexes);
        self.job_of(rebuilt, &newest)?;
        rebuilt.catalog.put_table(Arc::clone(&newest.table));
        if unbuilt.is_some() {
            self.unbuilt.insert(view.record.id.clone(), stored.table);
            self.session.catalog.put_table(newest.table);
            return Ok(None);
        }
        self.session.catalog.put_table(Arc::clone(&stored.table));
        Ok(Some((stored, first)))
    }

    /// Adds the steps that wait for the builds which the current statement has made necessary.
    pub(super) fn await_rebuilds(&mut self) {
        for Rebuild { view, build, is_suspended } in std::mem::take(&mut self.rebuilds) {
            let mut step = view_step(&view, ViewAction::Build(build));
            step.is_implied = true;
            self.push(Step::View(step));
            if !is_suspended {
                self.assume_served(&view, build);
            }
        }
    }
}

/// Marks the append-only tables of a catalog that have the directory of a table. Returns their names.
fn mark_mutable(catalog: &mut Catalog, table: &TableDefinition) -> Vec<String> {
    let shares_rows = |other: &TableDefinition| {
        other.options.get("path") == table.options.get("path")
            && !other.is_mutable()
            && other.managed().is_some()
    };
    let tables = catalog.relations().filter_map(|relation| match relation {
        Relation::Table(other) if shares_rows(other) => Some(TableDefinition::clone(other)),
        _ => None,
    });
    let tables: Vec<_> = tables.collect();
    let mark = |mut table: TableDefinition| {
        table.attributes.is_mutable = true;
        let name = table.name.clone();
        catalog.put_table(table);
        name
    };
    tables.into_iter().map(mark).collect()
}

/// Returns the readers of these tables that were planned for insertions only, each after its inputs.
fn readers(catalog: &Catalog, tables: &[String]) -> Vec<MaterializedView> {
    readers_where(catalog, tables, |view| {
        // Such a sink follows any change of its input.
        !view.table.sink_target().is_some_and(|target| target.takes_changes)
    })
}

/// Returns the wanted materialized views and sinks that depend on these tables, each after its inputs.
pub(super) fn readers_where(
    catalog: &Catalog,
    tables: &[String],
    is_wanted: fn(&MaterializedView) -> bool,
) -> Vec<MaterializedView> {
    let mut next: Vec<_> = tables.iter().map(|name| (name.clone(), 0)).collect();
    let mut views = BTreeMap::<String, (usize, MaterializedView)>::new();
    while let Some((name, depth)) = next.pop() {
        for view in catalog.views_using(Namespace::Relation, &name) {
            let name = view.table.name.clone();
            if is_wanted(&view) && views.get(&name).is_none_or(|(known, _)| *known <= depth) {
                views.insert(name.clone(), (depth + 1, view));
                next.push((name, depth + 1));
            }
        }
    }
    let mut views: Vec<_> = views.into_values().collect();
    views.sort_by_key(|(depth, view)| (*depth, catalog.id(Namespace::Relation, &view.table.name)));
    views.into_iter().map(|(_, view)| view).collect()
}

fn needs_insertions(
    table: &TableDefinition,
    view: &MaterializedView,
    cause: &str,
    span: Span,
) -> SqlError {
    let message = format!(
        "cannot update or delete rows of '{}': {view} needs append-only input ({cause})",
        table.name
    );
    SqlError::at(SqlErrorCode::InvalidStatement, span, message).with_help("drop that view first")
}
