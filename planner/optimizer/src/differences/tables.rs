//! The differences that lie in tables: the defaults of formats and sinks, and the order of rows
//! with equal event times.

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::logical_expr::{
    Expr, LogicalPlan, Window, WindowFrameUnits, WindowFunctionDefinition,
};
use rainstorm_binder::context::QueryContext;
use rainstorm_binder::stream::{TimeColumn, time_of, unaliased};
use rainstorm_catalog::{CatalogTable, Column, TableDefinition};
use rainstorm_core::traverse::TraversePlan as _;
use rainstorm_functions::sql_name;
use rainstorm_parser::error::span_from;
use rainstorm_parser::syntax::Insert;
use sqlparser::tokenizer::Span;

use super::wording::contrast;
use super::{Difference, Place};

/// The window functions whose results depend on the order of peers, whatever their frame.
const BY_POSITION: &[&str] =
    &["first_value", "lag", "last_value", "lead", "nth_value", "ntile", "row_number"];

fn lacks(table: &TableDefinition, key: &str) -> bool {
    !table.options.contains_key(key)
}

fn has(table: &TableDefinition, key: &str, wanted: &str) -> bool {
    table.options.get(key).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
}

/// Returns the differences in how an INSERT writes its table.
pub(super) fn of_insert(context: QueryContext<'_>, insert: &Insert) -> Vec<Difference> {
    let Some(table) = context.session.table(&insert.table.value) else { return Vec::new() };
    let (table, mut messages) = (&table.with_options(&insert.options), Vec::new());
    let is_header_open = lacks(table, "csv.header") || has(table, "csv.header", "auto");
    if has(table, "format", "csv") && is_header_open && lacks(table, "csv.write-header") {
        let subject = format!("the CSV table '{}'", table.name);
        let message = contrast(&subject, "is written with a header", "without one");
        messages.push(message + "; set 'csv.write-header' to choose");
    }
    let is_dynamic = insert.overwrite && insert.partition.len() < table.partitioned_by.len();
    if is_dynamic && lacks(table, "sink.partition-overwrite-mode") {
        let (default, flink) = ("replaces all partitions", "only those that get rows");
        let message = contrast("INSERT OVERWRITE", default, flink);
        messages.push(message + "; set 'sink.partition-overwrite-mode' to choose");
    }
    let place = Place::Here(insert.table.span);
    messages.into_iter().map(|message| Difference { place: place.clone(), message }).collect()
}

/// Returns the differences in how a bound query reads and orders its tables.
pub(super) fn of_plan(plan: &LogicalPlan) -> Vec<Difference> {
    let mut found = Vec::new();
    let _ = plan.walk_with_subqueries(|node| {
        match node {
            LogicalPlan::TableScan(scan) => {
                found.extend(
                    CatalogTable::definition_of(&scan.source)
                        .into_iter()
                        .flat_map(|it| of_read(it)),
                );
            }
            LogicalPlan::Window(window) => {
                found.extend(window.window_expr.iter().filter_map(|call| of_ties(window, call)));
            }
            _ => {}
        }
        Ok(TreeNodeRecursion::Continue)
    });
    found
}

fn of_read(table: &TableDefinition) -> Vec<Difference> {
    let mut messages = Vec::new();
    let is_stored_string = |column: &Column| {
        column.data_type.is_string() && !table.partitioned_by.contains(&column.name)
    };
    if has(table, "format", "csv")
        && lacks(table, "csv.null-literal")
        && lacks(table, "csv.empty-string-as-null")
        && table.physical_columns().any(is_stored_string)
    {
        let subject = format!("an empty CSV field in a STRING column of '{}'", table.name);
        let message = contrast(&subject, "is NULL", "an empty string");
        messages.push(message + "; set 'csv.empty-string-as-null' to choose");
    }
    let keys = ["csv.ignore-parse-errors", "json.ignore-parse-errors"];
    if lacks(table, "on-error") && keys.iter().any(|key| has(table, key, "true")) {
        let subject = format!("with 'ignore-parse-errors', an invalid field of '{}'", table.name);
        messages.push(contrast(&subject, "drops its row", "becomes NULL"));
    }
    let place = Place::Table(table.name.clone());
    messages.into_iter().map(|message| Difference { place: place.clone(), message }).collect()
}

fn of_ties(window: &Window, call: &Expr) -> Option<Difference> {
    let Expr::WindowFunction(call) = unaliased(call) else { return None };
    let name = sql_name(call.fun.name()).to_lowercase();
    let counts_rows = matches!(call.fun, WindowFunctionDefinition::AggregateUDF(_))
        && call.params.window_frame.units == WindowFrameUnits::Rows;
    if !counts_rows && !BY_POSITION.contains(&name.as_str()) {
        return None;
    }
    let mut keys = call.params.order_by.iter().filter_map(|key| key.expr.try_as_col());
    let time =
        keys.find(|key| matches!(time_of(&window.input, key), Ok(Some(TimeColumn::Event))))?;
    let span = time.spans().first().map_or_else(Span::empty, |span| span_from(&span));
    let (default, flink) =
        ("breaks ties in event time by the other columns", "by the position of the rows");
    Some(Difference {
        place: Place::Here(span),
        message: contrast(&name.to_uppercase(), default, flink),
    })
}
