//! Materialized views. Each has a query, a table for its rows, and a record of its job.
//!
//! A *build* is one run of that query from the beginning, with its own job and directory. Readers
//! see the *served* build. When a new one has caught up, it replaces the served one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use arrow::datatypes::DataType;
use rainstorm_core::connector::{CHANGELOG_MODE, TableOptions, view_errors};
use rainstorm_core::graph::LateAggregate;
use serde::{Deserialize, Serialize};

use super::{Draft, ExternalTables, NextLayout, TableDefinition, TableKind, undeclared};

/// The hidden primary key of an updating view whose query has no usable key.
pub const ROW_ID: &str = "_row_id";

/// A materialized view, as [`Relation::kind`] returns it.
#[derive(Debug, Clone, PartialEq)]
pub struct MaterializedView {
    /// Its entry in the catalog, with its name and its columns.
    pub table: Arc<TableDefinition>,
    /// The query as written.
    pub query: String,
    pub record: Materialization,
}

impl MaterializedView {
    pub fn new(mut table: TableDefinition, query: String, record: Materialization) -> Self {
        table = table.with_materialization(&record);
        table.change_view(|view| view.query.clone_from(&query));
        Self { table: Arc::new(table), query, record }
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

    /// Returns the view with each text of its query changed by `rewrite`.
    pub fn with_texts<E>(&self, rewrite: impl Fn(&str) -> Result<String, E>) -> Result<Self, E> {
        let mut table = TableDefinition::clone(&self.table);
        table.rewrite_next_layout(&rewrite)?;
        let record =
            Materialization { select: rewrite(&self.record.select)?, ..self.record.clone() };
        Ok(Self::new(table, rewrite(&self.query)?, record))
    }

    /// Returns the view after an object that it uses has been renamed. `rewrite` changes a query.
    pub fn with_renamed_input<E>(
        &self,
        (from, to): (&str, &str),
        rewrite: impl Fn(&str) -> Result<String, E>,
    ) -> Result<Self, E> {
        let Self { table, query, mut record } = self.with_texts(rewrite)?;
        let mut table = Arc::unwrap_or_clone(table);
        let names = record.relations.iter_mut().chain(&mut record.followed);
        names.filter(|name| *name == from).for_each(|name| to.clone_into(name));
        if let Some(mut target) = table.sink_target() {
            if target.input == from {
                to.clone_into(&mut target.input);
            } else if view_errors::view_name(&target.input) == Some(from) {
                target.input = view_errors::name_for(to);
            }
            table.set_sink_target(&target);
        }
        table.change_view(|view| {
            view.renamed_inputs.retain(|renamed| Some(renamed.build) >= record.served);
            let (from, to) = (from.to_owned(), to.to_owned());
            view.renamed_inputs.push(RenamedInput { build: record.build, from, to });
        });
        Ok(Self::new(table, query, record))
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
    /// The aggregates of its first build that lack earlier rows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub late_aggregates: Vec<LateAggregate>,
    /// The columns that depend on those, each with the time in milliseconds since which it covers all rows.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub late_columns: BTreeMap<String, i64>,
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
            late_aggregates: Vec::new(),
            late_columns: BTreeMap::new(),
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

    /// Returns a copy with another record, and with the path of the build that this one serves. A plain
    /// table becomes a view without a query.
    #[must_use]
    pub fn with_materialization(&self, record: &Materialization) -> Self {
        let (mut table, mut record) = (self.clone(), record.clone());
        if !table.is_materialized_view() {
            table.kind = TableKind::Materialized(Arc::new(ViewDetails::new("", &record)));
        }
        let build = record.served.unwrap_or(record.build);
        table.adopt_layout(&mut record, build);
        let served = record.build_name(build);
        table.options.insert("path".to_owned(), Materialization::directory_of(&served));
        table.change_view(|view| {
            view.record = record;
            // A rebuild computes all aggregates from the same rows.
            if build > 1 {
                view.late_aggregates.clear();
                view.late_columns.clear();
            }
        });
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
