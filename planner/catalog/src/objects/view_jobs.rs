//! The definitions that the job of a materialized view or a sink is planned with.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::Connector;
use rainstorm_core::connector::files::MONITOR_INTERVAL;
use rainstorm_core::connector::options::WATERMARK_OPTION_PREFIX;
use rainstorm_core::graph::ScanRequest;
use rainstorm_core::wording::identifier_sql;

use super::Catalog;
use crate::definition::{
    Column, ExternalCatalog, Materialization, Relation, SinkTarget, TableDefinition, TableKind,
};

/// The bounds of the interval at which a view looks for the commits of its tables.
const POLL_MS: (u64, u64) = (50, 1000);

impl Materialization {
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
            used.put_table(target);
            return (used, insert);
        }
        let newest = view.with_materialization(&Self { served: Some(self.build), ..self.clone() });
        let select = newest.materialization().map_or_else(|| self.select.clone(), |it| it.select);
        let name = view.output_name("materialized view");
        let insert = format!("INSERT INTO {} {select}", identifier_sql(&name));
        let mut target = TableDefinition { name, ..newest.stored().without_attributes() };
        adapt_target(&mut target);
        used.put_table(target);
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
                _ => None,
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
            catalog.put_table(table);
        }
    }
}

impl TableDefinition {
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
        if names(self) != names(later) || self.is_narrower_than(later) {
            table.columns.clone_from(&later.columns);
            table.attributes.stored.clone_from(&later.attributes.stored);
        }
        table
    }

    /// Returns whether one of its columns has a wider type in a later definition.
    pub fn is_narrower_than(&self, later: &Self) -> bool {
        let is_wider = |column: &Column| {
            later
                .columns
                .iter()
                .any(|wider| wider.name == column.name && column.is_narrower_than(wider))
        };
        self.columns.iter().any(is_wider)
    }

    /// Takes the watermark's expression and options from a later definition, if that has the same event time.
    fn adopt_watermark(&mut self, later: &Self) {
        let (Some((time, expr)), Some((later_time, later_expr))) =
            (&mut self.watermark, &later.watermark)
        else {
            return;
        };
        if time != later_time {
            return;
        }
        if expr.to_string() != later_expr.to_string() {
            expr.clone_from(later_expr);
        }
        self.options.retain(|key, _| !key.starts_with(WATERMARK_OPTION_PREFIX));
        let options =
            later.options.iter().filter(|(key, _)| key.starts_with(WATERMARK_OPTION_PREFIX));
        self.options.extend(options.map(|(key, value)| (key.clone(), value.clone())));
    }

    /// Returns the definitions of this view's newest job with the changes that ALTER has made to its
    /// tables since, or `None` if there are none. `wanted` has those that a new job would get.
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
            let Some(earlier) = earlier else { continue };
            // The query of the job has the names that the columns had when it was submitted.
            let later =
                &if is_target(later) { Self::clone(later) } else { later.named_as_in(earlier) };
            let follows_types = self.is_sink() && earlier.is_narrower_than(later);
            let mut table = if is_widened || follows_types || later.managed().is_none() {
                earlier.updated_by(later)
            } else {
                Self::clone(earlier)
            };
            table.adopt_watermark(later);
            if table != **earlier {
                has_changed = true;
                updated.put_table(table);
            }
        }
        has_changed.then_some(updated)
    }
}

impl SinkTarget {
    /// Lets the job of a sink see the columns that it has gained.
    pub(crate) fn show_added(&self, sink: &TableDefinition, definitions: &mut Catalog) {
        if let Some(mut input) =
            definitions.input_of(sink).filter(|_| !self.added.is_empty()).cloned()
        {
            let names: Vec<_> = self
                .table_of(sink)
                .columns
                .iter()
                .map(|own| self.input_column(&own.name).to_owned())
                .collect();
            Arc::make_mut(&mut input).attributes.visible_columns = Some(names);
            definitions.put_table(input);
        }
    }

    /// Makes the job expect retractions from inputs that have only had insertions so far.
    pub(crate) fn prepare_inputs(&self, record: &Materialization, definitions: &mut Catalog) {
        for name in record.followed.iter().filter(|_| self.takes_changes) {
            let table =
                definitions.exact_table(name).filter(|it| it.is_ticked() && !it.is_mutable());
            if let Some(mut table) = table.cloned() {
                Arc::make_mut(&mut table).attributes.is_mutable = true;
                definitions.put_table(table);
            }
        }
    }
}

impl Catalog {
    /// Gives the inputs of a view the columns that it sees.
    pub fn show_to(&mut self, view: &Materialization) {
        for name in &view.relations {
            let Some(table) =
                self.exact_table(name).filter(|table| !table.attributes.pins.is_empty())
            else {
                continue;
            };
            let mut table = TableDefinition::clone(table);
            let pins = std::mem::take(&mut table.attributes.pins);
            let pin = pins.into_iter().find(|pin| pin.views.contains(&view.id));
            table.attributes.visible_columns = pin.map(|pin| pin.columns);
            self.put_table(table);
        }
    }

    /// Gives the external catalogs of a view the tables that it has found in them.
    pub fn show_external_tables(&mut self, view: &TableDefinition, record: &Materialization) {
        let Some(known) = view.external_tables() else { return };
        for name in &record.relations {
            if let Some(catalog) = self.exact_table(name).and_then(|table| table.external_catalog())
            {
                self.put_relation(ExternalCatalog { known: known.clone(), ..catalog }.holder());
            }
        }
    }
}
