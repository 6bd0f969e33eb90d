//! Finds in the metrics of a job where its rows are dropped, held or slowed down.

use std::collections::BTreeMap;
use std::sync::Arc;

use rainstorm_core::connector::options::WATERMARK_OPTION_PREFIX;
use rainstorm_core::graph::{JobGraph, OperatorSpec, SourceSpec, Stage};
use rainstorm_core::time::{TimestampMs, Watermark, Zone};
use rainstorm_core::wording::{describe_time, expression_sql};
use rainstorm_master::registry::job::Job;
use rainstorm_master::summary::{by_stage, percent, total_ns};
use rainstorm_proto::client::Progress;
use rainstorm_proto::monitor::{OperatorMeasures, TableWatermark, TaskMeasures};

use crate::script::differences::counted;

/// A task that works for this share of its time limits the job.
const BOTTLENECK_PERCENT: u64 = 70;
/// A shorter measurement says nothing about the load.
const MEASURED_NS_MIN: u64 = 1_000_000_000;
/// A watermark that is this far ahead of the clock has probably run away.
const RUNAWAY_MS: i64 = 60_000;

/// The graph and the metrics of a job at one moment.
pub(super) struct Dataflow {
    graph: Arc<JobGraph>,
    tasks: Vec<TaskMeasures>,
    stages: BTreeMap<u32, TaskMeasures>,
    progress: Progress,
    watermarks: Vec<TableWatermark>,
    next_window_end: Option<TimestampMs>,
    is_running: bool,
}

impl Dataflow {
    /// Returns `None` if no task of the job has been deployed.
    pub(super) fn of(job: &Job) -> Option<Self> {
        let tasks = job.tasks();
        Some(Self {
            graph: job.graph()?,
            stages: by_stage(&tasks),
            tasks,
            progress: job.progress(),
            watermarks: job.describe().watermarks,
            next_window_end: job.event_time().and_then(|status| status.next_window_end),
            is_running: !job.state().is_end(),
        })
    }

    pub(super) fn totals(&self) -> String {
        format!(
            "since it started, it has read {} and emitted {}",
            counted(self.progress.rows_in, "row"),
            self.progress.rows_out
        )
    }

    /// Returns the sources that are being read and have had no rows.
    pub(super) fn silent_sources(&self) -> Vec<&SourceSpec> {
        let is_silent = |stage: &&Stage| {
            self.is_running
                && self.progress.skipped_rows == 0
                && self.operators(stage).first().is_none_or(|source| source.rows_out == 0)
        };
        self.graph
            .stages
            .iter()
            .filter(is_silent)
            .filter_map(|stage| stage.source.as_ref())
            .collect()
    }

    /// Returns a line for each cause of missing or delayed output. `altered` names the job or its view in ALTER.
    pub(super) fn findings(&self, altered: &str, now_ms: TimestampMs) -> Vec<String> {
        let mut lines = self.unusable_rows();
        lines.extend(self.graph.stages.iter().filter_map(|stage| self.dead_end(stage)));
        if self.is_running {
            lines.extend(self.watermarks.iter().filter_map(|watermark| self.holder(watermark)));
            lines.extend(self.slowest_table());
            lines.extend(self.runaway(altered, now_ms));
            lines.extend(self.next_window());
            lines.extend(self.bottleneck());
        }
        lines
    }

    fn operators(&self, stage: &Stage) -> &[OperatorMeasures] {
        self.stages.get(&stage.id.0).map_or(&[], |measures| &measures.operators)
    }

    /// Returns the lowest watermark of the tables. The job's progress has none if a subtask has no split.
    fn watermark(&self) -> Option<TimestampMs> {
        self.progress.watermark_ms.or_else(|| self.watermarks.iter().map(watermark_of).min()?)
    }

    /// Returns whether each table with a watermark has an option for it whose name begins like this.
    fn has_option(&self, name: &str) -> bool {
        let prefix = format!("{WATERMARK_OPTION_PREFIX}{name}");
        let sources = self.graph.stages.iter().filter_map(|stage| stage.source.as_ref());
        sources
            .filter(|source| source.watermark.is_some())
            .all(|source| source.options.keys().any(|key| key.starts_with(&prefix)))
    }

    fn unusable_rows(&self) -> Vec<String> {
        let Progress { skipped_rows, untimed_rows, .. } = self.progress;
        let skipped = (skipped_rows > 0).then(|| format!("it has skipped {} that did not parse; check the format and the column types, or set 'on-error' = 'fail' to see the error", counted(skipped_rows, "row")));
        let untimed = (untimed_rows > 0).then(|| format!("it has dropped {} whose event time is NULL or did not parse; check the name and the format of the time column", counted(untimed_rows, "row")));
        skipped.into_iter().chain(untimed).collect()
    }

    /// Describes the filter or the join of a stage that has passed none of its rows.
    fn dead_end(&self, stage: &Stage) -> Option<String> {
        let measures = self.operators(stage).iter().rev().skip(usize::from(stage.sink.is_some()));
        let (node, measures) = stage
            .chain
            .iter()
            .rev()
            .zip(measures)
            .find(|(_, measures)| measures.rows_in > 0 && measures.rows_out == 0)?;
        let rows = counted(measures.rows_in, "row");
        match &node.spec {
            OperatorSpec::Filter(condition) => Some(format!(
                "the filter has passed 0 of {rows}; check its condition: {}",
                expression_sql(condition)
            )),
            spec if node.inputs.len() > 1 && !spec.fires_windows() => Some(format!(
                "{} has had no result from {rows}; check its condition, and that both inputs have rows",
                spec.facts().name
            )),
            _ => None,
        }
    }

    /// Names the split that keeps the watermark of a table from advancing.
    fn holder(&self, TableWatermark { table, held_by, .. }: &TableWatermark) -> Option<String> {
        let split =
            held_by.as_ref().filter(|split| split.split != *table && self.progress.rows_in > 0)?;
        let position = match split.watermark_ms {
            Some(time) => format!("at {}", self.describe_watermark(time)),
            None => "back, and has had no row with a time".to_owned(),
        };
        let advice = if self.has_option("idle-") {
            ""
        } else {
            "; to ignore a quiet partition or file, set 'scan.watermark.idle-timeout'"
        };
        Some(format!("split '{}' holds the watermark of '{table}' {position}{advice}", split.split))
    }

    /// Names the table whose watermark is behind those of the others.
    fn slowest_table(&self) -> Option<String> {
        let slowest = self.watermarks.iter().min_by_key(|table| watermark_of(table))?;
        self.watermarks.iter().find(|other| watermark_of(other) > watermark_of(slowest))?;
        let advice = if self.has_option("idle-") {
            ""
        } else {
            "; to ignore it while it is quiet, set 'scan.watermark.idle-timeout'"
        };
        Some(format!("table '{}' has the lowest watermark of the inputs{advice}", slowest.table))
    }

    fn runaway(&self, altered: &str, now_ms: TimestampMs) -> Option<String> {
        let watermark = self
            .watermark()
            .filter(|time| *time > now_ms + RUNAWAY_MS || self.progress.late_rows > 0)?;
        Some(format!(
            "the watermark is at {}; if a wrong time has advanced it, run ALTER {altered} RESET WATERMARK",
            self.describe_watermark(watermark)
        ))
    }

    fn next_window(&self) -> Option<String> {
        let end = describe_time(self.next_window_end?);
        let has_watermark = !self.watermarks.is_empty() || self.progress.watermark_ms.is_some();
        if !has_watermark {
            return Some(format!(
                "the next window ends at {end}; to see open windows, add EMIT CHANGES"
            ));
        }
        let option = if self.has_option("idle-advance") {
            ""
        } else {
            " or set 'scan.watermark.idle-advance'"
        };
        let now = self.watermark().map_or_else(
            || "there is none yet".to_owned(),
            |time| format!("it is at {}", self.describe_watermark(time)),
        );
        Some(format!(
            "the next window fires when the watermark reaches {end}, and {now}; to see results sooner, add EMIT CHANGES{option}"
        ))
    }

    fn bottleneck(&self) -> Option<String> {
        let has_sink = |task: &TaskMeasures| {
            self.graph.stages.iter().any(|stage| stage.id.0 == task.stage && stage.sink.is_some())
        };
        let waiting_ns =
            |task: &TaskMeasures| if has_sink(task) { task.back_pressured_ns } else { 0 };
        let load =
            |task: &&TaskMeasures| (task.busy_ns + waiting_ns(task)) / (total_ns(task) / 100);
        let measured = self.tasks.iter().filter(|task| total_ns(task) >= MEASURED_NS_MIN);
        let task = measured.max_by_key(load).filter(|task| load(task) >= BOTTLENECK_PERCENT)?;
        if waiting_ns(task) > task.busy_ns {
            return Some(format!(
                "the sink is the bottleneck: the job waits for it {} of the time; check the system that it writes to",
                percent(waiting_ns(task), total_ns(task))
            ));
        }
        let operator = task.operators.iter().max_by_key(|operator| operator.busy_ns)?;
        Some(format!(
            "{} in stage {} is the bottleneck: its task is busy {} of the time; raise the parallelism, or see EXPLAIN ANALYZE JOB '{}'",
            operator.name,
            task.stage,
            percent(task.busy_ns, total_ns(task)),
            self.progress.job_id
        ))
    }

    /// Returns the value of the WATERMARK expression, which is one millisecond after the last time that has passed.
    /// It is a local time if the bounds of the windows are.
    fn describe_watermark(&self, passed: TimestampMs) -> String {
        let mut operators = self.graph.stages.iter().flat_map(|stage| &stage.chain);
        let local = operators.find_map(|node| match &node.spec {
            OperatorSpec::ConvertWatermark(spec) if spec.from == Zone::UTC => {
                Some(Watermark(passed).to_local(spec.to).0)
            }
            _ => None,
        });
        describe_time(local.unwrap_or(passed).saturating_add(1))
    }
}

/// Returns the watermark of a table, if it has one yet.
fn watermark_of(table: &TableWatermark) -> Option<TimestampMs> {
    table.held_by.as_ref().or(table.advanced_by.as_ref())?.watermark_ms
}
