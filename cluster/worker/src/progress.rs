//! Converts the counters and metrics of tasks for reports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use rainstorm_core::graph::{JobGraph, Stage};
use rainstorm_jobs::codec::reports::encode_note;
use rainstorm_proto::current::master::EventTime;
use rainstorm_proto::master::Progress;
use rainstorm_proto::monitor::{
    OperatorMeasures, SourceCounts, SplitWatermark, TableWatermark, TaskMeasures,
};
use rainstorm_runtime::state::{Counts, EventTimeStatus};
use rainstorm_runtime::task::{self, Activity, Meter, TaskId, TaskMetrics};

/// Adds up the counters of tasks.
pub(crate) fn gather(graph: &JobGraph, metrics: &BTreeMap<TaskId, Arc<TaskMetrics>>) -> Progress {
    let (mut counts, mut watermark) = (Counts::default(), None);
    let mut sources = Vec::new();
    for (task, counters) in metrics {
        let stage = graph.stage(task.stage);
        let own = counters.counts();
        counts += counts_of_job(graph, stage, own);
        sources.extend(source_counts(stage, own));
        sources.extend(counters.batch_tables().into_iter().map(|(table, rows)| SourceCounts {
            table,
            accepted_rows: rows.accepted,
            rejected_rows: rows.rejected,
            ..SourceCounts::default()
        }));
        if stage.source.as_ref().is_some_and(|source| source.watermark.is_some()) {
            let mark = counters.inlet.watermark_ms.load(Relaxed);
            watermark = Some(watermark.map_or(mark, |lowest: i64| lowest.min(mark)));
        }
    }
    let watermark_ms = watermark.filter(|mark| *mark > i64::MIN);
    let notes = metrics.values().flat_map(|counters| counters.input_notes());
    let input_notes = notes.map(encode_note).collect();
    Progress { watermark_ms, sources, input_notes, ..to_wire(counts) }
}

/// Adds up the late rows of tasks, once all of them have restored their counts.
pub(crate) fn event_time(
    graph: &JobGraph,
    metrics: &BTreeMap<TaskId, Arc<TaskMetrics>>,
) -> Option<EventTime> {
    let mut sum = EventTimeStatus::default();
    for (task, counters) in metrics {
        let stage = graph.stage(task.stage);
        if !stage.chain.is_empty() && counters.meters(stage).is_empty() {
            return None;
        }
        sum += counters.event_time();
    }
    Some(EventTime {
        late_rows: sum.late_rows,
        partly_late_rows: sum.partly_late_rows,
        next_window_end_ms: sum.next_window_end,
    })
}

/// Returns a task's contribution to the counts of its job. Input rows count only at sources and delta
/// joins, and output rows only at sinks other than dead-letter tables.
pub(crate) fn counts_of_job(graph: &JobGraph, stage: &Stage, counts: Counts) -> Counts {
    let is_result = stage.sink.is_some() && !graph.is_dead_letter_stage(stage.id);
    let reads_tables = stage.source.is_some() || graph.is_in_delta_join(stage);
    Counts {
        rows_in: if reads_tables { counts.rows_in } else { 0 },
        rows_out: if is_result { counts.rows_out } else { 0 },
        ..counts
    }
}

/// Returns the rows that a task has accepted and rejected, if it reads a table.
pub(crate) fn source_counts(stage: &Stage, counts: Counts) -> Option<SourceCounts> {
    let table = stage.source.as_ref().filter(|source| source.query.is_none())?.table.clone();
    Some(SourceCounts {
        table,
        accepted_rows: counts.rows_in,
        rejected_rows: counts.skipped_rows,
        ..SourceCounts::default()
    })
}

/// Converts counts to their wire form.
pub(crate) fn to_wire(counts: Counts) -> Progress {
    Progress {
        rows_in: counts.rows_in,
        rows_out: counts.rows_out,
        late_rows: counts.late_rows,
        untimed_rows: counts.untimed_rows,
        skipped_rows: counts.skipped_rows,
        unmatched_retractions: counts.unmatched_retractions,
        expired_retractions: counts.expired_retractions,
        crowded_keys: counts.crowded_keys,
        ..Progress::default()
    }
}

/// Reads the metrics of a task on the worker `node`.
pub(crate) fn measures(
    node: &str,
    stage: &Stage,
    subtask: usize,
    metrics: &TaskMetrics,
) -> TaskMeasures {
    let ns = |activity| metrics.times.total(activity).as_nanos() as u64;
    let Counts { rows_in, rows_out, .. } = metrics.counts();
    TaskMeasures {
        stage: stage.id.0,
        subtask: subtask as u32,
        node: node.to_owned(),
        busy_ns: ns(Activity::Busy),
        idle_ns: ns(Activity::Idle),
        back_pressured_ns: ns(Activity::BackPressured),
        operators: stage.operator_names().zip(metrics.meters(stage)).map(of_operator).collect(),
        rows_in,
        rows_out,
        watermark: table_watermark(stage, metrics),
        lag_records: metrics.lag(),
        retained_bytes: metrics.retained_bytes(),
        obstacle: metrics.obstacle(),
    }
}

fn table_watermark(stage: &Stage, metrics: &TaskMetrics) -> Option<TableWatermark> {
    let source = stage.source.as_ref().filter(|source| source.watermark.is_some())?;
    let splits = metrics.watermark_splits();
    let to_wire = |split: task::SplitWatermark| SplitWatermark {
        watermark_ms: Some(split.watermark).filter(|ms| *ms > i64::MIN),
        split: split.split,
    };
    Some(TableWatermark {
        table: source.table.clone(),
        advanced_by: splits.advanced_by.map(to_wire),
        held_by: splits.held_by.map(to_wire),
    })
}

fn of_operator((name, meter): (&str, &Meter)) -> OperatorMeasures {
    // Operators that delay watermarks shift the initial and final sentinels slightly.
    let is_a_time = |ms: &i64| (i64::MIN / 2..i64::MAX / 2).contains(ms);
    OperatorMeasures {
        name: name.to_owned(),
        rows_in: meter.input.rows.load(Relaxed),
        rows_out: meter.output.rows.load(Relaxed),
        batches_in: meter.input.batches.load(Relaxed),
        batches_out: meter.output.batches.load(Relaxed),
        bytes_in: meter.input.bytes.load(Relaxed),
        bytes_out: meter.output.bytes.load(Relaxed),
        busy_ns: meter.busy_ns.load(Relaxed),
        late_rows: meter.late_rows.load(Relaxed),
        state_bytes: meter.state_bytes.load(Relaxed),
        spilled_bytes: meter.spilled_bytes.load(Relaxed),
        watermark_ms: Some(meter.watermark_ms.load(Relaxed)).filter(is_a_time),
    }
}
