//! Builds the rows of system tables. The engine casts each column to its declared type.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{
    ArrayRef, Float64Array, Int64Array, ListArray, ListBuilder, MapBuilder, RecordBatch,
    StringArray, StringBuilder, StructArray,
};
use arrow::buffer::OffsetBuffer;
use arrow::datatypes::{DataType, Field};
use arrow::error::ArrowError;
use rainstorm_base::time::TimestampMs;
use rainstorm_logs::OPERATOR_SEPARATOR;
use rainstorm_proto::client::Job;
use rainstorm_proto::membership::MemberStatus;
use rainstorm_proto::monitor::TaskMeasures;
use rainstorm_sql_service::show::members::{table_of_members, with_pools};
use rainstorm_sql_service::{ListedDroppedTable, PipelineReport, ViewIndex, ViewStatus};

pub(super) type Rows = Result<RecordBatch, ArrowError>;

/// Builds a batch with one row per item, a column at a time.
pub(super) struct Columns<'a, T> {
    items: &'a [T],
    columns: Vec<(&'static str, ArrayRef)>,
}

impl<'a, T> Columns<'a, T> {
    pub(super) fn of(items: &'a [T]) -> Self {
        Self { items, columns: Vec::new() }
    }

    pub(super) fn text<S: AsRef<str>>(self, name: &'static str, of: impl Fn(&'a T) -> S) -> Self {
        self.optional_text(name, |item| Some(of(item)))
    }

    pub(super) fn optional_text<S: AsRef<str>>(
        mut self,
        name: &'static str,
        of: impl Fn(&'a T) -> Option<S>,
    ) -> Self {
        self.columns.push((name, Arc::new(self.items.iter().map(of).collect::<StringArray>())));
        self
    }

    pub(super) fn count<N: Into<u64>>(self, name: &'static str, of: fn(&T) -> N) -> Self {
        self.number(name, &|item| i64::try_from(of(item).into()).ok())
    }

    /// Adds a column of integers, or of Unix times in milliseconds.
    pub(super) fn number(mut self, name: &'static str, of: &dyn Fn(&T) -> Option<i64>) -> Self {
        self.columns.push((name, Arc::new(self.items.iter().map(of).collect::<Int64Array>())));
        self
    }

    pub(super) fn real(mut self, name: &'static str, of: fn(&T) -> f64) -> Self {
        self.columns
            .push((name, Arc::new(Float64Array::from_iter_values(self.items.iter().map(of)))));
        self
    }

    pub(super) fn map<I: Iterator<Item = (&'a str, &'a str)>>(
        mut self,
        name: &'static str,
        of: impl Fn(&'a T) -> I,
    ) -> Result<Self, ArrowError> {
        let mut maps = MapBuilder::new(None, StringBuilder::new(), StringBuilder::new());
        for item in self.items {
            for (key, value) in of(item) {
                maps.keys().append_value(key);
                maps.values().append_value(value);
            }
            maps.append(true)?;
        }
        self.columns.push((name, Arc::new(maps.finish())));
        Ok(self)
    }

    /// Adds a column of arrays. `rows` has the elements of all items, one after the other.
    fn arrays(
        mut self,
        name: &'static str,
        length: fn(&T) -> usize,
        rows: RecordBatch,
    ) -> Result<Self, ArrowError> {
        let element = Field::new_list_field(DataType::Struct(rows.schema().fields().clone()), true);
        let offsets = OffsetBuffer::from_lengths(self.items.iter().map(length));
        let arrays =
            ListArray::try_new(element.into(), offsets, Arc::new(StructArray::from(rows)), None)?;
        self.columns.push((name, Arc::new(arrays)));
        Ok(self)
    }

    /// Adds a column of arrays of texts.
    fn texts<I: IntoIterator<Item = &'a String>>(
        mut self,
        name: &'static str,
        of: impl Fn(&'a T) -> I,
    ) -> Self {
        let mut arrays = ListBuilder::new(StringBuilder::new());
        for item in self.items {
            arrays.append_value(of(item).into_iter().map(Some));
        }
        self.columns.push((name, Arc::new(arrays.finish())));
        self
    }

    pub(super) fn finish(self) -> Rows {
        RecordBatch::try_from_iter(self.columns)
    }
}

pub(super) fn members(
    members: &[MemberStatus],
    skews: &BTreeMap<String, i64>,
    membership: &dyn rainstorm_membership::Membership,
) -> Rows {
    let shown = table_of_members(members)?;
    let names = shown.schema_ref().fields().iter().map(|field| field.name().as_str());
    let skews: Int64Array = members.iter().map(|member| skews.get(&member.name).copied()).collect();
    let skews = ("clock_skew_ms", Arc::new(skews) as ArrayRef);
    let rows =
        RecordBatch::try_from_iter(names.zip(shown.columns().iter().cloned()).chain([skews]))?;
    with_pools(&rows, members, Some(membership))
}

pub(super) fn jobs(jobs: &[Job]) -> Rows {
    Columns::of(jobs)
        .text("job_id", |job| &job.id)
        .text("name", |job| &job.name)
        .text("state", |job| &job.state)
        .number("started", &|job| Some(job.started_ms))
        .number("ended", &|job| Some(job.ended_ms).filter(|time| *time > 0))
        .count("rows_in", |job| job.rows_in)
        .count("rows_out", |job| job.rows_out)
        .count("checkpoint", |job| job.epoch)
        .count("parallelism", |job| job.parallelism)
        .count("generation", |job| job.generation)
        .count("attempt", |job| job.attempt)
        .count("restarts", |job| job.restarts)
        .optional_text("error", |job| unless_empty(&job.error))
        .finish()
}

pub(super) fn sources(jobs: &[Job]) -> Rows {
    let all = jobs.iter().flat_map(|job| job.sources.iter().map(move |source| (job, source)));
    Columns::of(&all.collect::<Vec<_>>())
        .text("job_id", |(job, _)| &job.id)
        .text("source", |(_, it)| &it.table)
        .count("rows_read", |(_, it)| it.read_rows())
        .count("rows_accepted", |(_, it)| it.accepted_rows)
        .count("rows_rejected", |(_, it)| it.rejected_rows)
        .number("lag_records", &|(_, it)| i64::try_from(it.lag_records?).ok())
        .number("retained_bytes", &|(_, it)| i64::try_from(it.retained_bytes?).ok())
        .finish()
}

pub(super) fn tasks(jobs: &[Job]) -> Rows {
    let operators = |task: &TaskMeasures| {
        let names: Vec<_> = task.operators.iter().map(|operator| &*operator.name).collect();
        names.join(&OPERATOR_SEPARATOR.to_string())
    };
    Columns::of(&all_tasks(jobs).collect::<Vec<_>>())
        .text("job_id", |(job, _)| &job.id)
        .count("stage", |(_, task)| task.stage)
        .count("subtask", |(_, task)| task.subtask)
        .count("attempt", |(job, _)| job.attempt)
        .text("node", |(_, task)| &task.node)
        .text("operators", |(_, task)| operators(task))
        .count("rows_in", |(_, task)| task.rows_in)
        .count("rows_out", |(_, task)| task.rows_out)
        .real("busy_ms", |(_, task)| ms(task.busy_ns))
        .real("idle_ms", |(_, task)| ms(task.idle_ns))
        .real("back_pressured_ms", |(_, task)| ms(task.back_pressured_ns))
        .finish()
}

pub(super) fn operators(jobs: &[Job], now: TimestampMs) -> Rows {
    let all = all_tasks(jobs).flat_map(|(job, task)| {
        task.operators
            .iter()
            .zip(0_u32..)
            .map(move |(operator, ordinal)| (job, task, ordinal, operator))
    });
    Columns::of(&all.collect::<Vec<_>>())
        .text("job_id", |(job, ..)| &job.id)
        .count("stage", |(_, task, ..)| task.stage)
        .count("ordinal", |(.., ordinal, _)| *ordinal)
        .text("operator", |(.., it)| &it.name)
        .count("subtask", |(_, task, ..)| task.subtask)
        .text("node", |(_, task, ..)| &task.node)
        .count("rows_in", |(.., it)| it.rows_in)
        .count("rows_out", |(.., it)| it.rows_out)
        .count("batches_in", |(.., it)| it.batches_in)
        .count("batches_out", |(.., it)| it.batches_out)
        .count("bytes_in", |(.., it)| it.bytes_in)
        .count("bytes_out", |(.., it)| it.bytes_out)
        .real("busy_ms", |(.., it)| ms(it.busy_ns))
        .count("late_rows", |(.., it)| it.late_rows)
        .count("state_bytes", |(.., it)| it.state_bytes)
        .number("watermark", &|(.., it)| it.watermark_ms)
        .number("lag_ms", &|(job, .., it)| {
            Some(now - it.watermark_ms.filter(|_| job.ended_ms == 0)?)
        })
        .count("spilled_bytes", |(.., it)| it.spilled_bytes)
        .finish()
}

pub(super) fn checkpoints(jobs: &[Job]) -> Rows {
    let all = jobs.iter().flat_map(|job| job.checkpoints.iter().map(move |it| (job, it)));

    Columns::of(&all.collect::<Vec<_>>())
        .text("job_id", |(job, _)| &job.id)
        .count("epoch", |(_, it)| it.epoch)
        .text("state", |(job, it)| job.checkpoint_state(it).name())
        .number("triggered", &|(_, it)| Some(it.triggered_ms))
        .count("duration_ms", |(_, it)| it.duration_ms)
        .count("alignment_ms", |(_, it)| it.alignment_ms)
        .count("state_bytes", |(_, it)| it.state_bytes)
        .count("written_bytes", |(_, it)| it.written_bytes)
        .optional_text("error", |(_, it)| unless_empty(&it.error))
        .finish()
}

fn all_tasks(jobs: &[Job]) -> impl Iterator<Item = (&Job, &TaskMeasures)> {
    jobs.iter().flat_map(|job| job.tasks.iter().map(move |task| (job, task)))
}

fn unless_empty(text: &str) -> Option<&str> {
    Some(text).filter(|text| !text.is_empty())
}

fn ms(ns: u64) -> f64 {
    (ns / 1000) as f64 / 1e3
}

pub(super) fn materialized_views(views: &[ViewStatus], now_ms: TimestampMs) -> Rows {
    Columns::of(views)
        .text("name", |view| &view.name)
        .text("state", |view| view.state)
        .count("freshness_ms", |view| view.freshness_ms)
        .number("lag_ms", &|view| view.lag_ms(now_ms))
        .number("refreshed", &|view| view.refreshed_ms)
        .number("checkpoint", &|view| view.checkpoint.map(|number| number as i64))
        .text("job_id", |view| &view.job_id)
        .optional_text("error", |view| view.error.as_ref())
        .map("settings", |view| view.settings.iter().map(|(key, value)| (&**key, &**value)))?
        .number("build_rows_read", &|view| view.build_rows_read.map(|rows| rows as i64))
        .number("build_rows_expected", &|view| view.build_rows_expected.map(|rows| rows as i64))
        .number("error_count", &|view| Some(view.error_count as i64))
        .finish()
}

pub(super) fn view_indexes(indexes: &[ViewIndex]) -> Rows {
    Columns::of(indexes)
        .text("relation", |index| &index.relation)
        .texts("columns", |index| &index.columns)
        .count("stored_bytes", |index| index.stored_bytes)
        .texts("views", |index| &index.views)
        .finish()
}

pub(super) fn dropped_tables(tables: &[ListedDroppedTable]) -> Rows {
    Columns::of(tables)
        .text("name", |table| &table.name)
        .optional_text("owner", |table| table.owner.as_ref())
        .number("dropped", &|table| Some(table.dropped_ms))
        .number("expires", &|table| table.expires_ms)
        .count("size", |table| table.bytes)
        .text("path", |table| &table.url)
        .optional_text("kept_by", |table| table.kept_by.as_ref())
        .finish()
}

pub(super) fn pipelines(reports: &[PipelineReport]) -> Rows {
    let warnings =
        Columns::of(&reports.iter().flat_map(|report| &report.warnings).collect::<Vec<_>>())
            .number("ts", &|(at_ms, _)| Some(*at_ms))
            .text("message", |(_, message)| message)
            .finish()?;
    Columns::of(reports)
        .text("name", |report| &report.name)
        .text("kind", |report| report.kind)
        .text("state", |report| report.state)
        .optional_text("error", |report| report.error.as_ref())
        .optional_text("last_error", |report| Some(&report.last_error.as_ref()?.1))
        .number("last_error_at", &|report| Some(report.last_error.as_ref()?.0))
        .arrays("warnings", |report| report.warnings.len(), warnings)?
        .optional_text("verify_result", |report| Some(report.verification?.verdict.name()))
        .number("verified_at", &|report| Some(report.verification?.at_ms))
        .number("compared_rows", &|report| Some(report.verification?.compared_rows.cast_signed()))
        .number("differing_rows", &|report| Some(report.verification?.differing_rows.cast_signed()))
        .finish()
}
