//! Materialized views. Each has a query, a table for its rows, and a record of its job.
//!
//! A *build* is one run of that query from the beginning, with its own job and directory. Readers
//! see the *served* build. When a new one has caught up, it replaces the served one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::DataType;
use rainstorm_core::connector::files::MONITOR_INTERVAL;
use rainstorm_core::connector::{CHANGELOG_MODE, TableOptions};
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::wording::identifier_sql;
use serde::{Deserialize, Serialize};

use super::{
    Catalog, Draft, ExternalTables, Namespace, NextLayout, Relation, TableDefinition, TableKind,
    undeclared,
};

/// The hidden primary key of an updating view whose query has no usable key.
pub const ROW_ID: &str = "_row_id";
/// The bounds of the interval at which a view looks for the commits of its tables.
const POLL_MS: (u64, u64) = (50, 1000);

/// A materialized view, as [`Relation::kind`] returns it.
#[derive(Debug, Clone)]
pub struct MaterializedView {
    /// Its entry in the catalog, with its name and its columns.
    pub table: Arc<TableDefinition>,
    /// The query as written.
    pub query: String,
    pub record: Materialization,
}

impl MaterializedView {
    pub fn new(mut table: TableDefinition, query: String, record: Materialization) -> Self {
        if table.is_materialized_view() {
            table.change_view(|view| view.query.clone_from(&query));
        } else {
            table.kind = TableKind::Materialized(Arc::new(ViewDetails::new(&query, &record)));
        }
        Self { table: Arc::new(table.with_materialization(&record)), query, record }
    }

    /// Returns the view with another record.
    pub fn with_record(&self, record: &Materialization) -> Self {
        let table = Arc::new(self.table.with_materialization(record));
        let record = table.materialization().unwrap_or_else(|| record.clone());
        Self { table, query: self.query.clone(), record }
    }

    /// Returns the view as it is once a build is served.
    pub fn serving(&self, build: u64) -> Self {
        self.with_record(&Materialization { build, served: Some(build), ..self.record.clone() })
    }

    pub fn of(table: &Arc<TableDefinition>) -> Option<Self> {
        let record = table.materialization()?;
        let query = table.materialized_query().unwrap_or_default().to_owned();
        Some(Self { table: Arc::clone(table), query, record })
    }

    /// Returns the view after an object that it uses has been renamed. `rewrite` changes a query.
    pub fn with_renamed_input<E>(
        &self,
        (from, to): (&str, &str),
        rewrite: impl Fn(&str) -> Result<String, E>,
    ) -> Result<Self, E> {
        let (mut table, mut record) = (TableDefinition::clone(&self.table), self.record.clone());
        let names = record.relations.iter_mut().chain(&mut record.followed);
        names.filter(|name| *name == from).for_each(|name| to.clone_into(name));
        record.select = rewrite(&record.select)?;
        table.rewrite_next_layout(&rewrite)?;
        if let Some(mut target) = table.sink_target().filter(|target| target.input == from) {
            to.clone_into(&mut target.input);
            table.set_sink_target(&target);
        }
        table.change_view(|view| {
            view.renamed_inputs.retain(|renamed| Some(renamed.build) >= record.served);
            let (from, to) = (from.to_owned(), to.to_owned());
            view.renamed_inputs.push(RenamedInput { build: record.build, from, to });
        });
        Ok(Self::new(table, rewrite(&self.query)?, record))
    }
}

impl std::fmt::Display for MaterializedView {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} '{}'", self.table.kind_of_view(), self.table.name)
    }
}

/// What a materialized view or a sink has beside its table.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ViewDetails {
    /// The query as written.
    pub query: String,
    pub record: Materialization,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next_layout: Option<NextLayout>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub renamed_inputs: Vec<RenamedInput>,
    /// Present if the view is a draft.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub draft: Option<Draft>,
    /// The columns that it has found in the tables of external catalogs.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub external_tables: ExternalTables,
}

impl ViewDetails {
    /// Creates the details of a new view.
    pub fn new(query: &str, record: &Materialization) -> Self {
        Self {
            query: query.to_owned(),
            record: record.clone(),
            next_layout: None,
            renamed_inputs: Vec::new(),
            draft: None,
            external_tables: ExternalTables::new(),
        }
    }
}

/// An input that was renamed while `build` was the newest. The jobs up to that one keep the old name.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RenamedInput {
    build: u64,
    from: String,
    to: String,
}

/// The record of a materialized view.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Materialization {
    /// Distinguishes the view from all others, also from earlier ones of its name.
    pub id: String,
    /// How far it may lag behind its input.
    pub freshness_ms: u64,
    /// The settings of its jobs.
    pub settings: BTreeMap<String, String>,
    /// The tables whose later commits it follows.
    pub followed: Vec<String>,
    /// The tables, views and functions that its query uses, also through plain views.
    pub relations: Vec<String>,
    pub functions: Vec<String>,
    /// The query of its jobs, whose rows include any [`ROW_ID`].
    pub select: String,
    pub has_row_id: bool,
    /// The number of the newest build, from 1.
    pub build: u64,
    /// The build that readers see. `None` until the first has caught up.
    pub served: Option<u64>,
    /// Whether its job is stopped.
    pub is_suspended: bool,
}

impl Materialization {
    /// The directory of SDFS that holds the directories of builds.
    pub const DIRECTORY: &str = "tables";

    /// Returns the name of a build, which its job and its directory have.
    #[must_use]
    pub fn build_name(&self, build: u64) -> String {
        format!("{}-{build}", self.id)
    }

    /// Returns the tables and views that its query uses, also through plain views.
    #[must_use]
    pub fn inputs(&self) -> &[String] {
        &self.relations
    }

    fn directory_of(build_name: &str) -> String {
        format!("sdfs:///{}/{build_name}", Self::DIRECTORY)
    }

    /// Returns how far it may lag behind its input.
    #[must_use]
    pub fn freshness(&self) -> Duration {
        Duration::from_millis(self.freshness_ms)
    }

    /// Returns the definitions and the INSERT of the newest build of `view`. `removals` has the last
    /// removal of rows from each followed table.
    #[must_use]
    pub fn job(
        &self,
        view: &TableDefinition,
        catalog: &Catalog,
        removals: &BTreeMap<String, u64>,
    ) -> (Catalog, String) {
        self.job_with(view, catalog, removals, |_| ())
    }

    /// Like [`job`](Self::job), for a build on the timeline. The job must be planned as that of a
    /// view, with the timeline. `removals` is needed only for tables that it
    /// [may poll](Self::may_poll).
    #[must_use]
    pub fn ticked_job(
        &self,
        view: &TableDefinition,
        catalog: &Catalog,
        removals: &BTreeMap<String, u64>,
    ) -> (Catalog, String) {
        self.job_with(view, catalog, removals, |target| {
            target.kind = TableKind::ViewOutput(view.name.clone());
        })
    }

    fn job_with(
        &self,
        view: &TableDefinition,
        catalog: &Catalog,
        removals: &BTreeMap<String, u64>,
        adapt_target: impl FnOnce(&mut TableDefinition),
    ) -> (Catalog, String) {
        let mut used = catalog.only(&self.relations, &self.functions);
        self.follow(&mut used, removals);
        used.show_to(self);
        used.show_external_tables(view, self);
        if let Some(sink) = view.sink_target() {
            sink.prepare_inputs(self, &mut used);
            sink.show_added(view, &mut used);
            let target = sink.table_of(view);
            let insert = format!("INSERT INTO {} {}", identifier_sql(&target.name), self.select);
            used.put_relation(Relation::Table(Arc::new(target)));
            return (used, insert);
        }
        let newest = view.with_materialization(&Self { served: Some(self.build), ..self.clone() });
        let select = newest.materialization().map_or_else(|| self.select.clone(), |it| it.select);
        let name = view.output_name("materialized view");
        let insert = format!("INSERT INTO {} {select}", identifier_sql(&name));
        let mut target = TableDefinition { name, ..newest.stored().without_attributes() };
        adapt_target(&mut target);
        used.put_relation(Relation::Table(Arc::new(target)));
        (used, insert)
    }

    /// Returns whether a build on the timeline may poll the files of a table that it follows.
    #[must_use]
    pub fn may_poll(&self, table: &TableDefinition, catalog: &Catalog) -> bool {
        let may_join_by_time = |sql: &str| {
            let sql = sql.to_ascii_uppercase();
            sql.contains("SYSTEM_TIME") || sql.contains("ASOF")
        };
        let mut views =
            self.relations.iter().filter_map(|name| match catalog.exact_relation(name)? {
                Relation::View(view) => Some(&view.query_sql),
                Relation::Table(_) => None,
            });
        !table.is_ticked()
            || table.has_versions()
                && (may_join_by_time(&self.select) || views.any(|sql| may_join_by_time(sql)))
    }

    /// Makes the followed tables of a catalog unbounded.
    pub fn follow(&self, catalog: &mut Catalog, removals: &BTreeMap<String, u64>) {
        let interval = (self.freshness_ms / 20).clamp(POLL_MS.0, POLL_MS.1);
        for name in &self.followed {
            let Some(mut table) = catalog.exact_table(name).cloned() else { continue };
            let options = &mut Arc::make_mut(&mut table).options;
            options.insert(MONITOR_INTERVAL.to_owned(), format!("{interval} ms"));
            if let Some(&removal) = removals.get(name) {
                ScanRequest::update(options, |scan| scan.last_removal = Some(removal));
            }
            catalog.put_relation(Relation::Table(table));
        }
    }
}

impl TableDefinition {
    /// Returns whether it is the table of a materialized view.
    #[must_use]
    pub fn is_materialized_view(&self) -> bool {
        self.view().is_some()
    }

    /// Returns the text of the query, if it is a materialized view.
    #[must_use]
    pub fn materialized_query(&self) -> Option<&str> {
        self.view().map(|view| view.query.as_str())
    }

    /// Returns its record, if it is a materialized view. A stored view whose record cannot be read
    /// is not loaded, and is kept as unreadable.
    #[must_use]
    pub fn materialization(&self) -> Option<Materialization> {
        self.view().map(|view| view.record.clone())
    }

    /// Returns its [id](Materialization::id), if it is a materialized view.
    #[must_use]
    pub fn view_id(&self) -> Option<&str> {
        self.view().map(|view| view.record.id.as_str())
    }

    /// Returns the name that an input of this view had when a build began.
    #[must_use]
    pub fn input_name_in(&self, build: u64, name: &str) -> String {
        let renamed = self.view().into_iter().flat_map(|view| &view.renamed_inputs);
        let since = renamed.rev().filter(|renamed| renamed.build >= build);
        since
            .fold(name, |name, renamed| if renamed.to == name { &renamed.from } else { name })
            .to_owned()
    }

    /// Returns its record with the names that the inputs have in the definitions of its newest job.
    #[must_use]
    pub fn record_of_job(
        &self,
        record: &Materialization,
        definitions: &Catalog,
    ) -> Materialization {
        let mut record = record.clone();
        for name in record.relations.iter_mut().chain(&mut record.followed) {
            // The job may have been submitted after the renaming.
            let former = self.input_name_in(record.build, name);
            if definitions.exact_relation(&former).is_some() {
                *name = former;
            }
        }
        record
    }

    /// Returns the name of the view, if this is the table into which its job on the timeline inserts.
    pub fn output_of(&self) -> Option<String> {
        if let TableKind::ViewOutput(view) = &self.kind { Some(view.clone()) } else { None }
    }

    /// Returns the name of the table into which the job of this view inserts. No input has it.
    pub(crate) fn output_name(&self, kind: &str) -> String {
        let inputs = self.view().map_or(&[][..], |view| &view.record.relations);
        let mut name = format!("{kind} {}", self.name);
        while inputs.iter().any(|input| input.eq_ignore_ascii_case(&name)) {
            name.push('_');
        }
        name
    }

    /// Returns a copy with another record, and with the path of the build that this one serves.
    #[must_use]
    pub fn with_materialization(&self, record: &Materialization) -> Self {
        let (mut table, mut record) = (self.clone(), record.clone());
        let build = record.served.unwrap_or(record.build);
        table.adopt_layout(&mut record, build);
        let served = record.build_name(build);
        table.options.insert("path".to_owned(), Materialization::directory_of(&served));
        table.change_view(|view| view.record = record);
        table
    }

    /// Returns the plain table that holds the rows of a materialized view. Any other table is
    /// returned as it is.
    #[must_use]
    pub fn stored(&self) -> Self {
        let mut table = self.clone();
        let Some(view) = self.view() else { return table };
        table.kind = TableKind::Plain;
        if view.record.has_row_id {
            table.columns.push(undeclared(ROW_ID, DataType::Utf8View));
            table.primary_key = vec![ROW_ID.to_owned()];
        }
        table
    }

    /// Returns the files of the served build as a plain table. If the view has a key, their first
    /// column is the row kind.
    pub fn served_files(&self) -> TableOptions {
        let stored = self.stored();
        let mut lines = stored.lines().unwrap_or_else(|| stored.clone());
        lines.primary_key = stored.primary_key;
        lines.options.remove(CHANGELOG_MODE);
        lines.connector_options()
    }
}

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
}
