//! The rules that derive stream properties, one for each kind of node.

use datafusion::common::{DFSchema, plan_err};
use datafusion::error::Result;
use datafusion::logical_expr::{
    Distinct, Expr, ExprSchemable, LogicalPlan, TableScan, Union, Unnest,
};
use rainstorm_catalog::CatalogTable;
use rainstorm_core::graph::{ChangelogMode, hash_of};
use rainstorm_core::time::without_instants;
use rainstorm_functions::{CURRENT_WATERMARK, sql_name};

use super::property::{OutputWatermark, Properties, Results, State, TimeColumn, together};
use super::{aggregate, is_temporal_sort, join, nodes, over};
use crate::inspect::{describe, leaf};
use crate::walk::any_part;

/// Derives a node's properties from those of its inputs. There is deliberately no wildcard arm: a
/// new kind of node must not compile without a rule.
///
/// # Errors
/// If a table's options are invalid, or the plan refers to a missing column.
pub(super) fn properties(
    plan: &LogicalPlan,
    inputs: &[&Properties],
    results: Results,
) -> Result<Properties> {
    let columns = plan.schema().fields().len();
    Ok(match plan {
        LogicalPlan::TableScan(table) => scanned(table)?,
        LogicalPlan::Values(_) | LogicalPlan::EmptyRelation(_) => Properties::plain(columns, true),
        LogicalPlan::Projection(projection) => {
            let known = projected(&projection.expr, projection.input.schema(), only(inputs)?);
            Properties { waits: reads_watermark(plan), ..known }
        }
        LogicalPlan::Filter(_) => {
            Properties { waits: reads_watermark(plan), ..only(inputs)?.passed() }
        }
        LogicalPlan::SubqueryAlias(_)
        | LogicalPlan::Subquery(_)
        | LogicalPlan::Limit(_)
        | LogicalPlan::Repartition(_) => only(inputs)?.passed(),
        LogicalPlan::Sort(sort)
            if is_temporal_sort(&sort.expr, sort.input.schema(), only(inputs)?) =>
        {
            sorted_by_time(&sort.expr[0].expr, sort.input.schema(), only(inputs)?)
        }
        LogicalPlan::Sort(_) => held_to_end(only(inputs)?),
        LogicalPlan::Aggregate(node) => aggregate::properties(node, only(inputs)?, results),
        LogicalPlan::Distinct(Distinct::All(_)) => aggregate::distinct(only(inputs)?, results),
        LogicalPlan::Join(node) => match inputs {
            [left, right] => join::properties(node, left, right)?,
            _ => return plan_err!("a join has two inputs"),
        },
        LogicalPlan::Union(union) => united(union, inputs),
        LogicalPlan::Unnest(unnest) => unnested(unnest, only(inputs)?),
        LogicalPlan::Window(window) => over::properties(window, only(inputs)?),
        LogicalPlan::Extension(extension) => nodes::properties(extension, inputs, results)?,
        // Streaming does not support these nodes, or they preserve no time attribute.
        LogicalPlan::Distinct(Distinct::On(_))
        | LogicalPlan::RecursiveQuery(_)
        | LogicalPlan::Statement(_)
        | LogicalPlan::Explain(_)
        | LogicalPlan::Analyze(_)
        | LogicalPlan::Dml(_)
        | LogicalPlan::Ddl(_)
        | LogicalPlan::Copy(_)
        | LogicalPlan::DescribeTable(_) => {
            Properties::plain(columns, inputs.iter().all(|input| input.bounded))
        }
    })
}

/// Returns the properties of a node's only input.
pub(super) fn only<'a>(inputs: &[&'a Properties]) -> Result<&'a Properties> {
    let [input] = inputs else {
        return plan_err!("expected one input, found {}", inputs.len());
    };
    Ok(input)
}

/// Views have been inlined by the time that this is called.
fn scanned(scan: &TableScan) -> Result<Properties> {
    let fields = scan.projected_schema.fields();
    let Some(table) = CatalogTable::definition_of(&scan.source) else {
        return Ok(Properties::plain(fields.len(), true));
    };
    let mut known = Properties::plain(fields.len(), describe(table)?.bounded);
    let has_changes = table.emits_changes();
    if has_changes || table.has_keyed_rows() {
        let place = |name: &String| Some(fields.find(name)?.0);
        let key: Option<Vec<usize>> = table.primary_key.iter().map(place).collect();
        known.upsert_keys.extend(key.filter(|key| !key.is_empty()));
    }
    if has_changes {
        known.changes = ChangelogMode::Retract;
    }
    Ok(known)
}

/// A row is emitted once per element, and keeps its time attributes.
fn unnested(unnest: &Unnest, input: &Properties) -> Properties {
    let times = unnest.dependency_indices.iter().map(|column| input.times[*column]).collect();
    Properties { times, upsert_keys: Vec::new(), ..input.passed() }
}

/// A row waits, so the watermark may pass its other times.
fn sorted_by_time(time: &Expr, schema: &DFSchema, input: &Properties) -> Properties {
    let (mut known, time) = (input.passed(), column_of(time, schema));
    for (column, attribute) in known.times.iter_mut().enumerate() {
        let is_event =
            |it: &mut TimeColumn| matches!(it, TimeColumn::Event | TimeColumn::Nested(_));
        attribute.take_if(|it| Some(column) != time && is_event(it));
    }
    Properties { waits: true, state: State::Interval, ..known }
}

fn held_to_end(input: &Properties) -> Properties {
    let domain = input.watermark.domain();
    let watermark = domain.map_or(OutputWatermark::None, OutputWatermark::HeldToEnd);
    Properties { watermark, ..input.passed() }
}

/// Time attributes and keys follow the columns that are passed through, even if renamed.
fn projected(exprs: &[Expr], schema: &DFSchema, input: &Properties) -> Properties {
    let origins: Vec<Option<usize>> = exprs.iter().map(|expr| column_of(expr, schema)).collect();
    let times = exprs.iter().map(|expr| time_in(expr, schema, &input.times));
    let place = |column: &usize| origins.iter().position(|origin| *origin == Some(*column));
    let moved = |key: &Vec<usize>| key.iter().map(place).collect::<Option<Vec<usize>>>();
    Properties {
        times: times.collect(),
        upsert_keys: input.upsert_keys.iter().filter_map(moved).collect(),
        ..input.passed()
    }
}

/// Returns the time attribute that an expression is, given those of a schema's columns.
pub fn time_in(expr: &Expr, schema: &DFSchema, times: &[Option<TimeColumn>]) -> Option<TimeColumn> {
    match unaliased(expr) {
        Expr::Column(column) => times[schema.maybe_index_of_column(column)?],
        // Only UTC converts between instants and local times with a cast, which keeps the value.
        Expr::Cast(cast) => {
            let time = time_in(&cast.expr, schema, times).filter(|it| *it == TimeColumn::Event)?;
            let (from, to) = (cast.expr.get_type(schema).ok()?, cast.field.data_type());
            (from != *to && without_instants(&from) == without_instants(to)).then_some(time)
        }
        expr if is_processing_time(expr) => Some(TimeColumn::Processing),
        expr => {
            let (column, nested) = nested_time(expr, schema)?;
            (times[column] == Some(nested)).then_some(TimeColumn::Event)
        }
    }
}

/// Returns the column of a nested field, and its attribute if that field is the event time.
pub(super) fn nested_time(field: &Expr, schema: &DFSchema) -> Option<(usize, TimeColumn)> {
    let path = leaf(unaliased(field))?;
    let column = schema.maybe_index_of_column(field.column_refs().into_iter().next()?)?;
    Some((column, TimeColumn::Nested(hash_of(&path[1..].join("\0"), []))))
}

/// Returns the index of the column that an expression is, ignoring aliases.
pub fn column_of(expr: &Expr, schema: &DFSchema) -> Option<usize> {
    match unaliased(expr) {
        Expr::Column(column) => schema.maybe_index_of_column(column),
        _ => None,
    }
}

/// Strips all aliases from an expression.
pub fn unaliased(expr: &Expr) -> &Expr {
    match expr {
        Expr::Alias(alias) => unaliased(&alias.expr),
        expr => expr,
    }
}

/// Returns whether a node calls `CURRENT_WATERMARK`.
pub fn reads_watermark(plan: &LogicalPlan) -> bool {
    any_part(plan, |part| watermarked(part).is_some()).unwrap_or(false)
}

/// Returns the argument if an expression is a call of `CURRENT_WATERMARK`.
pub(super) fn watermarked(expr: &Expr) -> Option<&Expr> {
    match expr {
        Expr::ScalarFunction(call) if call.name() == CURRENT_WATERMARK => call.args.first(),
        _ => None,
    }
}

/// Returns whether an expression is PROCTIME().
pub(super) fn is_processing_time(expr: &Expr) -> bool {
    matches!(unaliased(expr), Expr::ScalarFunction(call)
        if sql_name(call.func.name()) == "proctime")
}

/// A union's column has only the properties that it has in all inputs.
fn united(union: &Union, inputs: &[&Properties]) -> Properties {
    let columns = union.schema.fields().len();
    let Some((first, others)) = inputs.split_first() else {
        return Properties::plain(columns, true);
    };
    let mut known = first.passed();
    for other in others {
        known.changes = together(known.changes, other.changes);
        known.watermark = known.watermark.least(other.watermark);
        known.bounded &= other.bounded;
        known.times = common_times(&known.times, &other.times);
    }
    if !others.is_empty() {
        known.upsert_keys.clear();
    }
    if known.watermark == OutputWatermark::None {
        known
            .times
            .iter_mut()
            .filter(|time| **time != Some(TimeColumn::Processing))
            .for_each(|time| *time = None);
    }
    known
}

/// Window numbers are local to each input, so windows match if their parts are in the same columns.
fn common_times(
    one: &[Option<TimeColumn>],
    other: &[Option<TimeColumn>],
) -> Vec<Option<TimeColumn>> {
    let windows = || {
        let pairs = one.iter().zip(other);
        pairs.filter_map(|(one, other)| Some((one.as_ref()?.window()?, other.as_ref()?.window()?)))
    };
    let agree = |number: usize, other: usize| {
        windows()
            .all(|((_, one), (_, another))| (one.number == number) == (another.number == other))
    };
    one.iter()
        .zip(other)
        .map(|(one, other)| match (one.as_ref()?, other.as_ref()?) {
            (TimeColumn::Window(part, window), TimeColumn::Window(other_part, other_window)) => {
                let same = part == other_part
                    && window.kind == other_window.kind
                    && agree(window.number, other_window.number);
                same.then_some(TimeColumn::Window(*part, *window))
            }
            (one, other) => (one == other).then_some(*one),
        })
        .collect()
}
