//! Plans the query that finds the rows of UPDATE, DELETE or DO UPDATE, and computes their new values.
//!
//! ```text
//! UPDATE t SET b = b + u.x FROM u WHERE t.a = u.a
//!   =>  SELECT t.a, t.b, b + u.x FROM t, u WHERE t.a = u.a
//!
//! INSERT INTO t … ON CONFLICT (a) DO UPDATE SET b = excluded.b
//!   =>  SELECT t.a, t.b, excluded.b FROM existing AS t JOIN proposed AS excluded ON t.a = excluded.a
//! ```

use std::sync::Arc;

use datafusion::error::DataFusionError;
use datafusion::logical_expr::{Expr as PlannedExpr, LogicalPlan, LogicalPlanBuilder};
use rainstorm_binder::bind::RowOrder;
use rainstorm_binder::check::types::check_constants;
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::execution::Engine;
use rainstorm_binder::resolve::{Target, check_no_aggregates, resolve_assigned};
use rainstorm_catalog::TableDefinition;
use rainstorm_core::connector::stored_columns::shown_name;
use rainstorm_parser::error::{SqlError, SqlErrors, unsupported};
use rainstorm_parser::settings::RuntimeMode;
use rainstorm_parser::syntax::{Identity, Verb, Write};
use rainstorm_parser::types::identifier_sql;
use sqlparser::ast::{Expr, Query, Spanned};

use super::constraints::always_generated;
use super::locking::limit_found_rows;
use super::returning::carried_name;
use super::syntax::{add_transient, as_target, assignments, named, query_of};
use crate::analyzer::{coerce, prepare, seal_pinned};
use crate::diagnose::{from_datafusion_in, from_datafusion_in_query};
use crate::query::assign::{Assigned, to_column};
use crate::query::batch::{self, BatchPlan};
use crate::query::mode::{Inputs, Planned, choose};
use crate::query::system;
use crate::rejects::Rejects;
use crate::write::WritePlan;
use crate::write::{ChangeQuery, Transient};

/// The column that tells equal rows of a table without a key apart.
const NUMBER: &str = "`number of the changed row`";

/// Plans the query, and also returns its analyzed plan. `carried` are the values for RETURNING.
pub(super) fn plan(
    context: QueryContext<'_>,
    write: &Write,
    table: &TableDefinition,
    statement: &WritePlan,
    carried: &[Expr],
) -> Result<(ChangeQuery, LogicalPlan), SqlErrors> {
    let is_insert = matches!(write.verb, Verb::Insert(..));
    let mut session = context.session.clone();
    // The statement reads the present rows of a table that other queries follow.
    session.settings.set("execution.runtime-mode", "batch").map_err(SqlError::from)?;
    for rows in [Transient::Existing, Transient::Proposed].into_iter().filter(|_| is_insert) {
        add_transient(&mut session, rows, table, &[]);
    }
    let context = QueryContext { session: &session, ..context };
    let (names, values): (Vec<_>, Vec<_>) = assignments(context, write, table)?.into_iter().unzip();
    check_no_aggregates(context, &values, "SET")?;
    let identities = table.constraints.identities.clone();
    if let Some(name) = names.iter().find(|name| identities.get(*name) == Some(&Identity::Always)) {
        return Err(always_generated(name, write.table.span).into());
    }
    let is_numbered = statement.table.key.is_empty() && !write.from.is_empty();
    let (assigned, columns): (_, Vec<_>) =
        (table.physical_indices(&names), table.physical_columns().collect());
    let targets = assigned.iter().map(|column| Some(Target::of(table, columns[*column])));
    let targets: Vec<_> = columns.iter().map(|_| None).chain(targets).collect();
    let mut query = select(write, table, statement, &values, carried, is_numbered);
    let is_limited = limit_found_rows(&mut query, write).is_some();
    let query = resolve_assigned(context, &query, &targets)?;
    let cast = |prepared: &LogicalPlan, typed: LogicalPlan| {
        let mut exprs: Vec<_> =
            typed.schema().columns().into_iter().map(PlannedExpr::from).collect();
        for ((index, column), value) in (columns.len()..).zip(&assigned).zip(&values) {
            let target = Assigned { table, column: columns[*column], query: &query };
            let cast = to_column(context, (prepared, &typed), index, &target, &|_| Some(value))?;
            exprs[index] = cast.alias(format!("new {}", target.column.name));
        }
        let projected = LogicalPlanBuilder::from(typed).project(exprs);
        projected.and_then(LogicalPlanBuilder::build).map_err(|it| from_datafusion_in(&it, &query))
    };
    let BatchPlan { plan, mut query } = in_batch_mode(context, &query, &cast)?;
    if is_insert || is_limited {
        Arc::make_mut(&mut query).parallelism = 1;
    }
    let identity = match (is_numbered, write.from.is_empty()) {
        (true, _) => vec![plan.schema().fields().len() - 1],
        (false, false) => table.physical_indices(&table.primary_key),
        (false, true) => Vec::new(),
    };
    Ok((
        ChangeQuery { query, assigned, carried: carried.len(), identity, locked_rows_max: None },
        plan,
    ))
}

fn select(
    write: &Write,
    table: &TableDefinition,
    statement: &WritePlan,
    values: &[Expr],
    carried: &[Expr],
    is_numbered: bool,
) -> Query {
    let own = identifier_sql(&write.qualifier().value);
    let from = if matches!(write.verb, Verb::Insert(..)) {
        let arbiter = statement.arbiters.iter().take(1).flatten();
        let key =
            arbiter.map(|column| identifier_sql(shown_name(statement.table.schema.field(*column))));
        let on: Vec<_> = key.map(|name| format!("{own}.{name} = excluded.{name}")).collect();
        let (existing, proposed) = (Transient::Existing.name(), Transient::Proposed.name());
        let (existing, proposed) = (as_target(existing, write), identifier_sql(proposed));
        format!("{existing} JOIN {proposed} AS excluded ON {}", on.join(" AND "))
    } else if is_numbered {
        let name = identifier_sql(&table.name);
        format!("(SELECT *, ROW_NUMBER() OVER () AS {NUMBER} FROM {name}) AS {own}")
    } else {
        as_target(&table.name, write)
    };
    let old = table.physical_columns().map(|column| {
        let alias = identifier_sql(&format!("old {}", column.name));
        format!("{own}.{} AS {alias}", identifier_sql(&column.name))
    });
    let items: Vec<_> = old.chain(is_numbered.then(|| NUMBER.to_owned())).collect();
    query_of(write, &format!("SELECT {} FROM {from}", items.join(", ")), |select| {
        let values = values.iter().zip(1..).map(|(it, n)| named(it.clone(), format!("value {n}")));
        let carried = carried.iter().enumerate().map(|(n, it)| named(it.clone(), carried_name(n)));
        let after_old = table.physical_columns().count();
        select.projection.splice(after_old..after_old, values.chain(carried));
        select.selection.clone_from(&write.filter);
    })
}

/// Gives a plan its final columns. It gets the plan before and after coercion.
type Cast<'a> = &'a dyn Fn(&LogicalPlan, LogicalPlan) -> Result<LogicalPlan, SqlErrors>;

/// Plans a resolved query for the batch engine. Its SELECT list must yield one row for each of its own.
pub(super) fn in_batch_mode(
    context: QueryContext<'_>,
    query: &Query,
    cast: Cast<'_>,
) -> Result<BatchPlan, SqlErrors> {
    let place = |error: DataFusionError| from_datafusion_in_query(&error, context, query);
    let refused = |what: &str, help: &str| {
        let message = format!("{what} is not supported in a statement that changes rows");
        SqlErrors::from(unsupported(query.span(), message).with_help(help))
    };
    let copy_first = "insert its rows into a table without a connector first";
    let bound = system::bind_rows(context, query, RowOrder::Ignored, false).map_err(place)?;
    let inputs = Inputs::of(&bound).map_err(place)?;
    if let Some(name) = &inputs.unbounded {
        return Err(refused(&format!("the unbounded table '{name}'"), copy_first));
    }
    if unnests(&bound) {
        return Err(refused("UNNEST as a value", "put it into FROM"));
    }
    let rejects = Rejects::of(context, &bound, None).map_err(place)?;
    let stream = |_| Err(refused("an input that needs streaming mode", copy_first));
    let batch = || {
        let plan = batch::without_time(bound.clone())
            .and_then(|plan| seal_pinned(plan, Engine::Batch, context))
            .and_then(|plan| prepare(plan, Engine::Batch, context));
        let prepared = plan.map_err(place)?;
        let plan = cast(&prepared, coerce(prepared.clone(), context).map_err(place)?)?;
        check_constants(&plan).map_err(place)?;
        BatchPlan::of(plan, &rejects, context, query).map_err(|error| {
            let mut errors = SqlErrors::from(error);
            // No setting makes this statement a stream.
            let is_setting = |help: &mut String| help.starts_with("SET '");
            errors.0.iter_mut().for_each(|error| drop(error.help.take_if(is_setting)));
            errors.into()
        })
    };
    let (Planned::Batch(plan) | Planned::Stream(plan)) =
        choose(RuntimeMode::Batch, &inputs, true, stream, batch)?;
    Ok(plan)
}

/// Returns whether the SELECT list of a bound query has UNNEST.
fn unnests(plan: &LogicalPlan) -> bool {
    match plan {
        LogicalPlan::Projection(projection) => unnests(&projection.input),
        other => matches!(other, LogicalPlan::Unnest(_)),
    }
}
