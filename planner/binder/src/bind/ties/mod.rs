//! Breaks ties in event time by the position of the rows in their table, in Flink's dialect.
//!
//! ```text
//! ROW_NUMBER() OVER (ORDER BY ts DESC)    =>    ROW_NUMBER() OVER (ORDER BY ts DESC, position DESC)
//! ```
//!
//! Flink goes by arrival. The position gives the same order within a split, and does not change
//! with the parallelism, a restore or the engine.

mod elements;
mod position;

use std::ops::ControlFlow;
use std::sync::Arc;

use datafusion::common::Column;
use datafusion::common::tree_node::Transformed;
use datafusion::error::Result;
use datafusion::execution::FunctionRegistry;
use datafusion::logical_expr::expr::{NullTreatment, WindowFunction};
use datafusion::logical_expr::utils::split_conjunction;
use datafusion::logical_expr::{
    Expr, LogicalPlan, LogicalPlanBuilder, Window, WindowFrame, WindowFrameUnits, ident, lit,
};
use rainstorm_functions::{Registry, sql_name};

pub use self::position::{Found, Position, schemas_of};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::traverse::{Traverse as _, TraversePlan as _};

use crate::context::QueryContext;
use crate::stream::{
    Pinned, TimeColumn, column_of, node_of, rank_bound, time_in, times_of, unaliased,
};

/// Rewrites the window functions that are written in Flink's dialect. In every dialect, it also orders
/// the [`elements`] of outer arrays by their position.
///
/// # Errors
/// If a table's options are invalid.
pub(super) fn break_ties(plan: LogicalPlan, context: QueryContext<'_>) -> Result<LogicalPlan> {
    let plan = elements::sort_elements(plan, context)?;
    let ties = Ties { functions: context.functions, is_flink: context.semantics().is_flink() };
    Ok(ties.rewrite(plan, &[])?.data)
}

#[derive(Clone, Copy)]
struct Ties<'a> {
    functions: &'a Registry,
    is_flink: bool,
}

/// How a call gets the position.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Treatment {
    /// Its result does not depend on the order of peers.
    Unchanged,
    /// It counts rows, so the position becomes its last sort key.
    Sorted { ascending: bool },
    /// It picks one row of a frame that includes all peers, so it becomes this aggregate, MIN or
    /// MAX, of the time, the position and the value.
    Picked(&'static str),
}

impl Ties<'_> {
    /// `top_ranks` are the columns that a filter above limits to more than one rank.
    fn rewrite(self, plan: LogicalPlan, top_ranks: &[usize]) -> Result<Transformed<LogicalPlan>> {
        let is_flink = node_of::<Pinned>(&plan).map_or(self.is_flink, |it| it.semantics.is_flink());
        let (ties, below) = (Self { is_flink, ..self }, top_ranks_below(&plan, top_ranks));
        plan.replace_subqueries(|subquery| ties.rewrite(subquery, &[]))?
            .transform_data(|plan| plan.map_children(|input| ties.rewrite(input, &below)))?
            .transform_data(|plan| match &plan {
                LogicalPlan::Window(window) if is_flink => {
                    let rewritten = ties.of_window(window, top_ranks)?;
                    Ok(rewritten.map_or(Transformed::no(plan), Transformed::yes))
                }
                _ => Ok(Transformed::no(plan)),
            })
    }

    fn of_window(self, window: &Window, top_ranks: &[usize]) -> Result<Option<LogicalPlan>> {
        let schema = window.input.schema();
        let first = schema.fields().len();
        let mut treatments = vec![Treatment::Unchanged; window.window_expr.len()];
        for (place, expr) in window.window_expr.iter().enumerate() {
            let Some(call) = call_of(expr) else { continue };
            for key in &call.params.order_by {
                if is_event_time(&key.expr, &window.input)? {
                    treatments[place] = Treatment::of(call, top_ranks.contains(&(first + place)));
                }
            }
        }
        if treatments.iter().all(|it| *it == Treatment::Unchanged) {
            return Ok(None);
        }
        let mut schemas = schemas_of(&window.input);
        schemas.push(&window.schema);
        let names = Position::beside(&schemas);
        let input = names.add_to(&window.input, &|plan| numbered_scan(plan, &names))?;
        let Some((position, input)) = input.and_then(|it| Some((names.columns_in(&it)?, it)))
        else {
            return Ok(None);
        };
        // The calls of one node have the same order.
        let mut nodes: [Vec<Expr>; 3] = Default::default();
        let mut columns: Vec<Expr> = schema.iter().map(Expr::from).collect();
        let outputs = window.window_expr.iter().zip(&window.schema.fields()[first..]);
        for ((expr, field), treatment) in outputs.zip(treatments) {
            let (name, column) = (field.name(), ident(field.name()));
            let (node, call, column) = match (call_of(expr), treatment) {
                (Some(call), Treatment::Sorted { ascending }) => {
                    (usize::from(ascending), sorted(call, &position, ascending), column)
                }
                (Some(call), Treatment::Picked(extreme)) => {
                    let value = self.functions.udf("get_field")?.call(vec![column, lit(VALUE)]);
                    (2, self.picked(call, &position, extreme)?, value.alias(name))
                }
                _ => (2, expr.clone().unalias(), column),
            };
            nodes[node].push(call.alias(name));
            columns.push(column);
        }
        let mut nodes = nodes.into_iter().filter(|calls| !calls.is_empty());
        let windows =
            nodes.try_fold(LogicalPlanBuilder::from(input), LogicalPlanBuilder::window)?;
        windows.project(columns)?.build().map(Some)
    }

    /// Returns the least or greatest row of the frame, as a ROW that ends with the call's value.
    fn picked(self, call: &WindowFunction, position: &[Expr], extreme: &str) -> Result<Expr> {
        let mut call = call.clone();
        let params = &mut call.params;
        let value = params.args.swap_remove(0);
        let coalesce = self.functions.udf("coalesce")?;
        let defaults = position.iter().zip([lit(0_i64), lit(""), lit(0_i64)]);
        let position = defaults.map(|(part, default)| coalesce.call(vec![part.clone(), default]));
        let parts =
            [params.order_by[0].expr.clone()].into_iter().chain(position).chain([value.clone()]);
        let fields = ["time", "file", "name", "line", VALUE].into_iter().zip(parts);
        let row = fields.flat_map(|(name, part)| [lit(name), part]).collect();
        params.args = vec![self.functions.udf("named_struct")?.call(row)];
        if params.null_treatment.take() == Some(NullTreatment::IgnoreNulls) {
            let conditions = params.filter.take().map(|it| *it).into_iter();
            params.filter = Some(Box::new(conditions.fold(value.is_not_null(), Expr::and)));
        }
        call.fun = self.functions.udaf(extreme)?.into();
        Ok(call.into())
    }
}

/// The name of the field that holds the value of a picked row.
const VALUE: &str = "value";

impl Treatment {
    /// Deduplication by descending time keeps the last row. A longer Top-N prefers earlier rows.
    fn of(call: &WindowFunction, is_top_n: bool) -> Self {
        let params = &call.params;
        let (is_ascending, is_descending) = match params.order_by.as_slice() {
            [time] => (time.asc, !time.asc),
            _ => (false, false),
        };
        let sorted = Self::Sorted { ascending: !is_descending || is_top_n };
        match sql_name(call.fun.name()) {
            "rank" | "dense_rank" | "percent_rank" | "cume_dist" => Self::Unchanged,
            "row_number" | "lag" | "lead" | "ntile" => sorted,
            _ if params.window_frame.units == WindowFrameUnits::Rows => sorted,
            _ if params.args.len() != 1 || params.distinct || !(is_ascending || is_descending) => {
                Self::Unchanged
            }
            "first_value" => Self::Picked(if is_ascending { "min" } else { "max" }),
            "last_value" => Self::Picked(if is_ascending { "max" } else { "min" }),
            _ => Self::Unchanged,
        }
    }
}

fn call_of(expr: &Expr) -> Option<&WindowFunction> {
    match unaliased(expr) {
        Expr::WindowFunction(call) => Some(call),
        _ => None,
    }
}

/// Returns whether an expression over a plan is an event time, or was one before a session or
/// another deduplication held its rows back.
fn is_event_time(expr: &Expr, plan: &LogicalPlan) -> Result<bool> {
    if time_in(expr, plan.schema(), &times_of(plan)?) == Some(TimeColumn::Event) {
        return Ok(true);
    }
    let Some(column) = column_of(expr, plan.schema()) else { return Ok(false) };
    let inputs = plan.inputs();
    match (plan, inputs.as_slice()) {
        (LogicalPlan::Projection(select), _) => is_event_time(&select.expr[column], &select.input),
        (
            LogicalPlan::Filter(_)
            | LogicalPlan::SubqueryAlias(_)
            | LogicalPlan::Window(_)
            | LogicalPlan::Extension(_),
            [input],
        ) if column < input.schema().fields().len() => {
            is_event_time(&Expr::from(input.schema().qualified_field(column)), input)
        }
        _ => Ok(false),
    }
}

fn sorted(call: &WindowFunction, position: &[Expr], ascending: bool) -> Expr {
    let mut call = call.clone();
    call.params.order_by.extend(position.iter().map(|part| part.clone().sort(ascending, true)));
    if call.params.window_frame.units != WindowFrameUnits::Rows {
        // The function ignores its frame, and a RANGE with offsets allows only one sort key.
        call.params.window_frame = WindowFrame::new(Some(true));
    }
    call.into()
}

/// Adds the position to a scan, if its connector supplies one.
fn numbered_scan(plan: &LogicalPlan, position: &Position) -> Result<Found> {
    let LogicalPlan::TableScan(scan) = plan else { return Ok(ControlFlow::Continue(())) };
    let table = CatalogTable::definition_of(&scan.source).and_then(|table| table.with_positions());
    let Some(table) = table else { return Ok(ControlFlow::Break(None)) };
    let source = Arc::new(CatalogTable::new(Arc::new(table)));
    let scan = LogicalPlanBuilder::scan(scan.table_name.clone(), source, None)?.build()?;
    Ok(ControlFlow::Break(Some(position.add_to_scan(scan, Vec::new())?)))
}

/// Returns the columns of a node's input that it or a filter above limits to more than one rank.
fn top_ranks_below(plan: &LogicalPlan, above: &[usize]) -> Vec<usize> {
    match plan {
        LogicalPlan::Projection(select) => {
            let origin =
                |column: &usize| column_of(select.expr.get(*column)?, select.input.schema());
            above.iter().filter_map(origin).collect()
        }
        LogicalPlan::Filter(filter) => {
            let conditions = split_conjunction(&filter.predicate).into_iter().map(upper_bound);
            let conditions: Vec<Expr> = conditions.collect();
            let is_top_n = |column: &&Column| {
                conditions.iter().any(|it| rank_bound(it, column).is_some_and(|(last, _)| last > 1))
            };
            let ranks = filter.predicate.column_refs().into_iter().filter(is_top_n);
            let ranks = ranks.filter_map(|column| plan.schema().maybe_index_of_column(column));
            ranks.chain(above.iter().copied()).collect()
        }
        LogicalPlan::SubqueryAlias(_) | LogicalPlan::Window(_) | LogicalPlan::Extension(_) => {
            above.to_vec()
        }
        _ => Vec::new(),
    }
}

/// Reduces BETWEEN to the comparison with its upper bound.
fn upper_bound(condition: &Expr) -> Expr {
    match condition {
        Expr::Between(range) if !range.negated => {
            (*range.expr).clone().lt_eq((*range.high).clone())
        }
        other => other.clone(),
    }
}
