//! Finds the reasons for which the rows of a view may rightly differ from those of its query.

use datafusion::logical_expr::{
    Distinct, Expr, LogicalPlan, SortExpr, Volatility, WindowFrameUnits,
};
use rainstorm_binder::stream::{
    EmitPolicy, Recognize, Results, SessionTable, StateTtl, TemporalTable, WindowTable,
    WithoutWatermark, column_of, derive, node_of, reads_watermark,
};
use rainstorm_binder::walk::{any_node, has_expression, parts_of};
use rainstorm_catalog::{Catalog, MaterializedView};
use rainstorm_core::graph::{JobGraph, SourceSpec};

/// The functions whose results depend on the order of their input, by the end of their names.
const ORDERED: [&str; 12] = [
    "first_value",
    "last_value",
    "nth_value",
    "any_value",
    "_agg",
    "_by",
    "collect",
    "mode",
    "row_number",
    "lag",
    "lead",
    "ntile",
];

/// Returns why the inputs of a view cannot be read again as it has read them, if they cannot.
pub(super) fn of_inputs(catalog: &Catalog, view: &MaterializedView) -> Option<String> {
    let mut functions = view.record.functions.iter().filter_map(|name| catalog.function(name));
    if let Some(function) = functions.find(|function| function.python.is_some()) {
        return Some(format!(
            "the Python function '{}' need not give the same result twice",
            function.name
        ));
    }
    let mut tables = view.record.relations.iter().filter_map(|name| catalog.exact_table(name));
    let is_input = |name: &str| {
        view.table
            .sink_input()
            .is_none_or(|input| input == name || catalog.exact_table(input).is_none())
    };
    let other = tables.find(|table| {
        is_input(&table.name) && table.managed().is_none_or(|relation| relation.is_log)
    })?;
    Some(format!(
        "its input '{}' is a stream or an external table, which cannot be read as of a timestamp",
        other.name
    ))
}

/// Returns how the rows of a view depend on time or on chance, if they do.
pub(super) fn of_time(job: &JobGraph, plan: &LogicalPlan) -> Option<String> {
    let has =
        |test: fn(&LogicalPlan) -> bool| any_node(plan, |node| Ok(test(node))).unwrap_or(true);
    let is_unstable = |expr: &Expr| {
        let Expr::ScalarFunction(call) = expr else { return false };
        let volatility = call.func.signature().volatility;
        volatility == Volatility::Volatile
            || volatility == Volatility::Stable && call.args.is_empty()
    };

    let reason =
        if job.settings.state_ttl.is_some() || has(|node| node_of::<StateTtl>(node).is_some()) {
            "it has a state TTL, so it may have forgotten rows"
        } else if timed_sources(job).next().is_some() && !fires_by_source_watermark(job, plan)
            || has(|node| node_of::<WindowTable>(node).is_some_and(|table| table.time.is_none()))
        {
            "it has a watermark, so it may have dropped late rows, and may lack open windows"
        } else if has(|node| {
            node_of::<TemporalTable>(node).is_some() || node_of::<Recognize>(node).is_some()
        }) {
            "its rows depend on the order in which its input has arrived"
        } else if has_expression(plan, is_unstable).unwrap_or(true) {
            "it calls a function of the present time or of chance"
        } else {
            return None;
        };
    Some(reason.to_owned())
}

/// Returns the sources of a job that have a watermark.
pub(super) fn timed_sources(job: &JobGraph) -> impl Iterator<Item = &SourceSpec> {
    let sources = job.stages.iter().filter_map(|stage| stage.source.as_ref());
    sources.filter(|source| source.watermark.is_some())
}

/// Returns whether only windows wait for the watermark, and all of them for the lowest watermark of the sources.
fn fires_by_source_watermark(job: &JobGraph, plan: &LogicalPlan) -> bool {
    let operators = job.stages.iter().flat_map(|stage| &stage.chain);
    let waiting: Vec<_> = operators.filter(|node| node.spec.drops_late_rows()).collect();
    let mut windows = 0;
    let mut delays_watermark = false;
    let has_other_use = any_node(plan, |node| {
        let policy = EmitPolicy::of(node);
        windows += usize::from(policy.is_some());
        delays_watermark |=
            policy.and_then(EmitPolicy::updates).is_some_and(|updates| !updates.is_early)
                || node_of::<SessionTable>(node).is_some();
        Ok(reads_watermark(node) || node_of::<WithoutWatermark>(node).is_some())
    });
    let has_one_watermark = waiting.len() == 1 || timed_sources(job).count() == 1;
    let awaited_inputs: usize = waiting.iter().map(|node| node.inputs.len()).sum();
    !has_other_use.unwrap_or(true)
        && waiting.iter().all(|node| node.spec.fires_windows())
        && (1..=awaited_inputs).contains(&windows)
        && (windows == 1 || has_one_watermark && !delays_watermark)
}

/// Returns where a query may choose among equal rows, or gives an approximation.
pub(super) fn of_ties(plan: &LogicalPlan) -> Option<String> {
    let mut found = None;
    let _ = any_node(plan, |node| {
        found = of_node(node);
        Ok(found.is_some())
    });
    found
}

fn of_node(node: &LogicalPlan) -> Option<String> {
    let input = *node.inputs().first()?;
    let ties = |place: &str| {
        format!("{place} may choose among ties, because its order is not known to include a key")
    };
    match node {
        LogicalPlan::Limit(_) => {
            let mut below = input;
            while let LogicalPlan::Projection(projection) = below {
                below = &projection.input;
            }
            let is_total =
                matches!(below, LogicalPlan::Sort(sort) if decides(keys(&sort.expr), &sort.input));
            (!is_total && !decides([], input)).then(|| ties("LIMIT"))
        }
        LogicalPlan::Distinct(Distinct::On(distinct)) => {
            let order = distinct.sort_expr.iter().flat_map(|order| keys(order));
            (!decides(distinct.on_expr.iter().chain(order), input)).then(|| ties("DISTINCT ON"))
        }
        LogicalPlan::Aggregate(aggregate) => {
            aggregate.aggr_expr.iter().flat_map(parts_of).find_map(|part| {
                let Expr::AggregateFunction(call) = part else { return None };
                let (name, order) = (call.func.name(), keys(&call.params.order_by));
                if name.starts_with("approx") {
                    return Some(format!("{} is an approximation", name.to_uppercase()));
                }
                // Equal values are interchangeable.
                let ordered: Vec<_> = order.clone().filter_map(|key| key.try_as_col()).collect();
                let is_by_value = call
                    .params
                    .args
                    .iter()
                    .flat_map(Expr::column_refs)
                    .all(|column| ordered.contains(&column));
                (is_ordered(name)
                    && !is_by_value
                    && !decides(aggregate.group_expr.iter().chain(order), input))
                .then(|| ties(&name.to_uppercase()))
            })
        }
        LogicalPlan::Window(window) => {
            window.window_expr.iter().flat_map(parts_of).find_map(|part| {
                let Expr::WindowFunction(call) = part else { return None };
                let (name, frame) = (call.fun.name(), &call.params.window_frame);
                let is_whole = frame.start_bound.is_unbounded() && frame.end_bound.is_unbounded();
                let counts_rows =
                    frame.units == WindowFrameUnits::Rows && !is_whole && !name.ends_with("rank");
                let order = call.params.partition_by.iter().chain(keys(&call.params.order_by));
                ((is_ordered(name) || counts_rows) && !decides(order, input))
                    .then(|| ties(&name.to_uppercase()))
            })
        }
        _ => None,
    }
}

fn is_ordered(function: &str) -> bool {
    ORDERED.iter().any(|name| function.ends_with(name))
}

fn keys(order: &[SortExpr]) -> impl Iterator<Item = &Expr> + Clone {
    order.iter().map(|key| &key.expr)
}

/// Returns whether the rows of a plan that agree in these expressions are equal.
fn decides<'e>(exprs: impl IntoIterator<Item = &'e Expr>, plan: &LogicalPlan) -> bool {
    let columns: Vec<_> =
        exprs.into_iter().filter_map(|expr| column_of(expr, plan.schema())).collect();
    let mut keys =
        derive(plan, Results::Changes).map_or_default(|derived| derived.properties.upsert_keys);
    keys.push((0..plan.schema().fields().len()).collect());
    keys.iter().any(|key| key.iter().all(|column| columns.contains(column)))
}
