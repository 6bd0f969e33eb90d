//! `EXPLAIN ANALYZE`: a plan annotated with the metrics of its execution.

use std::sync::Arc;

use arrow::array::{ArrayRef, RecordBatch, StringViewArray};
use chrono::DateTime;
use rainstorm_core::Error;
use rainstorm_core::graph::Stage;
use rainstorm_master::registry::job::Job;
use rainstorm_master::summary::{by_stage, percent, short, total_ns};
use rainstorm_planner::annotated_graph;
use rainstorm_proto::monitor::{OperatorMeasures, TaskMeasures};

use crate::events::{Events, Stop, show};

/// The column that has the lines of a plan.
pub(crate) const PLAN_COLUMN: &str = "plan";

/// Shows the graph of a job's last attempt, with its metrics so far.
pub(crate) async fn job(job: &Job, events: &Events) -> Result<(), Stop> {
    let unplaced = || Error::Invalid(format!("no task of job {} has run", job.id));
    let (graph, stages) = (job.graph().ok_or_else(unplaced)?, by_stage(&job.tasks()));
    let notes = |stage: &Stage| stages.get(&stage.id.0).map_or_default(notes);
    let text = annotated_graph(&graph, &notes);
    show_plan("job graph", &text, events).await
}

fn notes(stage: &TaskMeasures) -> Vec<String> {
    let [busy, idle, held] = [stage.busy_ns, stage.idle_ns, stage.back_pressured_ns]
        .map(|ns| percent(ns, total_ns(stage)));
    let whole = format!("busy {busy}, idle {idle}, back-pressured {held}");
    std::iter::once(whole).chain(stage.operators.iter().map(note)).collect()
}

fn note(operator: &OperatorMeasures) -> String {
    let OperatorMeasures { rows_in, rows_out, late_rows, state_bytes, spilled_bytes, .. } =
        *operator;
    let rows = match &*operator.name {
        "Source" => format!("{rows_out} rows out"),
        "Sink" => format!("{rows_in} rows in"),
        _ => format!("{rows_in} rows in, {rows_out} out"),
    };
    let mut parts = vec![rows, format!("{:.1} ms", operator.busy_ns as f64 / 1e6)];
    parts.extend((late_rows > 0).then(|| format!("{late_rows} late")));
    parts.extend((state_bytes > 0).then(|| format!("holds {}B", short(state_bytes as f64))));
    parts.extend((spilled_bytes > 0).then(|| format!("spilled {}B", short(spilled_bytes as f64))));
    let watermark = operator.watermark_ms.and_then(DateTime::from_timestamp_millis);
    parts.extend(watermark.map(|time| format!("watermark {}", time.naive_utc())));
    parts.join(", ")
}

pub(crate) async fn show_plan(kind: &str, text: &str, events: &Events) -> Result<(), Stop> {
    let lines = StringViewArray::from_iter_values(format!("== {kind} ==\n{text}").lines());
    let rows = RecordBatch::try_from_iter([(PLAN_COLUMN, Arc::new(lines) as ArrayRef)]);
    let rows = rows.map_err(|error| Error::compute("show a plan", error))?;
    show(events, rows.schema(), vec![rows]).await
}
