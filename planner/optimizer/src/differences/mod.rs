//! Finds the places in a statement where the two dialects differ, for `rainstorm check`.
//!
//! - `expressions` plans each call and operator by itself in both dialects, and compares the plans.
//!   It needs no list of differences.
//! - `samples` runs plans that differ on edge cases, to find an example or to rule out a false alarm.
//! - `wording` says what each dialect does.
//! - `tables` covers the defaults of formats and sinks, and the order of a table's rows.

mod expressions;
mod outcome;
mod samples;
mod tables;
mod wording;

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::DFSchema;
use rainstorm_binder::bind::{Probes, probe_expression, probe_query};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::{resolve_expression, resolve_query};
use rainstorm_parser::syntax::{ColumnClauseKind, CreateTable, Statement};
use sqlparser::ast::{Expr, Query};
use sqlparser::tokenizer::Span;

use self::expressions::{Comparison, attach_probes};

/// A place where the dialects differ.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Difference {
    pub place: Place,
    /// What each dialect does.
    pub message: String,
}

/// Where a difference is reported.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Place {
    /// In the statement. The span is empty if the position is unknown.
    Here(Span),
    /// At the definition of this table.
    Table(String),
}

/// Returns the differences in a valid statement. `context` is the session after it.
pub fn differences(context: QueryContext<'_>, statement: &Statement) -> Vec<Difference> {
    match statement {
        Statement::Query(query) => of_query(context, query),
        Statement::CreateView(view) => of_query(context, &view.query),
        Statement::Insert(inserts) => inserts
            .iter()
            .flat_map(|it| [tables::of_insert(context, it), of_query(context, &it.source)].concat())
            .collect(),
        Statement::CreateTable(create) => of_table(context, create),
        Statement::CreateFunction(create) => {
            let fields =
                create.args.iter().map(|(name, it)| Field::new(&name.value, it.clone(), true));
            of_expression(context, &create.body, &Schema::new(fields.collect::<Vec<_>>()))
        }
        Statement::Explain(inner) | Statement::Analyze(inner) => differences(context, inner),
        _ => Vec::new(),
    }
}

fn of_query(context: QueryContext<'_>, query: &Query) -> Vec<Difference> {
    let (mut query, probes) = (query.clone(), Arc::new(Probes::default()));
    attach_probes(context, &mut query, &probes);
    // If probes keep the query from binding, the operands that they did not reach have no types.
    let resolved = resolve_query(context, &query).ok();
    let plan = resolved.and_then(|resolved| probe_query(context, &resolved, &probes).ok());
    let mut found = Comparison::new(context, &probes).run(&mut query);
    found.extend(plan.iter().flat_map(tables::of_plan));
    found
}

fn of_table(context: QueryContext<'_>, create: &CreateTable) -> Vec<Difference> {
    let Some(table) = context.session.table(&create.name.value) else { return Vec::new() };
    let computed = create.columns.iter().filter_map(|column| match &column.kind {
        ColumnClauseKind::Computed(expr) => Some(expr),
        ColumnClauseKind::Physical { .. } | ColumnClauseKind::Metadata { .. } => None,
    });
    let exprs = computed.chain(create.watermark.iter().map(|(_, expr)| expr));
    exprs.flat_map(|expr| of_expression(context, expr, &table.schema())).collect()
}

fn of_expression(context: QueryContext<'_>, expr: &Expr, schema: &Schema) -> Vec<Difference> {
    let (mut expr, probes) = (expr.clone(), Arc::new(Probes::default()));
    attach_probes(context, &mut expr, &probes);
    if let Ok(resolved) = resolve_expression(context, &expr, schema)
        && let Ok(schema) = DFSchema::try_from(schema.clone())
    {
        // As for a query, only what the probes have recorded matters.
        let _ = probe_expression(context, &resolved, &schema, &probes);
    }
    Comparison::new(context, &probes).run(&mut expr)
}
