//! `rainstorm jobs`, `savepoint` and `cancel`.

mod script;
mod sources;
mod watch;

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, RecordBatch, StringArray, TimestampMillisecondArray, TimestampSecondArray,
    UInt64Array,
};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field, Schema, TimeUnit};
use arrow::error::ArrowError;
use rainstorm_master::registry::late_rows::{REMEDY, explain};
use rainstorm_proto::client::{
    CancelJobRequest, Checkpoint, Job, ListJobsRequest, RemoveJobsRequest, RemoveSavepointRequest,
    SavepointRequest,
};
use rainstorm_proto::monitor::{SourceCounts, SplitWatermark, TableWatermark};
use rainstorm_proto::state::CheckpointState;

use self::script::show_script;
use self::watch::watch;
use super::logs::logs;
use crate::cli::args::{Cancel, Jobs, JobsCommand, LogFormat, Logs, Savepoint, Target};
use crate::cli::connect::connect_running;
use crate::cli::context::Context;
use crate::cli::error::{CliError, Result};
use crate::cli::output::{Format, format_batch, write_pages, write_results};
use crate::cli::stderr::write_stderr;

/// Lists jobs, newest first, or shows or removes one job.
pub(crate) async fn jobs(jobs: &Jobs, context: &Context) -> Result<()> {
    if let Some(JobsCommand::Remove { name, target }) = &jobs.command {
        return remove(name, target, context).await;
    }
    let jobs = &with_job_of_view(jobs, context).await;
    if jobs.watch {
        return watch(jobs, context).await;
    }
    if let Some(name) = jobs.job.as_ref().filter(|_| jobs.sql) {
        return show_script(name, &jobs.target, context).await;
    }
    if jobs.events {
        let format = if jobs.format == Format::Json { LogFormat::Json } else { LogFormat::Text };
        let (job, target) = (jobs.job.clone(), jobs.target.clone());
        return logs(&Logs { job, format, target, ..Logs::default() }, context).await;
    }
    let request = ListJobsRequest { name: jobs.job.clone().unwrap_or_default(), with_tasks: false };
    let list = async {
        let mut client = connect_running(&jobs.target, context).await?.client;
        let reply = client.list_jobs(request).await;
        reply.map_err(|status| CliError::status(&status))
    };
    let reply = context.interrupt.begin().or_interrupted(list).await?.into_inner();
    let failed = |error: ArrowError| CliError::failed("cannot show jobs", &error);
    if let Some(name) = &jobs.job {
        let job = reply.jobs.first();
        let job = job.ok_or_else(|| CliError::new(format!("job {name} does not exist")))?;
        return show_job(job, jobs.format);
    }
    let all = table(&reply.jobs).map_err(failed)?;
    let rows = if jobs.format == Format::Table { brief(&all).map_err(failed)? } else { all };
    write_pages(&format_batch(&rows, jobs.format)?)?;
    if reply.left_out > 0 {
        write_stderr(&format!(
            "{} older jobs are not shown; use `rainstorm jobs NAME`\n",
            reply.left_out
        ));
    }
    Ok(())
}

/// Replaces the name of a view with that of its job, for the options that look for a job themselves.
async fn with_job_of_view(jobs: &Jobs, context: &Context) -> Jobs {
    let find = async {
        let name = jobs.job.clone().filter(|_| jobs.watch || jobs.sql || jobs.events)?;
        let mut client = connect_running(&jobs.target, context).await.ok()?.client;
        let reply = client
            .list_jobs(ListJobsRequest { name: name.clone(), with_tasks: false })
            .await
            .ok()?;
        reply.into_inner().jobs.pop().filter(|job| job.id != name).map(|job| job.name)
    };
    Jobs { job: find.await.or_else(|| jobs.job.clone()), ..jobs.clone() }
}

/// Takes a savepoint and prints its path, or removes a savepoint.
pub(crate) async fn savepoint(savepoint: &Savepoint, context: &Context) -> Result<()> {
    if let Some(path) = &savepoint.remove {
        let remove = async {
            let mut client = connect_running(&savepoint.target, context).await?.client;
            let request = RemoveSavepointRequest { path: path.clone() };
            client.remove_savepoint(request).await.map_err(|status| CliError::status(&status))
        };
        return context.interrupt.begin().or_interrupted(remove).await.map(drop);
    }
    let save = async {
        let mut client = connect_running(&savepoint.target, context).await?.client;
        let request = SavepointRequest { job_id: savepoint.job.clone().unwrap_or_default() };
        client.savepoint(request).await.map_err(|status| CliError::status(&status))
    };
    let saved = context.interrupt.begin().or_interrupted(save).await?.into_inner();
    write_results(format!("{}\n", saved.path).as_bytes())
}

/// Prints the details of one job, with its checkpoints.
fn show_job(job: &Job, format: Format) -> Result<()> {
    let failed = |error: ArrowError| CliError::failed("cannot show a job", &error);
    let all = table(std::slice::from_ref(job)).map_err(failed)?;
    if format != Format::Table {
        return write_pages(&format_batch(&all, format)?);
    }
    let mut text = format_batch(&brief(&all).map_err(failed)?, format)?;
    if !job.sources.is_empty() {
        text.extend(format_batch(&sources::table(&job.sources).map_err(failed)?, format)?);
    }
    if job.late_rows > 0 {
        text.extend(
            format!("late rows that its result lacks: {}; {REMEDY}\n", job.late_rows).bytes(),
        );
    }
    for sentence in explain(&job.watermarks) {
        text.extend(format!("{sentence}\n").bytes());
    }
    if job.restarts > 0 {
        let times =
            if job.restarts == 1 { "once".to_owned() } else { format!("{} times", job.restarts) };
        let causes = job.restart_causes.join("\n  ");
        let causes = rainstorm_core::escape::text(&causes);
        text.extend(format!("restarted {times}; recent causes:\n  {causes}\n").bytes());
    }
    text.extend(format_batch(&checkpoints(job).map_err(failed)?, format)?);
    write_pages(&text)
}

fn checkpoints(job: &Job) -> Result<RecordBatch, ArrowError> {
    let checkpoints = &job.checkpoints;
    let number = |of: fn(&Checkpoint) -> u64| -> ArrayRef {
        Arc::new(checkpoints.iter().map(|it| Some(of(it))).collect::<UInt64Array>())
    };
    let outcomes = checkpoints.iter().map(|it| {
        Some(match job.checkpoint_state(it) {
            CheckpointState::Failed => it.error.as_str(),
            state => state.name(),
        })
    });
    // In seconds, so that a table of them fits a terminal.
    let triggered = checkpoints.iter().map(|it| Some(it.triggered_ms.div_euclid(1000)));
    RecordBatch::try_from_iter([
        ("checkpoint", number(|it| it.epoch)),
        ("triggered", Arc::new(triggered.collect::<TimestampSecondArray>()) as ArrayRef),
        ("took_ms", number(|it| it.duration_ms)),
        ("align_ms", number(|it| it.alignment_ms)),
        ("bytes", number(|it| it.state_bytes)),
        ("written", number(|it| it.written_bytes)),
        ("outcome", Arc::new(outcomes.collect::<StringArray>()) as ArrayRef),
    ])
}

/// Removes the jobs with this name, and their checkpoints.
async fn remove(name: &str, target: &Target, context: &Context) -> Result<()> {
    let remove = async {
        let mut client = connect_running(target, context).await?.client;
        let request = RemoveJobsRequest { name: name.to_owned() };
        client.remove_jobs(request).await.map_err(|status| CliError::status(&status))
    };
    context.interrupt.begin().or_interrupted(remove).await.map(drop)
}

/// Cancels a job and waits until it has stopped.
pub(crate) async fn cancel(cancel: &Cancel, context: &Context) -> Result<()> {
    let stop = async {
        let mut client = connect_running(&cancel.target, context).await?.client;
        let request = CancelJobRequest { job_id: cancel.job.clone() };
        client.cancel_job(request).await.map_err(|status| CliError::status(&status))
    };
    context.interrupt.begin().or_interrupted(stop).await.map(drop)
}

fn table(jobs: &[Job]) -> Result<RecordBatch, ArrowError> {
    let text = |of: fn(&Job) -> &str| -> ArrayRef {
        Arc::new(jobs.iter().map(|job| Some(of(job))).collect::<StringArray>())
    };
    let time = |of: fn(&Job) -> i64| -> ArrayRef {
        let times = jobs.iter().map(|job| Some(of(job)).filter(|time| *time > 0));
        Arc::new(times.collect::<TimestampMillisecondArray>())
    };
    let number = |of: fn(&Job) -> u64| -> ArrayRef {
        Arc::new(jobs.iter().map(|job| Some(of(job))).collect::<UInt64Array>())
    };
    let splits = |of: fn(&TableWatermark) -> Option<&SplitWatermark>| -> ArrayRef {
        let names = |job: &Job| {
            let names = job.watermarks.iter().filter_map(of).map(|it| it.split.as_str());
            Some(names.collect::<Vec<_>>().join(", ")).filter(|names| !names.is_empty())
        };
        Arc::new(jobs.iter().map(names).collect::<StringArray>())
    };
    let timestamp = DataType::Timestamp(TimeUnit::Millisecond, None);
    let sources = sources::lists(jobs)?;
    let columns = [
        ("job", DataType::Utf8, text(|job| &job.id)),
        ("name", DataType::Utf8, text(|job| &job.name)),
        ("state", DataType::Utf8, text(|job| &job.state)),
        ("started", timestamp.clone(), time(|job| job.started_ms)),
        ("ended", timestamp, time(|job| job.ended_ms)),
        ("rows_in", DataType::UInt64, number(|job| job.rows_in)),
        ("rows_out", DataType::UInt64, number(|job| job.rows_out)),
        ("checkpoint", DataType::UInt64, number(|job| job.epoch)),
        ("parallelism", DataType::UInt64, number(|job| u64::from(job.parallelism))),
        ("generation", DataType::UInt64, number(|job| job.generation)),
        ("attempt", DataType::UInt64, number(|job| u64::from(job.attempt))),
        ("restarts", DataType::UInt64, number(|job| u64::from(job.restarts))),
        ("error", DataType::Utf8, text(|job| &job.error)),
        ("late_rows", DataType::UInt64, number(|job| job.late_rows)),
        ("watermark_advanced_by", DataType::Utf8, splits(|it| it.advanced_by.as_ref())),
        ("watermark_held_by", DataType::Utf8, splits(|it| it.held_by.as_ref())),
        ("rows_read", DataType::UInt64, number(|job| sources::sum(job, SourceCounts::read_rows))),
        ("rows_accepted", DataType::UInt64, number(|job| sources::sum(job, |it| it.accepted_rows))),
        ("rows_rejected", DataType::UInt64, number(|job| sources::sum(job, |it| it.rejected_rows))),
        ("sources", sources.data_type().clone(), sources),
        ("lag_records", DataType::UInt64, sources::lags(jobs)),
        ("spilled_bytes", DataType::UInt64, number(|job| job.spilled_bytes)),
        ("user", DataType::Utf8, text(|job| &job.user)),
    ];
    let fields = columns.iter().map(|(name, kind, _)| Field::new(*name, kind.clone(), true));
    let schema = Arc::new(Schema::new(fields.collect::<Vec<_>>()));
    RecordBatch::try_new(schema, columns.into_iter().map(|(_, _, column)| column).collect())
}

/// Selects the columns that fit an 80-column terminal. Omits columns that repeat the id or are all
/// empty or zero, and rounds times to seconds.
fn brief(all: &RecordBatch) -> Result<RecordBatch, ArrowError> {
    let column = |name: &str| all.column_by_name(name).map(Arc::clone);
    let seconds = DataType::Timestamp(TimeUnit::Second, None);
    let mut columns: Vec<(&str, ArrayRef)> = Vec::new();
    let is_zero = |values: &ArrayRef| {
        let counts = values.as_any().downcast_ref::<UInt64Array>();
        counts.is_some_and(|counts| counts.values().iter().all(|count| *count == 0))
    };
    for name in [
        "job",
        "name",
        "state",
        "rows_in",
        "rows_out",
        "late_rows",
        "spilled_bytes",
        "checkpoint",
        "started",
        "error",
    ] {
        let Some(values) = column(name) else { continue };
        let is_empty = |values: &ArrayRef| {
            let texts = values.as_any().downcast_ref::<StringArray>();
            texts.is_some_and(|texts| texts.iter().flatten().all(str::is_empty))
        };
        match name {
            "name" if column("job").is_some_and(|ids| *ids == *values) => {}
            "error" if is_empty(&values) => {}
            "late_rows" | "spilled_bytes" if is_zero(&values) => {}
            "spilled_bytes" => columns.push(("spilled", values)),
            "late_rows" => columns.push(("late", values)),
            "checkpoint" => columns.push(("epoch", values)),
            "started" => columns.push((name, cast(&values, &seconds)?)),
            _ => columns.push((name, values)),
        }
    }
    RecordBatch::try_from_iter(columns)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ids_fit_an_80_column_terminal() {
        let job = |id: &str, name: &str, error: &str| Job {
            id: id.into(),
            name: name.into(),
            state: "cancelled".into(),
            started_ms: 978_307_200_000,
            rows_in: 2_500_000,
            rows_out: 120,
            error: error.into(),
            ..Job::default()
        };
        let shown = |jobs: &[Job]| {
            let rows = brief(&table(jobs).unwrap()).unwrap();
            String::from_utf8(crate::cli::output::format_with_width(&rows, Format::Table, 80))
                .unwrap()
        };
        assert_eq!(
            shown(&[job("query-0a1b2c3d", "query-0a1b2c3d", "")]),
            " job            | state     | rows_in | rows_out | epoch | started\n\
             ----------------+-----------+---------+----------+-------+---------------------\n \
             query-0a1b2c3d | cancelled | 2500000 |      120 |     0 | 2001-01-01 00:00:00\n\
             (1 row)\n"
        );
        let text = shown(&[job("copy-2", "copy", "worker w1 is gone")]);
        assert!(
            text.contains("copy-2|copy|cancelled") && text.contains("|worker w1 is gone"),
            "{text}"
        );
        assert!(text.lines().all(|line| line.chars().count() <= 80), "{text}");
    }

    #[test]
    fn jobs_are_listed_even_when_there_are_none() {
        assert_eq!(table(&[]).unwrap().num_rows(), 0);
        let job = Job { id: "a-1".into(), started_ms: 1, ..Job::default() };
        assert_eq!(table(&[job]).unwrap().num_rows(), 1);
    }
}
