//! Changes the definition of a table or a view while materialized views read it.

use std::collections::BTreeSet;
use std::sync::Arc;

use datafusion::physical_expr::utils::collect_columns;
use rainstorm_binder::context::{QueryContext, Session};
use rainstorm_binder::privileges;
use rainstorm_catalog::{
    Catalog, MaterializedView, Namespace, ROW_ID, Relation, TableDefinition, ViewDefinition,
};
use rainstorm_core::graph::{JobGraph, Node};
use rainstorm_core::sql_type::SqlType;
use rainstorm_optimizer::query;
use rainstorm_parser::error::{SqlError, SqlErrorCode};
use rainstorm_parser::parse;
use rainstorm_parser::settings::TimelineUse;
use rainstorm_parser::syntax::Statement;
use rainstorm_parser::types::identifier_sql;
use sqlparser::tokenizer::Span;

use super::{Planner, ScriptPlanner};
use crate::define::Dependency;

const NEEDS_WATERMARK: &str =
    "would need another plan; only the expression and the options of its watermark can change";

/// Why the job of a view cannot continue with another definition of an input.
#[derive(Debug, Clone)]
pub(super) enum Problem {
    /// The column with this name has a wider type. The job can continue while the values fit the former one.
    WiderType(String),
    Other(String),
}

impl std::fmt::Display for Problem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::WiderType(name) => write!(f, "relies on the type of its column '{name}'"),
            Self::Other(reason) => f.write_str(reason),
        }
    }
}

pub(super) fn session_of(catalog: &Catalog) -> Session {
    let mut session = Session { catalog: catalog.clone(), ..Session::default() };
    session.settings.use_timeline(TimelineUse::Reads);
    session
}

impl Planner {
    /// Returns the catalog with another definition of a view or of a table of a source. Its dependents
    /// keep their columns.
    ///
    /// # Errors
    /// If a dependent relies on something that the new definition lacks.
    #[doc(hidden)]
    pub fn redefine(&self, catalog: &Catalog, table: TableDefinition) -> Result<Catalog, SqlError> {
        ScriptPlanner::new(self, Session::default(), "/").with_version(catalog, table)
    }

    /// Returns the columns of a table that a materialized view or a sink reads.
    #[doc(hidden)]
    #[must_use]
    pub fn columns_read_by(
        &self,
        catalog: &Catalog,
        view: &MaterializedView,
        table: &TableDefinition,
    ) -> BTreeSet<String> {
        let job =
            ScriptPlanner::new(self, Session::default(), "/").job_of(&session_of(catalog), view);
        job.map_or_default(|job| columns_read(&job.graph, table))
    }
}

impl ScriptPlanner<'_> {
    /// Like [`with_input`](Self::with_input), and plain views keep their columns too.
    pub(super) fn with_version(
        &self,
        catalog: &Catalog,
        table: TableDefinition,
    ) -> Result<Catalog, SqlError> {
        let name = table.name.clone();
        let mut after = session_of(&self.with_input(catalog, table)?);
        match self.keep_plain_views(&session_of(catalog), &mut after, &name).first() {
            Some((view, cause)) => {
                Err(refusal(&name, &format!("view '{view}' would break: {cause}")))
            }
            None => Ok(after.catalog),
        }
    }

    /// Makes the plain views of a changed relation keep their columns. Returns the names of those that
    /// cannot, each with the cause.
    pub(super) fn keep_plain_views(
        &self,
        before: &Session,
        after: &mut Session,
        name: &str,
    ) -> Vec<(String, String)> {
        let _others = privileges::unrestricted();
        let mut broken = Vec::new();
        let columns = |session: &Session, view: &ViewDefinition| {
            let schema = query::view_schema(
                QueryContext { session, ..self.context() },
                view,
                Span::empty(),
            )?;
            Ok::<Vec<_>, _>(schema.fields().iter().map(|field| field.name().clone()).collect())
        };
        let mut dependents = self.definer(true).dependents(before, Dependency::Relation(name));
        dependents.sort_by_key(|view| before.catalog.id(Namespace::Relation, view.name()));
        for dependent in dependents {
            let Relation::View(view) = dependent else { continue };
            let Ok(wanted) = columns(before, &view) else { continue };
            if columns(after, &view).is_ok_and(|now| now == wanted) {
                continue;
            }
            let bare = ViewDefinition { columns: Vec::new(), ..(*view).clone() };
            let kept = columns(before, &bare).ok().and_then(|own| with_columns(&view, &own));
            let errors: rainstorm_parser::error::SqlErrors =
                match kept.map(|kept| (columns(after, &kept), kept)) {
                    Some((Ok(_), kept)) => {
                        after.catalog.put_relation(Relation::View(Arc::new(kept)));
                        continue;
                    }
                    Some((Err(errors), _)) => errors,
                    None => continue,
                };
            let cause = errors.0.first().map_or("", |error| &error.message);
            broken.push((view.name.clone(), cause.to_owned()));
        }
        let captures = self.definer(true).captured_columns([before, after], name);
        broken.extend(captures.into_iter().map(|capture| (capture.view.clone(), capture.cause())));
        broken
    }

    /// Returns the catalog with another definition of a table or a view, if each of its materialized
    /// views can continue with it.
    pub(super) fn with_input(
        &self,
        catalog: &Catalog,
        table: TableDefinition,
    ) -> Result<Catalog, SqlError> {
        let name = table.name.clone();
        let (after, problems) = self.problems_with(catalog, table);
        match problems.first() {
            Some((view, problem)) => Err(refusal(&name, &format!("{view} {problem}"))),
            None => Ok(after.catalog),
        }
    }

    /// Returns a session with another definition of a table or a view, and the materialized views that
    /// cannot continue with it, each with the reason.
    pub(super) fn problems_with(
        &self,
        catalog: &Catalog,
        mut table: TableDefinition,
    ) -> (Session, Vec<(MaterializedView, Problem)>) {
        let _others = privileges::unrestricted();
        let (before, mut after) = (session_of(catalog), session_of(catalog));
        let Some(old) = catalog.exact_table(&table.name) else { return (after, Vec::new()) };
        let put = |session: &mut Session, table: &TableDefinition| {
            session.catalog.put_table(table.clone());
        };
        put(&mut after, &table);
        let views = catalog.views_using(Namespace::Relation, &table.name).into_iter();
        let mut views: Vec<_> =
            views.map(|view| (self.job_of(&before, &view).ok(), view)).collect();
        // A later statement of the script may have created a view of the new definition.
        views.retain(|(job, view)| job.is_some() || self.job_of(&after, view).is_err());
        table.pin_columns(old, views.iter().map(|(_, view)| view.record.id.clone()).collect());
        put(&mut after, &table);
        let problems = views.into_iter().filter_map(|(job, view)| {
            let problem = self.problem_of(&view, &job?.graph, [old, &table], &after)?;
            Some((view, problem))
        });
        let problems = problems.collect();
        (after, problems)
    }

    /// Says why a view with this graph cannot continue over a new definition of its input, if it cannot.
    fn problem_of(
        &self,
        view: &MaterializedView,
        graph: &JobGraph,
        [old, new]: [&TableDefinition; 2],
        after: &Session,
    ) -> Option<Problem> {
        let wider = match problem_of_columns(view, graph, [old, new]) {
            Some(other @ Problem::Other(_)) => return Some(other),
            wider => wider,
        };
        let changes_watermark = old.columns == new.columns
            && old.watermark != new.watermark
            && !old.is_materialized_view();
        let job = match self.job_of(after, view) {
            Ok(job) => job,
            Err(_) if changes_watermark => return Some(Problem::Other(NEEDS_WATERMARK.to_owned())),
            Err(errors) => {
                return Some(Problem::Other(format!("would break: {}", errors.0.first()?.message)));
            }
        };
        if wider.is_some() {
            return wider;
        }
        let takes_changes = view.table.sink_target().is_some_and(|target| target.takes_changes);
        if new.is_mutable() && !old.is_mutable() && !takes_changes {
            return Some(Problem::Other("relies on it being append-only".to_owned()));
        }
        let keeps_key = new.has_key_of(old);
        let ids = |graph: &JobGraph| -> Vec<_> {
            graph.dataflow().iter().filter(|it| it.is_checkpointed()).map(Node::id).collect()
        };
        if ids(graph) == ids(&job.graph)
            || !changes_watermark && keeps_key && old.managed().is_some()
        {
            return None;
        }
        Some(Problem::Other(if changes_watermark {
            NEEDS_WATERMARK.to_owned()
        } else if keeps_key {
            "would lose its state".to_owned()
        } else {
            format!("relies on its key ({})", old.key().join(", "))
        }))
    }
}

/// Says why a view cannot continue to read its columns. A wider type is named only if nothing else is wrong.
fn problem_of_columns(
    view: &MaterializedView,
    graph: &JobGraph,
    [old, new]: [&TableDefinition; 2],
) -> Option<Problem> {
    let (stored_old, stored_new) = (old.stored(), new.stored());
    let mut wider = None;
    for name in columns_read(graph, &stored_old) {
        let [own, later] =
            [&stored_old, &stored_new].map(|table| table.column_with_id(stored_old.id_of(&name)));
        let is_wider = own.zip(later).is_some_and(|(own, later)| own.is_narrower_than(later));
        let type_in = |table: &TableDefinition| {
            let column = table.column_with_id(stored_old.id_of(&name))?;
            let is_logical = table.mirror().is_some() && column.sql_type.is_logical()
                || matches!(column.sql_type.leaf(), SqlType::Bpchar(_));
            Some((column.data_type.clone(), is_logical.then(|| column.sql_type.clone())))
        };
        let is_nullable = |table: &TableDefinition| {
            let Some(own) = table.managed() else { return false };
            own.schema
                .column_with_name(stored_old.id_of(&name))
                .is_some_and(|(_, field)| field.is_nullable())
        };
        if query::is_writable(old) && is_nullable(new) && !is_nullable(old) {
            return Some(Problem::Other(format!("relies on its column '{name}' being NOT NULL")));
        }
        match type_in(&stored_new) {
            None if name == ROW_ID => {
                return Some(Problem::Other("relies on its key".to_owned()));
            }
            None => return Some(Problem::Other(format!("reads its column '{name}'"))),
            Some(_) if is_wider && view.table.is_sink() => {}
            Some(_) if is_wider => wider = Some(Problem::WiderType(name)),
            found if found != type_in(&stored_old) => {
                return Some(Problem::Other(format!("relies on the type of its column '{name}'")));
            }
            Some(_) if has_other_labels(old, new, &name) && orders_enums(graph) => {
                return Some(Problem::Other(format!(
                    "relies on the order of the labels of '{name}'"
                )));
            }
            Some(_) => {}
        }
    }
    wider
}

/// Returns whether the labels of a mirrored enum differ between two definitions of its column.
fn has_other_labels(old: &TableDefinition, new: &TableDefinition, column: &str) -> bool {
    let labels = |table: &TableDefinition| table.attributes.details.get(column)?.labels.clone();
    labels(old).zip(labels(new)).is_some_and(|(old, new)| old != new)
}

/// Returns whether any expression of a graph looks up the position of a label.
fn orders_enums(graph: &JobGraph) -> bool {
    format!("{graph:?}").contains("postgres_enum")
}

pub(super) fn refusal(name: &str, cause: &str) -> SqlError {
    let error = SqlError::at(
        SqlErrorCode::HasDependents,
        Span::empty(),
        format!("cannot change '{name}': {cause}"),
    );
    error.with_help("replace or drop that dependent first")
}

/// Returns the stored columns of a table that a job reads. A source of several tables may read all.
fn columns_read(graph: &JobGraph, table: &TableDefinition) -> BTreeSet<String> {
    let mut read = BTreeSet::new();
    for source in graph.stages.iter().filter_map(|stage| stage.source.as_ref()) {
        let is_shared =
            table.implementation().and_then(|it| it.shared_log(&table.options)).is_some();
        if source.query.is_some() || is_shared && source.connector == table.connector {
            read.extend(table.visible_columns().into_iter().map(|column| column.name.clone()));
        } else if source.table == table.name {
            read.extend(
                source.schema.fields().iter().map(|field| table.name_of(field.name()).to_owned()),
            );
            read.extend(
                source
                    .filters
                    .iter()
                    .flat_map(collect_columns)
                    .map(|column| table.name_of(column.name()).to_owned()),
            );
        }
    }
    read.retain(|name| table.columns.iter().any(|column| column.name == *name));
    read
}

/// Returns a plain view that selects only these columns of its query.
fn with_columns(view: &ViewDefinition, columns: &[String]) -> Option<ViewDefinition> {
    let quoted = |name: &String| {
        if view.is_postgres() {
            format!("\"{}\"", name.replace('"', "\"\""))
        } else {
            identifier_sql(name)
        }
    };
    let list: Vec<_> = columns.iter().map(quoted).collect();
    let query_sql = format!("SELECT {} FROM (\n{}\n) AS q", list.join(", "), view.query_sql);
    let parsed = parse::parse_script_in(&query_sql, view.is_postgres()).ok()?.pop()?;
    let Statement::Query(mut query) = parsed.statement else { return None };
    view.pin().attach(&mut query);
    Some(ViewDefinition { query: (*query).into(), query_sql, ..view.clone() })
}
