//! Finds the expressions that can reject a row: computed columns, watermarks and change codes.
//!
//! The optimizer mixes them with the expressions of the query, whose errors must fail the job. So
//! they are taken from the bound plan, where they are still directly above their scan.

use std::collections::BTreeMap;
use std::sync::Arc;

use datafusion::common::tree_node::{Transformed, TreeNodeRecursion};
use datafusion::common::{Column, DFSchema};
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::{Expr, LogicalPlan, Projection, ident, lit, when};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::inspect::can_fail;
use rainstorm_binder::stream::{Pinned, Watermark, node_of, unaliased};
use rainstorm_catalog::{CatalogTable, ColumnKind, TableDefinition};
use rainstorm_core::connector::{CHANGELOG_COLUMN, ErrorPolicy};
use rainstorm_core::semantics::Semantics;
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_functions::CHANGE_WEIGHT;
use rainstorm_parser::error::{SqlError, SqlErrorCode, fail};
use rainstorm_parser::visit::Rewrite;
use sqlparser::tokenizer::Span;

use super::{Check, has_watermark};
use crate::analyzer::analyze_expression;
use crate::rewrite::{Simplify, simplified};

type Checks = Vec<(Arc<TableDefinition>, Vec<Check>)>;

/// Returns the checks of the scans of a bound plan, which reads the tables `reads`.
pub(super) fn of_plan(
    context: QueryContext<'_>,
    plan: &LogicalPlan,
    reads: &[Arc<TableDefinition>],
) -> Result<Checks> {
    let mut finder = Finder { context, checks: Vec::new() };
    let mut skips = false;
    for table in reads {
        skips |= skips_failing_rows(table)?;
        let declared = context.session.table(&table.name);
        if let Some(name) = declared.and_then(|it| it.options.get(CHANGELOG_COLUMN)) {
            let expr = context.functions.udf(CHANGE_WEIGHT)?.call(vec![ident(name)]);
            let check =
                Check { subject: format!("column '{name}'"), expr, is_for_watermark: false };
            finder.checks.push((Arc::clone(table), vec![check]));
        }
    }
    if skips {
        finder.visit(plan, &all_of(plan), context.semantics())?;
    }
    Ok(finder.checks)
}

fn skips_failing_rows(table: &TableDefinition) -> Result<bool> {
    let policy = ErrorPolicy::of(&table.options).map_err(|error| {
        let message = format!("table '{}': {}", table.name, error.message);
        fail(SqlError::at(SqlErrorCode::InvalidOption, Span::empty(), message))
    })?;
    Ok(policy.skips_failing_rows())
}

/// Returns whether the columns that the query does not use are checked too, so that the dead
/// letters do not depend on the query. With `on-error` alone, 0.1.0 kept the rows that fail only in
/// those columns.
fn checks_all(table: &TableDefinition) -> bool {
    table.has_dead_letters()
}

/// A scan whose computed columns or watermark are further up in the plan.
struct OpenScan {
    table: Arc<TableDefinition>,
    /// The computed and metadata columns that no projection has defined yet.
    undefined: Vec<String>,
    awaits_watermark: bool,
    /// The columns of the latest projection, over the columns of the scan.
    definitions: BTreeMap<String, Expr>,
}

impl OpenScan {
    fn over_scan(&self, expr: &Expr) -> Result<Expr> {
        let inlined = unaliased(expr).clone().rewrite_up(|expr| {
            let Expr::Column(Column { name, .. }) = &expr else { return Ok(Transformed::no(expr)) };
            Ok(Transformed::yes(self.definitions.get(name).cloned().unwrap_or_else(|| ident(name))))
        })?;
        Ok(inlined.data)
    }
}

struct Finder<'a> {
    context: QueryContext<'a>,
    checks: Checks,
}

impl Finder<'_> {
    /// Collects the checks in a plan. `used` says which of its columns the query uses.
    fn visit(
        &mut self,
        plan: &LogicalPlan,
        used: &[bool],
        semantics: Semantics,
    ) -> Result<Option<OpenScan>> {
        let semantics = node_of::<Pinned>(plan).map_or(semantics, |pinned| pinned.semantics);
        let mut read = columns_read(plan, used);
        plan.walk_subqueries(|subquery| {
            read.extend(subquery.all_out_ref_exprs().into_iter().filter_map(|expr| match expr {
                Expr::OuterReferenceColumn(_, column) => Some(column),
                _ => None,
            }));
            self.visit(subquery, &all_of(subquery), semantics)?;
            Ok(TreeNodeRecursion::Continue)
        })?;
        let mut below = None;
        for input in plan.inputs() {
            below = self.visit(input, &used_of(input, plan, used, &read), semantics)?;
        }
        let open = match (plan, below) {
            (LogicalPlan::TableScan(scan), _) => match CatalogTable::definition_of(&scan.source) {
                Some(table) if skips_failing_rows(table)? => self.open(table),
                _ => None,
            },
            (LogicalPlan::Projection(projection), Some(open)) => {
                Some(self.project(open, projection, used, semantics)?)
            }
            (LogicalPlan::SubqueryAlias(_), _) | (_, None) => None,
            (_, Some(open)) => match node_of::<Watermark>(plan) {
                Some(watermark) => Some(self.watermark(open, watermark, semantics)?),
                None => (plan.inputs().len() == 1).then_some(open),
            },
        };
        Ok(open.filter(|open| open.awaits_watermark || !open.undefined.is_empty()))
    }

    fn open(&self, table: &Arc<TableDefinition>) -> Option<OpenScan> {
        let columns = self.context.session.table(&table.name)?.columns.iter();
        let undefined = columns.filter(|column| column.kind != ColumnKind::Physical);
        Some(OpenScan {
            table: Arc::clone(table),
            undefined: undefined.map(|column| column.name.clone()).collect(),
            awaits_watermark: has_watermark(self.context, table),
            definitions: BTreeMap::new(),
        })
    }

    fn project(
        &mut self,
        mut open: OpenScan,
        projection: &Projection,
        used: &[bool],
        semantics: Semantics,
    ) -> Result<OpenScan> {
        let mut definitions = BTreeMap::new();
        for (index, (expr, field)) in
            projection.expr.iter().zip(projection.schema.fields()).enumerate()
        {
            let (expr, name) = (open.over_scan(expr)?, field.name());
            if let Some(place) = open.undefined.iter().position(|known| known == name) {
                open.undefined.swap_remove(place);
                if used[index] || checks_all(&open.table) {
                    let (subject, expr) = (format!("column '{name}'"), expr.clone());
                    let check = Check { subject, expr, is_for_watermark: false };
                    self.add(&open.table, check, semantics)?;
                }
            }
            definitions.insert(name.clone(), expr);
        }
        Ok(OpenScan { definitions, ..open })
    }

    fn watermark(
        &mut self,
        open: OpenScan,
        watermark: &Watermark,
        semantics: Semantics,
    ) -> Result<OpenScan> {
        let is_for_watermark = !checks_all(&open.table);
        for (subject, expr) in
            [("the event time", &watermark.time), ("the watermark", &watermark.expr)]
        {
            let (subject, expr) = (subject.to_owned(), open.over_scan(expr)?);
            self.add(&open.table, Check { subject, expr, is_for_watermark }, semantics)?;
        }
        Ok(OpenScan { awaits_watermark: false, ..open })
    }

    /// Analyzes the bound expression of a check, and keeps it if it can fail.
    fn add(
        &mut self,
        table: &Arc<TableDefinition>,
        check: Check,
        semantics: Semantics,
    ) -> Result<()> {
        let schema = DFSchema::try_from(table.physical_schema())?;
        // A second evaluation of a volatile expression says nothing about the first.
        if check.expr.is_volatile() || matches!(check.expr, Expr::Column(_)) {
            return Ok(());
        }
        let session = &self.context.session.with_semantics(semantics);
        let context = QueryContext { session, ..self.context };
        let expr = self.except_deletions(table, check.expr)?;
        let (expr, _) = analyze_expression(expr, schema.clone(), context)?;
        let expr = simplified(expr, &schema, Simplify::of(&session.settings))?;
        let known = self.checks.iter().filter(|(other, _)| Arc::ptr_eq(other, table));
        let is_known = known.flat_map(|(_, checks)| checks).any(|known| known.expr == expr);
        if !is_known && can_fail(&expr, &schema) {
            self.checks.push((Arc::clone(table), vec![Check { expr, ..check }]));
        }
        Ok(())
    }

    /// Exempts the deletions of an upsert table from a check. Only their key is used, and rejecting
    /// one would keep the deleted row.
    fn except_deletions(&self, table: &TableDefinition, expr: Expr) -> Result<Expr> {
        let declared = self.context.session.table(&table.name);
        let code = declared.and_then(|it| it.options.get(CHANGELOG_COLUMN));
        let Some(code) = code.filter(|_| table.has_upserts()) else { return Ok(expr) };
        let weight = self.context.functions.udf(CHANGE_WEIGHT)?.call(vec![ident(code)]);
        when(weight.gt(lit(0_i64)), expr).end()
    }
}

fn all_of(plan: &LogicalPlan) -> Vec<bool> {
    vec![true; plan.schema().fields().len()]
}

/// Returns the input columns that a node needs to produce the `used` columns of its output.
fn columns_read(plan: &LogicalPlan, used: &[bool]) -> Vec<Column> {
    let (exprs, passed) = match plan {
        LogicalPlan::Projection(projection) => {
            let exprs = projection.expr.iter().zip(used).filter(|(_, is_used)| **is_used);
            (exprs.map(|(expr, _)| expr.clone()).collect(), Vec::new())
        }
        // Whether a watermark is needed is known only after optimization.
        _ if node_of::<Watermark>(plan).is_some() => (Vec::new(), plan.schema().columns()),
        _ => (plan.expressions(), plan.schema().columns()),
    };
    let passed = passed.into_iter().zip(used).filter(|(_, is_used)| **is_used);
    let read = exprs.iter().flat_map(Expr::column_refs).cloned();
    read.chain(passed.map(|(column, _)| column)).collect()
}

/// Returns which columns of an input of `plan` are used, given the columns that `plan` reads.
fn used_of(input: &LogicalPlan, plan: &LogicalPlan, used: &[bool], read: &[Column]) -> Vec<bool> {
    match plan {
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::Subquery(_)
            if used.len() == input.schema().fields().len() =>
        {
            used.to_vec()
        }
        LogicalPlan::Distinct(_) => all_of(input),
        _ => {
            let is_join = matches!(plan, LogicalPlan::Join(_));
            let is_read = |own: Column| {
                read.iter()
                    .any(|it| it.name == own.name && (!is_join || it.relation == own.relation))
            };
            input.schema().columns().into_iter().map(is_read).collect()
        }
    }
}
