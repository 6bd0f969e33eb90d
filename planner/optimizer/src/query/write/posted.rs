//! Plans the INSERT of the rows of an HTTP request. Each row may omit other columns.

use std::sync::Arc;

use arrow::datatypes::DataType;
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, when};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::resolve::{Target, resolve_assigned};
use rainstorm_catalog::{Column, TableDefinition};
use rainstorm_parser::error::SqlErrors;
use rainstorm_parser::parse::snippet;
use rainstorm_parser::types::identifier_sql;
use sqlparser::ast::Query;
use sqlparser::tokenizer::Span;

use super::BoundWrite;
use super::change::in_batch_mode;
use super::syntax::add_rows;
use crate::diagnose::from_datafusion_in;
use crate::query::assign::{Assigned, omitted, to_column};
use crate::write::{Transient, WriteKind, given_columns, posted_columns};

impl BoundWrite {
    /// Plans the INSERT of [posted rows](crate::write::POSTED_ROWS).
    ///
    /// # Errors
    /// If the table has a connector, or a DEFAULT is no longer valid.
    pub fn of_posted(
        context: QueryContext<'_>,
        table: &TableDefinition,
    ) -> Result<Self, SqlErrors> {
        let mut bound = Self::new(context, WriteKind::Insert, table)?;
        let mut session = context.session.clone();
        let rows = Transient::Proposed;
        let columns = [posted_columns(table), given_columns(table)].concat();
        add_rows(&mut session, (rows.name(), rows.url()), columns, table.dialect());
        let context = QueryContext { session: &session, ..context };
        let query = select(context, table)?;
        let cast = |prepared: &LogicalPlan, typed: LogicalPlan| {
            with_defaults(context, table, &query, prepared, typed)
        };
        let mut source = in_batch_mode(context, &query, &cast)?.query;
        // One task keeps the rows in their order.
        Arc::make_mut(&mut source).parallelism = 1;
        bound.plan.source = Some(source);
        let identities: Vec<_> = table.constraints.identities.keys().cloned().collect();
        bound.plan.generate(table, &identities);
        Ok(bound)
    }
}

/// Returns the resolved query of the posted values and their flags.
fn select(context: QueryContext<'_>, table: &TableDefinition) -> Result<Query, SqlErrors> {
    let value = |column: &Column| match (identifier_sql(&column.name), &column.data_type) {
        (name, DataType::Interval(_)) => format!("CAST({name} AS INTERVAL)"),
        (name, _) => name,
    };
    let flags = given_columns(table);
    let values: Vec<_> = table.physical_columns().chain(&flags).map(value).collect();
    let rows = identifier_sql(Transient::Proposed.name());
    let query = snippet::query(&format!("SELECT {} FROM {rows}", values.join(", ")));
    let targets = table.physical_columns().map(|column| Some(Target::of(table, column)));
    let targets: Vec<_> = targets.chain(flags.iter().map(|_| None)).collect();
    resolve_assigned(context, &query, &targets)
}

/// Converts the posted values to the table's columns, and gives each omitted value its DEFAULT.
/// `prepared` and `typed` are the plans of the query before and after coercion.
fn with_defaults(
    context: QueryContext<'_>,
    table: &TableDefinition,
    query: &Query,
    prepared: &LogicalPlan,
    typed: LogicalPlan,
) -> Result<LogicalPlan, SqlErrors> {
    let place = |error| from_datafusion_in(&error, query);
    let width = table.physical_columns().count();
    let mut values = Vec::with_capacity(width);
    for (index, column) in table.physical_columns().enumerate() {
        let target = Assigned { table, column, query };
        let mut value = to_column(context, (prepared, &typed), index, &target, &|_| None)?;
        if table.constraints.defaults.contains_key(&column.name) {
            let is_given = Expr::from(typed.schema().qualified_field(width + index));
            let default = omitted(context, table, column, Span::empty())?;
            value = when(is_given, value).otherwise(default).map_err(place)?;
        }
        values.push(value.alias(&column.name));
    }
    LogicalPlanBuilder::from(typed)
        .project(values)
        .and_then(LogicalPlanBuilder::build)
        .map_err(place)
}
