//! Gives a mirrored table the definition of its new generation.
//!
//! A view continues if it reads nothing that has changed. Otherwise it is rebuilt, with the new types. If
//! that is not possible, it is *broken*, and the table waits until a person replaces or drops it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use rainstorm_binder::context::Session;
use rainstorm_binder::privileges;
use rainstorm_binder::resolve::NewName;
use rainstorm_catalog::{
    Catalog, Column, GenerationId, Index, Materialization, MaterializedView, Namespace, NewNames,
    Obstacles, TableDefinition,
};
use rainstorm_core::connector::upstream::MirroredEnum;
use rainstorm_parser::error::SqlError;
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::syntax::Statement;
use sqlparser::tokenizer::Span;

use super::inputs::{Problem, refusal, session_of};
use super::sources::table_of_generation;
use super::{Planner, ScriptPlanner};

/// The effect of a new generation on the views of its table.
#[doc(hidden)]
#[derive(Debug)]
pub struct Followed {
    /// The catalog in which it is served, and in which the rebuilds are requested.
    pub catalog: Catalog,
    /// The builds that must stop first, by name, each with the reason.
    pub builds: BTreeMap<String, String>,
    /// The broken views, materialized or not, by name. Each has a sentence that says why.
    pub broken: BTreeMap<String, String>,
}

impl Planner {
    /// Plans the change of a mirrored table to the definition of one of its generations.
    #[doc(hidden)]
    #[must_use]
    pub fn follow(
        &self,
        catalog: &Catalog,
        old: &TableDefinition,
        new: TableDefinition,
    ) -> Followed {
        ScriptPlanner::new(self, Session::default(), "/").follow(catalog, old, new)
    }

    /// Returns the columns of a mirrored table that should keep their types, because a view that reads them
    /// could not be rebuilt with others.
    #[doc(hidden)]
    #[must_use]
    pub fn columns_to_keep(&self, catalog: &Catalog, table: &TableDefinition) -> BTreeSet<String> {
        let views = catalog.views_using(Namespace::Relation, &table.name);
        let fixed = views.iter().filter(|view| !may_change_types(catalog, view));
        fixed.flat_map(|view| self.columns_read_by(catalog, view, table)).collect()
    }
}

/// Returns whether a new build of a view gets all the rows that its present one has read.
fn can_be_rebuilt(catalog: &Catalog, view: &MaterializedView) -> bool {
    let mut tables = view.record.relations.iter().filter_map(|name| catalog.exact_table(name));
    !view.table.is_sink()
        && tables.all(|table| table.managed().is_some_and(|relation| !relation.is_log))
}

fn may_change_types(catalog: &Catalog, view: &MaterializedView) -> bool {
    let readers = catalog.views_using(Namespace::Relation, &view.table.name);
    view.table.is_sink()
        || can_be_rebuilt(catalog, view)
            && readers.iter().all(|reader| may_change_types(catalog, reader))
}

/// Returns a sink that reads a view, perhaps through other views.
fn sink_after(catalog: &Catalog, view: &MaterializedView) -> Option<MaterializedView> {
    let mut readers = catalog.views_using(Namespace::Relation, &view.table.name).into_iter();
    readers.find_map(|reader| {
        if reader.table.is_sink() { Some(reader) } else { sink_after(catalog, &reader) }
    })
}

/// Gives a new definition what the table has beside its columns. An index is dropped with its column.
fn inherit(mut new: TableDefinition, old: &TableDefinition) -> TableDefinition {
    let has_columns = |index: &Index| {
        let mut names = index.columns.iter().chain(&index.included);
        names.all(|name| new.columns.iter().any(|column| column.name == *name))
    };
    let mut earlier = old.clone();
    earlier.attributes.indexes.retain(has_columns);
    new.name.clone_from(&old.name);
    new.kind = old.kind.clone();
    new.attributes.obstacles = Obstacles { waiting: None, ..old.attributes.obstacles.clone() };
    new.succeed(old);
    // It fails only for a missing column of an index.
    let _ = new.inherit_from(&earlier);
    new
}

impl ScriptPlanner<'_> {
    fn follow(&self, catalog: &Catalog, old: &TableDefinition, new: TableDefinition) -> Followed {
        let _others = privileges::unrestricted();
        let name = &old.name;
        // A view that cannot follow a name is broken by the new definition.
        let before = self.with_names_of(&new, catalog, old).unwrap_or_else(|_| session_of(catalog));
        let catalog = &before.catalog;
        let old = catalog.exact_table(name).map_or(old, |table| table);
        let (mut served, mut problems) = self.problems_with(catalog, inherit(new, old));
        self.pass_labels_on(&mut served, name, &mut problems);
        let plain = self.keep_plain_views(&before, &mut served, name).into_iter();
        let mut broken: BTreeMap<_, _> = plain
            .map(|(view, cause)| (view.clone(), format!("view '{view}' would break: {cause}")))
            .collect();
        let (mut stored, mut builds) = (served.catalog.clone(), BTreeMap::new());
        for (view, problem) in problems {
            let (mut attempt, mut requested) = (served.clone(), stored.clone());
            let remedy = if can_be_rebuilt(catalog, &view)
                && self.rebuild(&view, true, &mut attempt, &mut requested).is_ok()
            {
                (served, stored) = (attempt, requested);
                "it is being rebuilt"
            } else {
                let sink = sink_after(catalog, &view).map(|sink| {
                    format!(", and {sink}, which reads it, must be dropped if its types change")
                });
                broken.insert(
                    view.table.name.clone(),
                    format!("{view} {problem}{}", sink.unwrap_or_default()),
                );
                if view.table.is_sink() {
                    "drop it and create it again"
                } else {
                    "CREATE OR REPLACE it with the new columns"
                }
            };
            let reason =
                format!("table '{name}' has changed in its database, and it {problem}; {remedy}");
            builds.insert(view.record.build_name(view.record.build), reason);
        }
        if let Some(mut table) = stored.exact_table(name).cloned() {
            let views = stored.views_using(Namespace::Relation, name);
            let newest: BTreeSet<_> =
                views.iter().map(|view| view.record.build_name(view.record.build)).collect();
            let held = &mut Arc::make_mut(&mut table).attributes.obstacles.broken;
            held.extend(builds.clone());
            held.retain(|build, _| newest.contains(build));
            stored.put_table(table);
        }
        Followed { catalog: stored, builds, broken }
    }

    /// Renames the columns of a mirrored table as in its `new` definition, also in its views. Those keep their
    /// meaning when the table gains the other columns.
    fn with_names_of(
        &self,
        new: &TableDefinition,
        catalog: &Catalog,
        old: &TableDefinition,
    ) -> Result<Session, SqlError> {
        let mut session = session_of(catalog);
        let mut table = old.clone();
        let mut give_name = |table: &mut TableDefinition, from: Option<String>, to: &str| {
            let name = NewName { table: table.name.clone(), from, to: to.to_owned() };
            self.definer(true).follow_name(&mut session, &name, Span::empty())?;
            if let Some((from, mut mirror)) = name.from.zip(table.mirror()) {
                mirror.selection.rename_column(&from, to);
                table.set_mirror(&mirror);
                table.rename_columns(&NewNames::from([(from, name.to)]));
                session.catalog.put_table(table.clone());
            }
            Ok::<_, SqlError>(())
        };
        for Column { name, .. } in &new.columns {
            let from = table.column_with_id(new.id_of(name)).map(|column| column.name.clone());
            let holder = table
                .columns
                .iter()
                .map(|column| &column.name)
                .find(|own| own.eq_ignore_ascii_case(name));
            match holder.cloned() {
                Some(holder)
                    if from.as_ref().is_none_or(|from| *from == holder && from == name) =>
                {
                    continue;
                }
                Some(holder) if from.as_ref() != Some(&holder) => {
                    let aside = format!("{holder} (former)");
                    give_name(&mut table, Some(holder), &aside)?;
                }
                _ => {}
            }
            give_name(&mut table, from, name)?;
        }
        Ok(session)
    }

    /// Returns the catalog with another definition of a table. A view that reads a widened column is rebuilt
    /// if it can be, and otherwise keeps its state and its types.
    pub(super) fn with_wider_input(
        &self,
        catalog: &Catalog,
        table: TableDefinition,
    ) -> Result<Catalog, SqlError> {
        let _others = privileges::unrestricted();
        let name = table.name.clone();
        let (mut served, problems) = self.problems_with(catalog, table);
        let mut stored = served.catalog.clone();
        for (view, problem) in problems {
            if let Problem::Other(_) = problem {
                return Err(refusal(&name, &format!("{view} {problem}")));
            }
            let mut attempt = served.clone();
            let mut requested = stored.clone();
            if can_be_rebuilt(catalog, &view)
                && self.rebuild(&view, true, &mut attempt, &mut requested).is_ok()
            {
                served = attempt;
                stored = requested;
            }
        }
        Ok(stored)
    }

    /// Gives the views of a relation the present labels of the enums that they take from it, and likewise
    /// their views. Those that order by the earlier labels are added to `problems`.
    fn pass_labels_on(
        &self,
        served: &mut Session,
        name: &str,
        problems: &mut Vec<(MaterializedView, Problem)>,
    ) {
        let Some(input) = served.catalog.exact_table(name).cloned() else { return };
        let enums =
            || input.attributes.details.values().filter_map(|details| details.labels.as_ref());
        for view in served.catalog.views_using(Namespace::Relation, name) {
            let mut table = TableDefinition::clone(&view.table);
            for own in
                table.attributes.details.values_mut().filter_map(|details| details.labels.as_mut())
            {
                let is_later = |known: &&MirroredEnum| {
                    known.name == own.name
                        && own.labels.iter().all(|label| known.labels.contains(label))
                };
                if let Some(later) = enums().find(is_later) {
                    own.clone_from(later);
                }
            }
            if table == *view.table {
                continue;
            }
            let (after, more) = self.problems_with(&served.catalog, table);
            *served = after;
            problems.extend(more);
            self.pass_labels_on(served, &view.table.name, problems);
        }
        let mut seen = BTreeSet::new();
        problems.retain(|(view, _)| seen.insert(view.table.name.clone()));
        for (view, _) in problems {
            if let Some(table) = served.catalog.exact_table(&view.table.name) {
                view.table = Arc::clone(table);
            }
        }
    }

    /// Prepares the next builds of a view and of its readers. `served` has the definitions as they will be,
    /// and `stored` as they are until then. A reader is rebuilt when its input has been.
    fn rebuild(
        &self,
        view: &MaterializedView,
        is_direct: bool,
        served: &mut Session,
        stored: &mut Catalog,
    ) -> Result<(), SqlErrors> {
        let layout = self.definer(true).defined_again(served, view)?.layout_replacing(view);
        let first = view.record.build + 1;
        let requested =
            stored.exact_table(&view.table.name).and_then(|table| table.materialization());
        let build = if is_direct {
            first
        } else {
            requested.map_or(view.record.build, |record| record.build)
        };
        let next = view
            .with_record(&Materialization { build, ..view.record.clone() })
            .with_layout(layout, first);
        let rebuilt = next.serving(first);
        self.job_of(served, &rebuilt)?;
        let keeps_values = |(old, new): (&Column, &Column)| {
            old.type_sql() == new.type_sql() || old.is_narrower_than(new)
        };
        let can_sinks_follow =
            view.table.columns.iter().zip(&rebuilt.table.columns).all(keeps_values);
        let readers = stored.views_using(Namespace::Relation, &view.table.name);
        stored.put_table(next.table);
        served.catalog.put_table(rebuilt.table);
        for reader in readers {
            if !reader.table.is_sink() {
                self.rebuild(&reader, false, served, stored)?;
            } else if can_sinks_follow {
                self.job_of(served, &reader)?;
            } else {
                return Err(SqlErrors(Vec::new()));
            }
        }
        Ok(())
    }

    /// Serves the generations that wait for the view which a statement replaces, so that the new query can
    /// use their columns. Their other broken views stay stopped.
    pub(super) fn serve_waiting_tables(&mut self, statement: &Statement) {
        let name = match statement {
            Statement::CreateView(create) if create.mode.or_replace => &create.name,
            _ if let Some(replacement) = statement.replacement() => {
                replacement.original.as_ref().unwrap_or(&replacement.create.name)
            }
            _ => return,
        };
        let Some(view) =
            self.session.catalog.relation(&name.value).map(|view| view.name().to_owned())
        else {
            return;
        };
        let generation_of = |table: &Arc<TableDefinition>| {
            let waiting = table
                .attributes
                .obstacles
                .waiting
                .as_ref()
                .filter(|waiting| waiting.views.contains(&view))?;
            let id = GenerationId { number: waiting.generation, ..table.generation()? };
            let shape = waiting
                .shape
                .as_ref()
                .filter(|_| table.mirror().is_some_and(|mirror| mirror.newest == id.number))?;
            Some((Arc::clone(table), table_of_generation(&table.name, &id, shape).ok()?))
        };
        let waiting: Vec<_> = self.session.catalog.tables().filter_map(generation_of).collect();
        for (old, new) in waiting {
            let followed = self.follow(&self.session.catalog, &old, new).catalog;
            for (_, name, _) in followed.changes_since(&self.session.catalog) {
                followed
                    .exact_relation(&name)
                    .inspect(|relation| self.session.catalog.put_relation((*relation).clone()));
            }
        }
    }
}
