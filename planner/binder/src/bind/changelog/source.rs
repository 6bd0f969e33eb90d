//! Plans the scan of a table whose source emits changes.
//!
//! ```text
//! Projection: the table's columns; non-deterministic ones are computed here
//!   ChangelogNormalize, if a retraction may differ from its row
//!     Watermark
//!       Projection: the other computed columns
//!         TableScan
//! ```

use std::collections::BTreeSet;
use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::common::Column;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, ident};
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::connector::{CHANGELOG_COLUMN, CHANGELOG_MODE, SINK_PARALLELISM, SourceMode};
use rainstorm_core::graph::{ScanChanges, ScanRequest};
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::settings::RuntimeMode;
use rainstorm_parser::visit::visit_expressions;
use sqlparser::ast;
use sqlparser::tokenizer::Span;

use super::columns;
use crate::bind::Binder;
use crate::inspect::{describe, origin_metadata, varying_metadata};
use crate::stream::{ChangelogNormalize, Normalization, Pinned, Watermark, node_of, plan_of};

impl Binder<'_> {
    /// Returns a table as it is scanned. If its changes are applied by key, a deletion needs no
    /// other column.
    ///
    /// # Errors
    /// If repeated changes must be removed and the table has no primary key.
    pub(in crate::bind) fn as_scanned(
        &self,
        table: Arc<TableDefinition>,
    ) -> Result<Arc<TableDefinition>> {
        let table = if self.versioned.contains(&table.name) { as_upserts(table) } else { table };
        let has_lines = table.lines().is_some() && !table.has_upserts();
        let is_changelog = has_lines || table.source_mode() == Some(SourceMode::Changelog);
        let repeats = is_changelog && self.may_repeat_changes(&table);
        if !repeats && table.source_mode() != Some(SourceMode::Upsert) {
            return Ok(table);
        }
        if table.primary_key.is_empty() {
            let message = format!(
                "'table.exec.source.cdc-events-duplicate' requires a PRIMARY KEY in table '{}'",
                table.name
            );
            let error = SqlError::at(SqlErrorCode::InvalidStatement, Span::empty(), message);
            return Err(fail(error.with_help("declare a PRIMARY KEY … NOT ENFORCED")));
        }
        let mut table = Arc::unwrap_or_clone(table);
        if has_lines {
            table.options.insert(CHANGELOG_MODE.to_owned(), "upsert".to_owned());
            // Lines have no order across partitions, so each partition has its own last line.
            let mut partitions = table.partitioned_by.clone();
            partitions.retain(|column| !table.primary_key.contains(column));
            table.primary_key.extend(partitions);
        } else {
            ScanRequest::update(&mut table.options, |scan| scan.changes = Some(ScanChanges::ByKey));
            if is_changelog && has_messages(&table) {
                self.request_normalization(&mut table);
            }
            for column in &mut table.columns {
                column.nullable |= !table.primary_key.contains(&column.name);
            }
        }
        Ok(Arc::new(table))
    }

    /// Returns whether a source of changes may emit one twice. A managed relation never does.
    fn may_repeat_changes(&self, table: &TableDefinition) -> bool {
        self.context.session.settings.repeats_changes() && !table.follows_timeline()
    }

    /// Tells the source of a change format how its changes are applied by key. The versions of a
    /// table are not normalized.
    fn request_normalization(&self, table: &mut TableDefinition) {
        let primary_key = table.physical_indices(&table.primary_key);
        let computed_from = computed_from(table);
        let is_normalized = !self.versioned.contains(&table.name);
        ScanRequest::update(&mut table.options, |scan| {
            scan.primary_key = primary_key;
            scan.is_normalized = is_normalized;
            scan.computed_from = computed_from;
        });
    }

    /// Plans a table whose source emits changes. `outputs` computes its columns from `scan`.
    pub(in crate::bind) fn changes(
        &self,
        table: &TableDefinition,
        scan: &LogicalPlan,
        outputs: Vec<Expr>,
    ) -> Result<LogicalPlan> {
        let is_early = |expr: &Expr| !matches!(expr, Expr::Column(_)) && !expr.is_volatile();
        let early = outputs.iter().filter(|expr| is_early(expr)).cloned();
        let mut plan = LogicalPlanBuilder::from(scan.clone())
            .project(columns(scan).into_iter().chain(early))?
            .build()?;
        if let Some(watermark) = self.watermark_of_changes(table, scan, &outputs)? {
            plan = plan_of(Watermark { input: plan, ..watermark });
        }
        let plan = self.normalized(table, scan, plan, &outputs);
        let output =
            |expr: Expr| if is_early(&expr) { ident(expr.qualified_name().1) } else { expr };
        LogicalPlanBuilder::from(plan).project(outputs.into_iter().map(output))?.build()
    }

    /// Returns the watermark of a source of changes. It has none if all changes of a bounded table
    /// must count, or if a retraction could get another event time than its row.
    fn watermark_of_changes(
        &self,
        table: &TableDefinition,
        scan: &LogicalPlan,
        outputs: &[Expr],
    ) -> Result<Option<Watermark>> {
        let is_streamed = self.context.session.settings.runtime_mode() == RuntimeMode::Streaming
            || self.versioned.contains(&table.name)
            || !describe(table)?.bounded;
        let Some((time, expr)) = table.watermark.as_ref().filter(|_| is_streamed) else {
            return Ok(None);
        };
        let rows = LogicalPlanBuilder::from(scan.clone()).project(outputs.to_vec())?.build()?;
        let plan = self.with_watermark(rows, time, expr)?;
        let is_volatile = |column: &Column| {
            plan.schema().maybe_index_of_column(column).is_some_and(|at| outputs[at].is_volatile())
        };
        let is_deterministic = |watermark: &&Watermark| {
            !watermark
                .time
                .column_refs()
                .into_iter()
                .chain(watermark.expr.column_refs())
                .any(is_volatile)
        };
        Ok(node_of::<Watermark>(&plan).filter(is_deterministic).cloned())
    }

    /// Adds a [`ChangelogNormalize`] to the rows of a scan, if it needs one.
    fn normalized(
        &self,
        table: &TableDefinition,
        scan: &LogicalPlan,
        input: LogicalPlan,
        outputs: &[Expr],
    ) -> LogicalPlan {
        let varying = varying_metadata(table);
        let purpose = if table.source_mode() == Some(SourceMode::Upsert) {
            Normalization::Upserts
        } else if self.may_repeat_changes(table) {
            Normalization::Duplicates
        } else if varying.is_empty() {
            return input;
        } else {
            Normalization::Metadata
        };
        let (mut keys, mut others): (Vec<Column>, Vec<Column>) =
            (scan.schema().columns().into_iter())
                .filter(|column| !varying.contains(&column.name))
                .partition(|column| table.primary_key.contains(&column.name));
        let partition_keys = if keys.is_empty() { others.len() } else { keys.len() };
        let mut origins = Vec::new();
        if purpose == Normalization::Metadata {
            origins = origin_metadata(table);
            keys.append(&mut others);
        }
        let varies = |expr: &&Expr| expr.column_refs().iter().any(|it| varying.contains(&it.name));
        let restored = outputs.iter().filter(varies).map(|expr| expr.qualified_name().1).collect();
        let keys = keys.into_iter().map(Expr::Column).collect();
        plan_of(ChangelogNormalize { input, keys, partition_keys, purpose, restored, origins })
    }
}

/// Returns the physical columns that the computed columns or the watermark of a table name.
fn computed_from(table: &TableDefinition) -> Vec<String> {
    let mut names = BTreeSet::new();
    for expr in table.expressions() {
        let _ = visit_expressions(expr, |part| {
            let idents = match part {
                ast::Expr::Identifier(ident) => std::slice::from_ref(ident),
                ast::Expr::CompoundIdentifier(idents) => idents.as_slice(),
                _ => &[],
            };
            names.extend(idents.iter().map(|ident| ident.value.to_lowercase()));
            ControlFlow::<()>::Continue(())
        });
    }
    let used = table.physical_columns().filter(|it| names.contains(&it.name.to_lowercase()));
    used.map(|column| column.name.clone()).collect()
}

/// Returns whether the connector of a table reads messages in a format.
fn has_messages(table: &TableDefinition) -> bool {
    table.implementation().is_some_and(|connector| !connector.declaration().formats().is_empty())
}

/// Makes the source of a changelog table with a key emit each line as an upsert, in their order.
fn as_upserts(mut table: Arc<TableDefinition>) -> Arc<TableDefinition> {
    if table.lines().is_some() && !table.primary_key.is_empty() {
        let options = &mut Arc::make_mut(&mut table).options;
        let kind = options.remove(CHANGELOG_COLUMN);
        // Such a table cannot be written, and would refuse the option.
        options.remove(SINK_PARALLELISM.key);
        ScanRequest::update(options, |scan| scan.upsert_kind_column = kind);
    }
    table
}

/// Returns whether each change of a plan derives from one change of a source that emits changes.
pub(super) fn has_source_changes(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::TableScan(scan) => {
            CatalogTable::definition_of(&scan.source).is_some_and(|table| table.emits_changes())
        }
        LogicalPlan::Projection(_) | LogicalPlan::Filter(_) | LogicalPlan::SubqueryAlias(_) => {
            has_source_changes(plan.inputs()[0])
        }
        _ => {
            let passes = node_of::<Watermark>(plan).is_some()
                || node_of::<ChangelogNormalize>(plan).is_some()
                || node_of::<Pinned>(plan).is_some();
            passes && has_source_changes(plan.inputs()[0])
        }
    }
}
