//! Formats logical plans and job graphs for EXPLAIN.

use std::fmt::Write as _;

use arrow::datatypes::{DataType, Field, Fields, SchemaRef};
use datafusion::common::tree_node::Transformed;
use datafusion::logical_expr::LogicalPlan;
use datafusion::physical_expr::conjunction;
use rainstorm_binder::bind::normalizes;
use rainstorm_binder::coerce::arithmetic::restore_operators;
use rainstorm_binder::stream::{Derived, OutputWatermark, State};
use rainstorm_catalog::{CatalogTable, has_upserts};
use rainstorm_core::connector::ErrorPolicy;
use rainstorm_core::graph::{
    ChangelogMode, Edge, Facts, JobGraph, OperatorNode, Partitioning, SinkTarget, SourceSpec, Stage,
};
use rainstorm_core::wording::{expression_sql as sql, with_sql_types};
use rainstorm_parser::visit::Rewrite;

/// Only sources and sinks have upserts. Between them, every update includes its retraction.
const UPSERTS: &str = "upserts";

/// The state of operators that keep one number, and so have nothing to spill.
const COUNT: &str = "a count";

/// Formats a logical plan as DataFusion does, but with SQL type names and plain literals.
pub fn plan_text(plan: &LogicalPlan) -> String {
    in_sql(&written(plan).display_indent().to_string())
}

/// Returns a plan with checked arithmetic shown as the operators that the user wrote.
pub fn written(plan: &LogicalPlan) -> LogicalPlan {
    let written = plan.clone().rewrite_up(|node| restore_operators(node).map(Transformed::yes));
    written.map_or_else(|_| plan.clone(), |written| written.data)
}

/// Formats a logical plan with the stream properties of each node. Default properties are omitted.
pub(crate) fn stream_plan_text(root: &Derived<'_>) -> String {
    let mut lines = Vec::new();
    describe(root, 0, &mut lines);
    in_sql(&lines.join("\n"))
}

fn describe(node: &Derived<'_>, depth: usize, lines: &mut Vec<String>) {
    let written = restore_operators(node.plan.clone()).unwrap_or_else(|_| node.plan.clone());
    let (plan, indent) = (written.display(), "  ".repeat(depth));
    lines.push(match properties_text(node).as_str() {
        "" => format!("{indent}{plan}"),
        known => format!("{indent}{plan} -- {known}"),
    });
    node.inputs.iter().for_each(|input| describe(input, depth + 1, lines));
}

fn properties_text(node: &Derived<'_>) -> String {
    let schema = node.plan.schema();
    let names = |columns: &[usize]| list(columns.iter().map(|at| schema.field(*at).name().clone()));
    let known = &node.properties;
    let mut parts = Vec::from_iter(normalizes(node.plan).then(|| "ChangelogNormalize".to_owned()));
    if let LogicalPlan::TableScan(scan) = node.plan
        && CatalogTable::definition_of(&scan.source).is_some_and(|table| table.has_upserts())
    {
        parts.push(UPSERTS.to_owned());
    }
    if known.changes == ChangelogMode::Retract {
        parts.push(match known.upsert_keys.first() {
            None => "updating".to_owned(),
            Some(key) if key.is_empty() => "updating one row".to_owned(),
            Some(key) => format!("updating by [{}]", names(key)),
        });
    }
    let times: Vec<usize> =
        (0..known.times.len()).filter(|at| known.times[*at].is_some()).collect();
    if !times.is_empty() {
        parts.push(format!("times [{}]", names(&times)));
    }
    match known.watermark {
        OutputWatermark::None => {}
        OutputWatermark::Passes(_) => parts.push("watermark passes".to_owned()),
        OutputWatermark::Delayed(_) => parts.push("watermark delayed".to_owned()),
        OutputWatermark::HeldToEnd(_) => parts.push("watermark held to the end".to_owned()),
    }
    let state = match known.state {
        State::None => "",
        State::OpenWindows => "open windows",
        State::Interval => "rows within the interval",
        State::Table => "the table",
        State::EveryKey => "every key",
        State::EveryRow => "every row",
        State::FirstRows => "the first rows",
    };
    if !state.is_empty() {
        parts.push(format!("keeps {state}"));
    }
    parts.join("; ")
}

/// DataFusion turns COUNT(*) into COUNT(1), and keeps the original spelling in an alias.
fn in_sql(text: &str) -> String {
    let named = "count(*) AS count(*)";
    with_sql_types(text)
        .replace("count(1)", "count(*)")
        .replace(named, "count(*)")
        .replace(named, "count(*)")
}

/// Formats a job graph stage by stage: the source, the operators, the sink and the outgoing edges.
pub fn graph_text(graph: &JobGraph) -> String {
    annotated_graph(graph, &|_| Vec::new())
}

/// Formats a job graph as EXPLAIN does, with notes for each stage. The first note describes the
/// whole stage. The others appear below its source, its operators and its sink, in that order.
pub fn annotated_graph(graph: &JobGraph, notes: &dyn Fn(&Stage) -> Vec<String>) -> String {
    let mut text = String::new();
    for stage in &graph.stages {
        let mut notes = notes(stage).into_iter();
        let note = notes.next().map_or_default(|note| format!(" -- {note}"));
        // Writing to a string does not fail.
        let _ = writeln!(text, "Stage {} (parallelism {}){note}", stage.id, stage.parallelism);
        for line in stage_lines(stage, graph.is_in_delta_join(stage)) {
            let _ = writeln!(text, "  {line}");
            // Indented lines belong to the source.
            if !line.starts_with(' ')
                && let Some(note) = notes.next()
            {
                let _ = writeln!(text, "    -- {note}");
            }
        }
        for edge in graph.outputs(stage.id) {
            let _ = writeln!(text, "  {}", edge_text(edge));
        }
        for (kind, edge) in graph.side_outputs(stage.id) {
            let _ = writeln!(text, "  -> Stage {}: {} rows", edge.to, kind.name());
        }
    }
    in_sql(text.trim_end())
}

fn stage_lines(stage: &Stage, is_delta_join: bool) -> Vec<String> {
    let mut lines = Vec::new();
    if let Some(source) = &stage.source {
        lines.push(source_text(source));
        let checks: Vec<_> = source.checks().into_iter().map(|check| check.subject).collect();
        if !checks.is_empty() && ErrorPolicy::of(&source.options).is_ok_and(|it| !it.fails()) {
            lines.push(format!("  Reject: rows that fail in {}", checks.join(", ")));
        }
        for step in source.steps() {
            lines.push(format!("  {}", operator_text(step)));
        }
        if let Some(watermark) = &source.watermark {
            let schema = source.prepare.last().map_or(&source.schema, |step| &step.output);
            let time = schema.field(watermark.time).name();
            lines.push(format!("  Watermark: {time} AS {}", sql(&watermark.expr)));
        }
    }
    let (joins, others) = stage.chain.split_at(usize::from(is_delta_join));
    lines.extend(joins.iter().map(|join| {
        format!(
            "{}: {}; looks up shared indexes",
            join.spec.facts().name,
            join.spec.explain(&join.inputs)
        )
    }));
    lines.extend(others.iter().map(operator_text));
    if let Some(sink) = &stage.sink {
        let changes = mode_text(sink.changelog);
        lines.push(match &sink.target {
            SinkTarget::Client => format!("Sink: the client; {changes}"),
            SinkTarget::Connector { connector, overwrite, options, .. } => {
                let how = if *overwrite { ", overwriting" } else { "" };
                let changes = if has_upserts(options) { UPSERTS } else { changes };
                format!("Sink: {} ({connector}{how}); {changes}", sink.table)
            }
        });
    }
    lines
}

fn edge_text(edge: &Edge) -> String {
    let how = match &edge.partitioning {
        Partitioning::Forward => "forward".to_owned(),
        Partitioning::Hash(keys) => format!("hash({})", names(keys, &edge.schema)),
        Partitioning::RoundRobin => "round robin".to_owned(),
        Partitioning::Broadcast => "broadcast".to_owned(),
    };
    let port = if edge.port > 0 { format!(" port {}", edge.port) } else { String::new() };
    format!("-> Stage {}{port}: {how}; {}", edge.to, mode_text(edge.changelog))
}

fn mode_text(mode: ChangelogMode) -> &'static str {
    match mode {
        ChangelogMode::AppendOnly => "append-only",
        ChangelogMode::Retract => "updating",
    }
}

fn source_text(source: &SourceSpec) -> String {
    let columns = fields_text(source.schema.fields());
    let mut text = format!("Source: {} ({}) [{columns}]", source.table, source.connector);
    if !source.filters.is_empty() {
        let all = conjunction(source.filters.iter().cloned());
        let _ = write!(text, " WHERE {}", sql(&all));
    }
    text
}

fn fields_text(fields: &Fields) -> String {
    let name = |field: &Field| match field.data_type() {
        DataType::Struct(inner) => format!("{}{{{}}}", field.name(), fields_text(inner)),
        _ => field.name().clone(),
    };
    fields.iter().map(|field| name(field)).collect::<Vec<_>>().join(", ")
}

fn operator_text(node: &OperatorNode) -> String {
    let Facts { name, state, .. } = node.spec.facts();
    let state = match state {
        None => String::new(),
        Some(state) if node.spec.can_spill() || state == COUNT => {
            format!("; state: {state}")
        }
        Some(state) => format!("; state: {state}; cannot spill"),
    };
    format!("{name}: {}{state}", node.spec.explain(&node.inputs))
}

fn names(columns: &[usize], schema: &SchemaRef) -> String {
    list(columns.iter().map(|column| schema.field(*column).name().clone()))
}

fn list(items: impl IntoIterator<Item = String>) -> String {
    items.into_iter().collect::<Vec<_>>().join(", ")
}
