//! Operator ids of the single-node release, which hashed the text of EXPLAIN. Frozen.

use std::collections::{BTreeMap, BTreeSet};

use arrow::datatypes::{Schema, SchemaRef};
use datafusion::physical_expr::PhysicalExprRef;
use datafusion::physical_expr::expressions::CaseExpr;
use rainstorm_core::OperatorId;
use rainstorm_core::graph::{
    AggregateCall, ChangelogMode, Emit, Node, NodeKind, OperatorSpec, Window, WindowSpec, hash_of,
};
use rainstorm_functions::aggregate_name;

use super::types::{rounds_differently, with_bigint_literals};
use crate::migration::release_0_1_0::expressions::{Brackets, expression_sql};
use crate::migration::release_0_1_0::join_type;
use crate::migration::release_0_1_0::values::describe_ms;

type Print<'a> = &'a dyn Fn(&PhysicalExprRef) -> String;

/// Computes the id that the single-node release gave to each checkpointed node.
///
/// Today's plan of a query may differ from that release's in ways that leave the state as it is.
/// Each such plan is tried, and the one whose id is among the `stored` ones counts.
#[must_use]
pub fn ids(nodes: &[Node<'_>], stored: &BTreeSet<OperatorId>) -> Vec<OperatorId> {
    let mut ids = Vec::with_capacity(nodes.len());
    let mut roots: Vec<Vec<u64>> = Vec::with_capacity(nodes.len());
    let mut seen: BTreeMap<u64, u64> = BTreeMap::new();
    let mut is_rounded: Vec<bool> = Vec::with_capacity(nodes.len());
    for node in nodes {
        let operator = if let NodeKind::Operator(it) = &node.kind { Some(it) } else { None };
        let reads_rounded = node.inputs().any(|input| is_rounded[input]);
        let is_inherited = reads_rounded && !node.is_checkpointed();
        is_rounded.push(is_inherited || operator.is_some_and(|it| rounds_differently(it)));
        let inputs: Vec<u64> = node.inputs().flat_map(|it| roots[it].iter().copied()).collect();
        // Equal nodes were numbered in their order.
        let candidate = |text: &String| {
            let plain = hash_of(text, inputs.iter().copied());
            (plain, hash_of(text, inputs.iter().chain(seen.get(&plain)).copied()))
        };
        let cannot_resume = reads_rounded && operator.is_some_and(|it| is_retracted(&it.spec));
        let signatures = if cannot_resume { Vec::new() } else { signatures(node) };
        let candidates: Vec<_> = signatures.iter().map(candidate).collect();
        let found = candidates.iter().find(|(_, id)| stored.contains(&OperatorId(*id)));
        let own = (node.id().0, node.id().0);
        let (plain, id) = found.or(candidates.first()).copied().unwrap_or(own);
        *seen.entry(plain).or_default() += 1;
        ids.push(OperatorId(id));
        roots.push(if node.is_checkpointed() { vec![id] } else { inputs });
    }
    ids
}

fn is_retracted(spec: &OperatorSpec) -> bool {
    matches!(spec, OperatorSpec::GroupAggregate(it) if it.input == ChangelogMode::Retract)
}

fn signatures(node: &Node<'_>) -> Vec<String> {
    match &node.kind {
        // Filters were not pushed into files, whose positions do not depend on them.
        NodeKind::Source(source) => {
            let filters: Vec<String> = source.filters.iter().map(ToString::to_string).collect();
            let unfiltered = (source.connector == "filesystem").then(String::new);
            let filters = std::iter::once(filters.join(" AND ")).chain(unfiltered);
            filters.map(|filters| format!("source {} {filters}", source.table)).collect()
        }
        NodeKind::Operator(it) => {
            let fields = it.inputs.iter().flat_map(|input| input.fields().iter().cloned());
            let rows = Schema::new(fields.collect::<Vec<_>>());
            let plain = |expr: &PhysicalExprRef| expression_sql(expr, Brackets::Omitted);
            let widened = |expr: &PhysicalExprRef| plain(&with_bigint_literals(expr, &rows));
            let texts =
                [&widened as Print<'_>, &plain].map(|sql| operator(&it.spec, &it.inputs, sql));
            let mut texts: Vec<_> = texts.into_iter().flatten().collect();
            // DISTINCT emitted its keys at the end of bounded input.
            if matches!(&it.spec, OperatorSpec::GroupAggregate(it) if it.emit == Emit::First) {
                texts.extend(texts.first().map(|text| format!("{text}; at the end")));
            }
            texts
        }
        NodeKind::Sink(sink) => vec![format!("sink {}", sink.table)],
    }
}

fn operator(spec: &OperatorSpec, inputs: &[SchemaRef], sql: Print<'_>) -> Option<String> {
    let rows = &inputs[0];
    let condition = |on: &[(usize, usize)], filter: Option<&PhysicalExprRef>| {
        let name = |side: usize, column: usize| inputs[side].field(column).name();
        let keys =
            on.iter().map(|(left, right)| format!("{} = {}", name(0, *left), name(1, *right)));
        let all: Vec<String> = keys.chain(filter.map(sql)).collect();
        if all.is_empty() { "true".to_owned() } else { all.join(" AND ") }
    };
    Some(match spec {
        OperatorSpec::WindowAggregate(it) => {
            let groups = groups(&it.keys, &it.aggregates, rows, sql);
            format!("WindowAggregate: {}; {groups}", window(it.window, rows))
        }
        OperatorSpec::GroupAggregate(it) => format!(
            "GroupAggregate: {}{}{}",
            groups(&it.keys, &it.aggregates, rows, sql),
            if it.input == ChangelogMode::Retract { "; over updates" } else { "" },
            if it.emit == Emit::Final { "; at the end" } else { "" },
        ),
        OperatorSpec::WindowJoin(it) => {
            let condition = condition(&it.on, it.filter.as_ref());
            format!("WindowJoin: {} on the window and {condition}", join_type(it.join_type))
        }
        OperatorSpec::IntervalJoin(it) => format!(
            "IntervalJoin: {} on {}, {} - {} between {} and {}",
            join_type(it.join_type),
            condition(&it.on, it.filter.as_ref()),
            inputs[0].field(it.left_time).name(),
            inputs[1].field(it.right_time).name(),
            describe_ms(it.lower_ms),
            describe_ms(it.upper_ms),
        ),
        OperatorSpec::LookupJoin(it) => {
            let condition = condition(&it.on, it.filter.as_ref());
            format!("LookupJoin: {} on {condition}", join_type(it.join_type))
        }
        _ => return None,
    })
}

fn window(spec: WindowSpec, rows: &Schema) -> String {
    let name = |column| rows.field(column).name();
    let kind = |window| {
        let (name, lengths, offset_ms) = match window {
            Window::Tumble { size_ms, offset_ms } => ("Tumble", vec![size_ms], offset_ms),
            Window::Hop { size_ms, slide_ms, offset_ms } => {
                ("Hop", vec![slide_ms, size_ms], offset_ms)
            }
            Window::Cumulate { size_ms, step_ms, offset_ms } => {
                ("Cumulate", vec![step_ms, size_ms], offset_ms)
            }
        };
        let offset = (offset_ms != 0).then(|| format!("offset {}", describe_ms(offset_ms)));
        format!("{name}({})", list(lengths.into_iter().map(describe_ms).chain(offset)))
    };
    match spec {
        WindowSpec::EventTime { window, time } => format!("{} of {}", kind(window), name(time)),
        WindowSpec::ProcessingTime { window } => format!("{} of processing time", kind(window)),
        WindowSpec::Attached { start, end } => format!("window [{}, {})", name(start), name(end)),
    }
}

fn groups(keys: &[usize], calls: &[AggregateCall], rows: &Schema, sql: Print<'_>) -> String {
    let keys = list(keys.iter().map(|key| rows.field(*key).name().clone()));
    format!("keys [{keys}], [{}]", list(calls.iter().map(|it| call(it, sql))))
}

fn call(call: &AggregateCall, sql: Print<'_>) -> String {
    // Arguments were not yet guarded by the call's FILTER.
    let argument = |argument: &PhysicalExprRef| {
        let case = argument.downcast_ref::<CaseExpr>().filter(|it| it.else_expr().is_none());
        match case.map(CaseExpr::when_then_expr) {
            Some([(when, then)]) if Some(when) == call.filter.as_ref() => sql(then),
            _ => sql(argument),
        }
    };
    let order = list(call.order_by.iter().map(|sort| {
        format!("{}{}", sql(&sort.expr), if sort.options.descending { " DESC" } else { "" })
    }));
    format!(
        "{}({}{}{}{order}){}",
        aggregate_name(call.function.name()),
        if call.distinct { "DISTINCT " } else { "" },
        list(call.args.iter().map(argument)),
        if order.is_empty() { "" } else { " ORDER BY " },
        call.filter.as_ref().map_or_default(|it| format!(" FILTER (WHERE {})", sql(it))),
    )
}

fn list(items: impl Iterator<Item = String>) -> String {
    items.collect::<Vec<_>>().join(", ")
}
