//! Plans the scan of a table, with its computed columns and its watermark.

use std::borrow::Cow;
use std::sync::Arc;

use datafusion::common::TableReference;
use datafusion::error::Result;
use datafusion::logical_expr::{LogicalPlanBuilder, TableSource};
use rainstorm_catalog::syntax::pin::needs_no_pin;
use rainstorm_catalog::{CatalogTable, ColumnKind, TableDefinition};
use rainstorm_core::semantics::{Semantics, SemanticsVersion};
use rainstorm_parser::error::fail;

use super::metadata::checking_function;
use super::relation::PlannedRelation;
use super::{Binder, changelog, physical};
use crate::metadata_columns::MetadataColumns as _;
use crate::stream::{Results, derive};

impl Binder<'_> {
    /// Binds a table in its own dialect and in the query's time zone.
    pub(super) fn table_in_dialect(
        &self,
        table: &Arc<TableDefinition>,
    ) -> Result<Arc<dyn TableSource>> {
        let table = &table.by_ids();
        let semantics = Semantics { dialect: table.dialect(), ..self.context.semantics() };
        if semantics == self.context.semantics() || table.expressions().all(needs_no_pin) {
            return self.table(table);
        }
        let name = TableReference::bare(table.name.as_str());
        let plan = self.pinned_plan(semantics, |binder| {
            let source = binder.table(table)?;
            match source.get_logical_plan().map(Cow::into_owned) {
                Some(plan) => Ok(plan),
                None => LogicalPlanBuilder::scan(name, source, None)?.build(),
            }
        })?;
        Ok(Arc::new(PlannedRelation::new(plan)))
    }

    /// Decides whether a table of snapshots is followed, which a hint or a materialized view asks for.
    fn with_snapshots(&self, table: &Arc<TableDefinition>) -> Arc<TableDefinition> {
        let Some(catalog) = table.table_catalog() else { return Arc::clone(table) };
        let mut table = table.with_options(&self.hint.options());
        if let Some(interval) = self.context.session.settings.poll_interval_of_view() {
            catalog.follow(&mut table.options, interval);
        }
        // A temporal join and the removal of repeated changes ask for the last row of each key.
        let wants_last_rows =
            self.versioned.contains(&table.name) || self.context.session.settings.repeats_changes();
        if table.has_identifier_key() && table.emits_changes() && !wants_last_rows {
            table.primary_key.clear();
        }
        Arc::new(table)
    }

    pub(super) fn table(&self, table: &Arc<TableDefinition>) -> Result<Arc<dyn TableSource>> {
        let table = self.with_snapshots(table);
        let table = &self.as_scanned(table.seen_with(self.context.semantics()))?;
        // The rows of a log were rounded when they were posted.
        let rounds = self.context.is_postgres()
            && self.context.semantics().version >= SemanticsVersion::V5
            && table.scan_mark().is_none()
            && !table.is_log();
        let unrounded = rounds.then(|| table.with_unrounded_times()).flatten();
        let read = Arc::new(unrounded.as_ref().unwrap_or(table).for_source().map_err(fail)?);
        let lines = read.ordered_lines().map(Arc::new);
        let source = Arc::new(CatalogTable::new(Arc::clone(lines.as_ref().unwrap_or(&read))));
        let computed = table.columns.iter().any(|column| column.kind != ColumnKind::Physical);
        let shortened = table.physical_columns().any(|column| {
            column.sql_type.coarser_unit().is_some() || checking_function(table, column).is_some()
        }) || unrounded.as_ref().is_some_and(|read| read.columns != table.columns);
        let has_changes = table.emits_changes();
        if !computed && !shortened && !has_changes && table.watermark.is_none() && lines.is_none() {
            return Ok(source);
        }
        let name = TableReference::bare(table.name.as_str());
        let mut scan = LogicalPlanBuilder::scan(name, source, None)?;
        if lines.is_some() && table.has_upserts() {
            scan = changelog::last_rows(scan, &table.primary_key, self.context.functions)?;
        } else if lines.is_some() {
            scan = changelog::rows(scan, self.context.functions)?;
        }
        if shortened || table.columns.iter().any(|column| column.metadata_key().is_some()) {
            let given = table.columns.iter().filter(|column| !column.is_computed());
            let columns = given
                .map(|column| self.declared(table, column, scan.schema(), unrounded.is_some()));
            let columns = columns.collect::<Result<Vec<_>>>()?;
            scan = scan.project(columns)?;
        }
        let scan = scan.build()?;
        let mut columns = Vec::with_capacity(table.columns.len());
        for column in &table.columns {
            columns.push(match &column.kind {
                ColumnKind::Physical | ColumnKind::Metadata(_) => physical(&column.name),
                ColumnKind::Computed(expr) => {
                    self.expression(expr, scan.schema())?.alias(&column.name)
                }
            });
        }
        if has_changes {
            return Ok(Arc::new(PlannedRelation::new(self.changes(table, &scan, columns)?)));
        }
        let mut builder = LogicalPlanBuilder::from(scan);
        if computed {
            builder = builder.project(columns)?;
        }
        let mut plan = builder.build()?;
        // No watermark applies if an upsert can change a row of any age, or if the changelog is
        // bounded and all its changes count.
        let keeps_time = lines.is_none()
            || !(table.has_upserts() || derive(&plan, Results::Changes)?.properties.bounded);
        if let Some((time, expr)) = table.watermark.as_ref().filter(|_| keeps_time) {
            plan = self.with_watermark(plan, time, expr)?;
        }
        Ok(Arc::new(PlannedRelation::new(plan)))
    }
}
