//! What an operator does, in words that its id is made of.
//!
//! They are not those of EXPLAIN, which may be said better one day: operators have to find their state again
//! in whatever release. What makes a difference to what is kept is in them, and nothing else. A test holds
//! ids of some queries fast.

use std::sync::Arc;

use arrow::datatypes::{DataType, SchemaRef};
use datafusion::physical_expr::PhysicalExpr;
use rainstorm_engine::graph::{
    AggregateCall, AggregatePhase, ChangelogMode, Emit, MaterializeSpec, OperatorSpec, Ranking,
    RunningAggregateSpec, SortKey, TopNSpec, Window, WindowSpec,
};
use rainstorm_engine::wording::expression_sql;

/// Returns the signature of an operator over its inputs' columns.
pub(super) fn of_operator(spec: &OperatorSpec, inputs: &[SchemaRef]) -> String {
    let column = |port: usize, index: usize| match inputs.get(port) {
        Some(schema) => column(schema, index),
        None => index.to_string(),
    };
    let left = |index: &usize| column(0, *index);
    let all = |columns: &[usize]| columns.iter().map(left).collect::<Vec<_>>().join(",");
    let keys = |on: &[(usize, usize)]| {
        let keys =
            on.iter().map(|(one, other)| format!("{}={}", column(0, *one), column(1, *other)));
        keys.collect::<Vec<_>>().join(",")
    };
    let parts = match spec {
        OperatorSpec::Project(exprs) => vec!["project".to_owned(), expressions(exprs)],
        OperatorSpec::Filter(predicate) => vec!["filter".to_owned(), expression(predicate)],
        OperatorSpec::Unnest(spec) => vec!["unnest".to_owned(), all(&spec.arrays)],
        OperatorSpec::ChangelogEncode(_) => vec!["encode".to_owned()],
        OperatorSpec::WindowAssign(window) => vec!["assign".to_owned(), of_window(*window, &left)],
        OperatorSpec::SessionAssign(spec) => {
            vec![format!("session {}", spec.gap_ms), left(&spec.time), all(&spec.keys)]
        }
        OperatorSpec::WindowAggregate(spec) => {
            let rows = inputs.first().map(|input| spec.rows(input));
            let of_rows =
                |index: &usize| rows.map_or_else(String::new, |it| self::column(it, *index));
            // Both halves aggregate alike, but only the second one keeps anything.
            let local = spec.phase == AggregatePhase::Local;
            let name = if local { "window-aggregate-local" } else { "window-aggregate" };
            let keys = spec.keys.iter().map(of_rows).collect::<Vec<_>>().join(",");
            vec![name.to_owned(), of_window(spec.window, &of_rows), keys, calls(&spec.aggregates)]
        }
        OperatorSpec::GroupAggregate(spec) => {
            let how = emitted(spec.input, spec.emit);
            vec!["group-aggregate".to_owned(), how, all(&spec.keys), calls(&spec.aggregates)]
        }
        OperatorSpec::WindowJoin(spec) => {
            let filter = optional(spec.filter.as_ref());
            vec!["window-join".to_owned(), spec.join_type.to_string(), keys(&spec.on), filter]
        }
        OperatorSpec::IntervalJoin(spec) => {
            let times = format!("{}-{}", left(&spec.left_time), column(1, spec.right_time));
            let bounds = format!("{}..{}", spec.lower_ms, spec.upper_ms);
            let (name, kind) = ("interval-join".to_owned(), spec.join_type.to_string());
            vec![name, kind, keys(&spec.on), times, bounds, optional(spec.filter.as_ref())]
        }
        OperatorSpec::ChangelogJoin(spec) => {
            let nulls = if spec.equal_nulls { " equal nulls" } else { "" };
            let [left, right] = spec.inputs.map(changes);
            let how = format!("{left} {right}{nulls}");
            let (name, kind) = ("changelog-join".to_owned(), spec.join_type.to_string());
            vec![name, kind, how, keys(&spec.on), optional(spec.filter.as_ref())]
        }
        OperatorSpec::LookupJoin(spec) => {
            let filter = optional(spec.filter.as_ref());
            vec!["lookup-join".to_owned(), spec.join_type.to_string(), keys(&spec.on), filter]
        }
        OperatorSpec::OverAggregate(spec) => {
            let how = emitted(spec.input, spec.emit);
            // What is kept does not depend on what is computed of it.
            vec!["over".to_owned(), how, all(&spec.keys), order(&spec.order_by, &left)]
        }
        OperatorSpec::RunningAggregate(spec) => running(spec, &left),
        OperatorSpec::Materialize(spec) => materialize(spec, all(&spec.keys)),
        OperatorSpec::TopN(spec) => top_n(spec, &left),
        OperatorSpec::Limit(spec) => vec![format!("limit {} {}", spec.offset, spec.count)],
        OperatorSpec::Sort(spec) => vec![format!("sort {}", spec.count), order(&spec.keys, &left)],
    };
    parts.join("; ")
}

fn running(spec: &RunningAggregateSpec, column: &dyn Fn(&usize) -> String) -> Vec<String> {
    let calls = spec.calls.iter().map(|it| {
        format!(
            "{} {} {:?} {}",
            call(&it.aggregate),
            it.frame.is_range,
            it.frame.start,
            it.frame.end
        )
    });
    let keys = spec.keys.iter().map(column).collect::<Vec<_>>().join(",");
    ["running".to_owned(), keys, order(&spec.order_by, column)].into_iter().chain(calls).collect()
}

fn materialize(spec: &MaterializeSpec, keys: String) -> Vec<String> {
    vec![format!("materialize {}", changes(spec.input)), keys, expressions(&spec.values)]
}

fn top_n(spec: &TopNSpec, column: &dyn Fn(&usize) -> String) -> Vec<String> {
    let ranking = match spec.ranking {
        Ranking::RowNumber => "row-number",
        Ranking::Rank => "rank",
        Ranking::DenseRank => "dense-rank",
    };
    let windowed = if spec.window.is_some() { " windows" } else { "" };
    let how = format!("{} {ranking}{windowed}", emitted(spec.input, spec.emit));
    let which = format!("{}..{} numbered={}", spec.offset, spec.last, spec.numbered);
    let keys = spec.keys.iter().map(column).collect::<Vec<_>>().join(",");
    vec!["top-n".to_owned(), how, which, keys, order(&spec.order_by, column)]
}

fn emitted(input: ChangelogMode, emit: Emit) -> String {
    let emit = match emit {
        Emit::Changes => "changes",
        Emit::Final => "final",
        Emit::First => "first",
    };
    format!("{} {emit}", changes(input))
}

fn order(keys: &[SortKey], column: &dyn Fn(&usize) -> String) -> String {
    let key =
        |key: &SortKey| format!("{} {} {}", column(&key.column), key.descending, key.nulls_first);
    keys.iter().map(key).collect::<Vec<_>>().join(",")
}

fn changes(mode: ChangelogMode) -> &'static str {
    match mode {
        ChangelogMode::AppendOnly => "append",
        ChangelogMode::Retract => "retract",
    }
}

fn column(schema: &SchemaRef, index: usize) -> String {
    schema.field(index).name().clone()
}

fn expression(expr: &Arc<dyn PhysicalExpr>) -> String {
    expression_sql(expr)
}

fn expressions(exprs: &[Arc<dyn PhysicalExpr>]) -> String {
    exprs.iter().map(expression).collect::<Vec<_>>().join(",")
}

fn optional(expr: Option<&Arc<dyn PhysicalExpr>>) -> String {
    expr.map(expression).unwrap_or_default()
}

fn of_window(window: WindowSpec, column: &dyn Fn(&usize) -> String) -> String {
    match window {
        WindowSpec::EventTime { window, time } => format!("{} {}", cut(window), column(&time)),
        WindowSpec::ProcessingTime { window } => format!("{} clock", cut(window)),
        WindowSpec::Attached { start, end } => format!("{}..{}", column(&start), column(&end)),
    }
}

fn cut(window: Window) -> String {
    match window {
        Window::Tumble { size_ms, offset_ms } => format!("tumble {size_ms} {offset_ms}"),
        Window::Hop { size_ms, slide_ms, offset_ms } => {
            format!("hop {size_ms} {slide_ms} {offset_ms}")
        }
        Window::Cumulate { size_ms, step_ms, offset_ms } => {
            format!("cumulate {size_ms} {step_ms} {offset_ms}")
        }
    }
}

fn calls(calls: &[AggregateCall]) -> String {
    calls.iter().map(call).collect::<Vec<_>>().join(",")
}

fn call(call: &AggregateCall) -> String {
    let order = call.order_by.iter().map(|sort| {
        let options = sort.options;
        format!("{} {} {}", expression(&sort.expr), options.descending, options.nulls_first)
    });
    let order = order.collect::<Vec<_>>().join(",");
    // What a result is called makes no difference, of which type it is does.
    let result: &DataType = call.output.data_type();
    format!(
        "{}({}) distinct={} order=[{order}] filter=[{}] nulls={} -> {result}",
        call.function.name(),
        expressions(&call.args),
        call.distinct,
        optional(call.filter.as_ref()),
        !call.ignore_nulls,
    )
}
