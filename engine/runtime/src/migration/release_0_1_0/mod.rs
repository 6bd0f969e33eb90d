//! The operator ids of release 0.1.0, which hashed column names and expressions as they were
//! printed.
//!
//! This is a frozen copy. It shares no wording with messages or EXPLAIN, and must not be tidied in
//! any way that changes its output. It still depends on DataFusion's printing, so
//! `tests/compat/operator-ids.sql` pins the results.

pub(super) mod expressions;
pub(super) mod values;

use std::collections::BTreeSet;

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::common::JoinType;
use datafusion::physical_expr::PhysicalExprRef;
use rainstorm_core::OperatorId;
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, Emit, Node, NodeKind, OperatorSpec, Ranking,
    RunningAggregateSpec, RunningFrame, SessionAssignSpec, SortKey, TopNSpec, Window, WindowSpec,
    ids_of,
};

use self::expressions::{Brackets, expression_sql};

/// How many earlier calls of RANDOM and UUID in the process that planned a job are considered.
const EARLIER_CALLS_MAX: u64 = 10_000;

/// Computes the id that 0.1.0 gave to each node.
///
/// The names of columns with RANDOM or UUID had a number that counted such calls in the whole
/// process. The count is chosen for which most ids are among the `stored` ones.
#[must_use]
pub fn ids(nodes: &[Node<'_>], stored: &BTreeSet<OperatorId>) -> Vec<OperatorId> {
    let signatures = signatures(nodes);
    let first =
        signatures.iter().flat_map(|it| it.split(")#").skip(1)).filter_map(call_number).min();
    let Some((first, _)) = first else { return ids_of(nodes, &signatures) };
    let counted_from = |start: u64| {
        let renumbered = |signature: &String| {
            let mut pieces = signature.split(")#");
            let head = pieces.next().map(str::to_owned);
            let piece = |piece: &str| match call_number(piece) {
                Some((number, rest)) => format!("{}{rest}", (number - first).saturating_add(start)),
                None => piece.to_owned(),
            };
            head.into_iter().chain(pieces.map(piece)).collect::<Vec<_>>().join(")#")
        };
        ids_of(nodes, &signatures.iter().map(renumbered).collect::<Vec<_>>())
    };
    let starts = 0..if stored.is_empty() { 1 } else { EARLIER_CALLS_MAX };
    let missing = |ids: &Vec<OperatorId>| ids.iter().filter(|id| !stored.contains(id)).count();
    // A `)#` in a user's own name or string is not renumbered by the first candidate.
    let unchanged = (!stored.is_empty()).then(|| ids_of(nodes, &signatures));
    unchanged.into_iter().chain(starts.map(counted_from)).min_by_key(missing).unwrap_or_default()
}

/// Splits the number off the front of a string.
fn call_number(text: &str) -> Option<(u64, &str)> {
    let (number, rest) =
        text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    Some((number.parse().ok()?, rest))
}

fn signatures(nodes: &[Node<'_>]) -> Vec<String> {
    let signature = |node: &Node<'_>| match &node.kind {
        NodeKind::Source(source) => {
            let filters: Vec<String> = source.filters.iter().map(ToString::to_string).collect();
            format!("source {} {}", source.table, filters.join(" AND "))
        }
        NodeKind::Operator(operator) => signature(&operator.spec, &operator.inputs),
        NodeKind::Sink(sink) => format!("sink {}", sink.table),
    };
    nodes.iter().map(signature).collect()
}

fn signature(spec: &OperatorSpec, inputs: &[SchemaRef]) -> String {
    let rows = &inputs[0];
    match spec {
        OperatorSpec::Project(exprs) => format!("project; {}", all(exprs)),
        OperatorSpec::Filter(predicate) => format!("filter; {}", sql(predicate)),
        OperatorSpec::Unnest(it) => format!("unnest; {}", names(&it.arrays, rows)),
        OperatorSpec::ChangelogEncode(_) => "encode".to_owned(),
        OperatorSpec::Materialize(it) => {
            let (mode, keys) = (mode(it.input), names(&it.keys, rows));
            format!("materialize {mode}; {keys}; {}", all(&it.values))
        }
        OperatorSpec::WindowAssign(it) => format!("assign; {}", window(*it, rows)),
        OperatorSpec::SessionAssign(it) => session(it, rows),
        OperatorSpec::ChangelogSession(it) => format!("changes; {}", session(&it.sessions, rows)),
        OperatorSpec::WindowAggregate(it) => {
            let (window, keys) = (window(it.window, rows), names(&it.keys, rows));
            format!("window-aggregate; {window}; {keys}; {}", calls(&it.aggregates))
        }
        OperatorSpec::GroupAggregate(it) => {
            let (how, keys) = (emission(it.input, it.emit), names(&it.keys, rows));
            format!("group-aggregate; {how}; {keys}; {}", calls(&it.aggregates))
        }
        OperatorSpec::OverAggregate(it) => {
            let (how, keys) = (emission(it.input, it.emit), names(&it.keys, rows));
            format!("over; {how}; {keys}; {}", order(&it.order_by, rows))
        }
        OperatorSpec::RunningAggregate(it) => running(it, rows),
        OperatorSpec::TopN(it) => top_n(it, rows),
        OperatorSpec::Limit(it) => format!("limit {} {}", it.offset, it.count),
        OperatorSpec::Sort(it) => format!("sort {}; {}", it.count, order(&it.keys, rows)),
        other => join(other, inputs),
    }
}

/// Returns the signature of a join, and an empty one for operators that 0.1.0 did not have.
fn join(spec: &OperatorSpec, inputs: &[SchemaRef]) -> String {
    let keys = |on: &[(usize, usize)]| {
        let name = |side: usize, column: usize| inputs[side].field(column).name();
        terse(on.iter().map(|(left, right)| format!("{}={}", name(0, *left), name(1, *right))))
    };
    let plain = |name: &str, kind, on, filter| {
        format!("{name}; {}; {}; {}", join_type(kind), keys(on), optional(filter))
    };
    match spec {
        OperatorSpec::WindowJoin(it) => plain("window-join", it.join_type, &it.on, &it.filter),
        OperatorSpec::LookupJoin(it) => plain("lookup-join", it.join_type, &it.on, &it.filter),
        OperatorSpec::IntervalJoin(it) => format!(
            "interval-join; {}; {}; {}-{}; {}..{}; {}",
            join_type(it.join_type),
            keys(&it.on),
            inputs[0].field(it.left_time).name(),
            inputs[1].field(it.right_time).name(),
            it.lower_ms,
            it.upper_ms,
            optional(&it.filter),
        ),
        OperatorSpec::ChangelogJoin(it) => format!(
            "changelog-join; {}; {}{}; {}; {}",
            join_type(it.join_type),
            it.inputs.map(mode).join(" "),
            if it.equal_nulls { " equal nulls" } else { "" },
            keys(&it.on),
            optional(&it.filter),
        ),
        _ => String::new(),
    }
}

pub(super) fn join_type(kind: JoinType) -> &'static str {
    match kind {
        JoinType::Inner => "Inner",
        JoinType::Left => "Left",
        JoinType::Right => "Right",
        JoinType::Full => "Full",
        JoinType::LeftSemi => "LeftSemi",
        JoinType::RightSemi => "RightSemi",
        JoinType::LeftAnti => "LeftAnti",
        JoinType::RightAnti => "RightAnti",
        JoinType::LeftMark => "LeftMark",
        JoinType::RightMark => "RightMark",
    }
}

fn session(spec: &SessionAssignSpec, rows: &Schema) -> String {
    format!(
        "session {}; {}; {}",
        spec.gap_ms,
        rows.field(spec.time).name(),
        names(&spec.keys, rows)
    )
}

fn running(spec: &RunningAggregateSpec, rows: &Schema) -> String {
    let distance = |months: i64, units: i64| match (months, units) {
        (0, units) => format!("{units}"),
        (months, 0) => format!("{months} MONTH"),
        (months, units) => format!("{months} MONTH + {units}"),
    };
    let calls = spec.calls.iter().map(|it| {
        let RunningFrame { is_range, start, end } = it.frame;
        let start = start.map(|start| format!("Some({})", distance(start.months, start.units)));
        let (start, end) = (start.as_deref().unwrap_or("None"), distance(end.months, end.units));
        format!("{} {is_range} {start} {end}", call(&it.aggregate))
    });
    let first = ["running".to_owned(), names(&spec.keys, rows), order(&spec.order_by, rows)];
    first.into_iter().chain(calls).collect::<Vec<_>>().join("; ")
}

fn top_n(spec: &TopNSpec, rows: &Schema) -> String {
    let ranking = match spec.ranking {
        Ranking::RowNumber => "row-number",
        Ranking::Rank => "rank",
        Ranking::DenseRank => "dense-rank",
    };
    format!(
        "top-n; {} {ranking}{}; {}..{} numbered={}; {}; {}",
        emission(spec.input, spec.emit),
        if spec.window.is_some() { " windows" } else { "" },
        spec.offset,
        spec.last,
        spec.numbered,
        names(&spec.keys, rows),
        order(&spec.order_by, rows),
    )
}

fn window(spec: WindowSpec, rows: &Schema) -> String {
    let name = |column| rows.field(column).name();
    let kind = |window| match window {
        Window::Tumble { size_ms, offset_ms } => format!("tumble {size_ms} {offset_ms}"),
        Window::Hop { size_ms, slide_ms, offset_ms } => {
            format!("hop {size_ms} {slide_ms} {offset_ms}")
        }
        Window::Cumulate { size_ms, step_ms, offset_ms } => {
            format!("cumulate {size_ms} {step_ms} {offset_ms}")
        }
    };
    match spec {
        WindowSpec::EventTime { window, time } => format!("{} {}", kind(window), name(time)),
        WindowSpec::ProcessingTime { window } => format!("{} clock", kind(window)),
        WindowSpec::Attached { start, end } => format!("{}..{}", name(start), name(end)),
    }
}

fn calls(calls: &[AggregateCall]) -> String {
    terse(calls.iter().map(call))
}

fn call(call: &AggregateCall) -> String {
    let order = terse(call.order_by.iter().map(|sort| {
        format!("{} {} {}", sql(&sort.expr), sort.options.descending, sort.options.nulls_first)
    }));
    format!(
        "{}({}) distinct={} order=[{order}] filter=[{}] nulls={} -> {}",
        call.function.name(),
        all(&call.args),
        call.distinct,
        optional(&call.filter),
        !call.ignore_nulls,
        call.output.data_type(),
    )
}

fn mode(mode: ChangelogMode) -> &'static str {
    match mode {
        ChangelogMode::AppendOnly => "append",
        ChangelogMode::Retract => "retract",
    }
}

fn emission(input: ChangelogMode, emit: Emit) -> String {
    let emit = match emit {
        Emit::Changes => "changes",
        Emit::Final => "final",
        Emit::First => "first",
        Emit::Always => "always",
    };
    format!("{} {emit}", mode(input))
}

fn order(keys: &[SortKey], rows: &Schema) -> String {
    terse(keys.iter().map(|key| {
        format!("{} {} {}", rows.field(key.column).name(), key.descending, key.nulls_first)
    }))
}

fn names(columns: &[usize], rows: &Schema) -> String {
    terse(columns.iter().map(|column| rows.field(*column).name().clone()))
}

fn sql(expr: &PhysicalExprRef) -> String {
    expression_sql(expr, Brackets::Added)
}

fn all(exprs: &[PhysicalExprRef]) -> String {
    terse(exprs.iter().map(sql))
}

#[expect(clippy::ref_option, reason = "every caller has a field of this type")]
fn optional(expr: &Option<PhysicalExprRef>) -> String {
    expr.as_ref().map_or_default(sql)
}

fn terse(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(",")
}
