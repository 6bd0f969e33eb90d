//! What a query does with rejected rows: the checks of its sources, and its dead-letter tables.
//!
//! Both are derived from the bound plan and travel beside it, so they change neither the plan nor
//! its operator ids.

mod checks;
mod target;

use std::sync::Arc;

use datafusion::common::DFSchema;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::error::Result;
use datafusion::logical_expr::{Expr, ExprSchemable, LogicalPlan};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::python::called_functions;
use rainstorm_catalog::{CatalogTable, TableDefinition};
use rainstorm_core::connector::{DEAD_LETTER_TABLE, ErrorPolicy, SINK_DEAD_LETTER_TABLE};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_parser::error::{SqlError, fail};
use rainstorm_parser::settings::LATE_ROWS_TABLE;

/// An expression over a table's physical columns that must succeed for a row to be accepted.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Check {
    /// What the expression computes, for messages.
    pub(crate) subject: String,
    pub(crate) expr: Expr,
    /// Whether the check applies only if the source generates watermarks.
    is_for_watermark: bool,
}

/// The checks and the dead-letter tables of one or more queries.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rejects {
    /// The checks of each scan that has any.
    checks: Vec<(Arc<TableDefinition>, Vec<Check>)>,
    /// The dead-letter tables, each with the value of the option that names it.
    targets: Vec<(String, Arc<TableDefinition>)>,
    /// The table for late rows. An error matters only if an operator can drop late rows.
    late: Option<Result<Arc<TableDefinition>, SqlError>>,
}

impl Rejects {
    /// Inspects a bound query. `sink` is the table that it writes.
    ///
    /// # Errors
    /// If a dead-letter table does not exist, does not fit, or feeds itself.
    pub(crate) fn of(
        context: QueryContext<'_>,
        plan: &LogicalPlan,
        sink: Option<&TableDefinition>,
    ) -> Result<Self> {
        let reads = tables_of(plan)?;
        let mut targets = Vec::new();
        let sources = reads.iter().map(|table| (&**table, DEAD_LETTER_TABLE.key));
        for (table, key) in sources.chain(sink.map(|table| (table, SINK_DEAD_LETTER_TABLE.key))) {
            if let Some(name) = table.options.get(key) {
                targets.push((name.clone(), target::of_option(context, table, key).map_err(fail)?));
            }
        }
        for function in called_functions(plan)? {
            if let Some(name) = function.dead_letter_table() {
                let owner =
                    format!("option '{}' of function '{}'", DEAD_LETTER_TABLE.key, function.name);
                targets.push((
                    name.to_owned(),
                    target::unless_read(context, name, &owner, &reads).map_err(fail)?,
                ));
            }
        }
        let late = context.session.settings.late_rows_table();
        let late = late.filter(|_| reads.iter().any(|it| has_watermark(context, it)));
        let late = late.map(|name| {
            target::unless_read(context, name, &format!("setting '{LATE_ROWS_TABLE}'"), &reads)
        });
        Ok(Self { checks: checks::of_plan(context, plan, &reads)?, targets, late })
    }

    /// Adds those of another query of the same job.
    pub(crate) fn extend(&mut self, other: &Self) {
        self.checks.extend(other.checks.iter().cloned());
        self.targets.extend(other.targets.iter().cloned());
        self.late = self.late.take().or_else(|| other.late.clone());
    }

    /// Returns the checks of a source. `table` may have been narrowed since it was bound.
    ///
    /// # Errors
    /// If the table's columns have duplicate names.
    pub(crate) fn checks(
        &self,
        table: &TableDefinition,
        has_watermark: bool,
    ) -> Result<Vec<&Check>> {
        let is_same = |bound: &TableDefinition| {
            bound.name == table.name
                && bound.expressions().eq(table.expressions())
                && ErrorPolicy::of(&bound.options).ok() == ErrorPolicy::of(&table.options).ok()
        };
        let mut found = Vec::new();
        for (_, checks) in self.checks.iter().filter(|(bound, _)| is_same(bound)) {
            let schema = DFSchema::try_from(table.physical_schema())?;
            for check in checks.iter().filter(|check| has_watermark || !check.is_for_watermark) {
                // If its fields were pruned, the optimizer has removed the expression.
                if !found.contains(&check) && check.expr.get_type(&schema).is_ok() {
                    found.push(check);
                }
            }
        }
        Ok(found)
    }

    /// Returns the dead-letter table that an option names.
    pub(crate) fn target(&self, name: &str) -> Option<&Arc<TableDefinition>> {
        self.targets.iter().find(|(known, _)| known == name).map(|(_, table)| table)
    }

    /// Returns the table for late rows, if the setting names one.
    ///
    /// # Errors
    /// If that table cannot be used.
    pub(crate) fn late_target(&self) -> Result<Option<&Arc<TableDefinition>>> {
        self.late.as_ref().map(|late| late.as_ref().map_err(|it| fail(it.clone()))).transpose()
    }

    /// Returns all tables that may receive dead letters.
    pub(crate) fn targets(&self) -> impl Iterator<Item = &Arc<TableDefinition>> {
        self.targets.iter().map(|(_, table)| table).chain(self.late.iter().flatten())
    }
}

/// Returns the tables that a bound plan reads.
pub(crate) fn tables_of(plan: &LogicalPlan) -> Result<Vec<Arc<TableDefinition>>> {
    let mut tables = Vec::new();
    plan.walk_with_subqueries(|node| {
        if let LogicalPlan::TableScan(scan) = node {
            tables.extend(CatalogTable::definition_of(&scan.source).cloned());
        }
        Ok(TreeNodeRecursion::Continue)
    })?;
    Ok(tables)
}

/// Returns whether a scanned table declares a watermark. The lines of a changelog have lost theirs.
fn has_watermark(context: QueryContext<'_>, scanned: &TableDefinition) -> bool {
    context.session.table(&scanned.name).is_some_and(|table| table.watermark.is_some())
}
