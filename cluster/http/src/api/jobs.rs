//! Submits, lists, describes and cancels jobs, and takes their savepoints.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use rainstorm_jobs::record::{JobRecord, JobRecords};
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_planner::passwords::Passwords;
use rainstorm_planner::prepared::StatementText;
use rainstorm_planner::users::Role;
use rainstorm_proto::client::client_client::ClientClient;
use rainstorm_proto::client::{
    Checkpoint, ExecuteRequest, Job, ListJobsRequest, Restore, SavepointRequest, Stage,
};
use rainstorm_proto::monitor::{OperatorMeasures, SourceCounts, SplitWatermark, TaskMeasures};
use rainstorm_proto::state::JobState;
use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::service::rows::Output;
use serde::Deserialize;
use serde_json::{Value, json};

use super::request::{JsonBody, MinTimestamp, Name};
use super::{Api, Json, TIMEOUT, unless_empty};
use crate::error::{ApiError, Code, Result};
use crate::login::Principal;

/// How long a savepoint may take.
const SAVEPOINT_TIMEOUT: Duration = Duration::from_mins(10);

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Submission {
    name: String,
    sql: String,
    #[serde(default)]
    variables: BTreeMap<String, String>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
    #[serde(default)]
    restore: bool,
    #[serde(default)]
    fresh: bool,
    #[serde(default)]
    from: String,
    #[serde(default)]
    min_timestamp: MinTimestamp,
}

pub(super) async fn submit(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    JsonBody(submission): JsonBody<Submission>,
) -> Result<(StatusCode, Json)> {
    let Submission { name, sql, variables, mut settings, restore, fresh, from, min_timestamp } =
        submission;
    min_timestamp.add_to(&mut settings);
    principal.require(Role::Writer)?;
    if name.is_empty() {
        return Err(ApiError::invalid("the job needs a name"));
    }
    let script = ExecuteRequest {
        text: sql.clone(),
        job_name: name.clone(),
        variables: variables.into_iter().collect(),
        settings: settings.into_iter().collect(),
        restore: restore.then_some(Restore { epoch: 0 }),
        fresh,
        from,
        ..ExecuteRequest::default()
    };
    let submit = async {
        let mut execution = api.session(&principal).submit_script(script).await?;
        let mut warnings = Vec::new();
        while let Some(output) = execution.next().await.map_err(|it| ApiError::in_sql(it, &sql))? {
            warnings.extend(if let Output::Warning(it) = output { Some(it) } else { None });
        }
        Ok((StatusCode::CREATED, Json(json!({ "id": name, "warnings": warnings }))))
    };
    api.within(TIMEOUT, submit).await
}

pub(super) async fn list(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
) -> Result<Json> {
    principal.require(Role::Reader)?;
    let jobs = api.jobs(ListJobsRequest::default()).await?;
    Ok(Json(json!({ "jobs": jobs.iter().map(summary).collect::<Vec<_>>() })))
}

pub(super) async fn describe(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Name(id): Name,
) -> Result<Json> {
    principal.require(Role::Reader)?;
    let job = api.job(&id).await?;
    let edges = job.edges.iter();
    let edges =
        edges.map(|it| json!({ "from": it.from, "to": it.to, "partitioning": it.partitioning }));
    // A restart under an earlier release has no time.
    let times = job.restart_times_ms.iter().rev().map(Some).chain(std::iter::repeat(None));
    let restarts = job.restart_causes.iter().rev().zip(times);
    let mut all = summary(&job);
    all["now_ms"] = api.clock.now_ms().into();
    all["sql"] = api.job_sql(&principal, &job).await?.into();
    all["generation"] = job.generation.into();
    all["attempt"] = job.attempt.into();
    all["stages"] = job.stages.iter().map(|it| stage(it, &job)).collect();
    all["edges"] = edges.collect();
    all["sources"] = job.sources.iter().map(|it| source(it, &job)).collect();
    all["checkpoints"] = job.checkpoints.iter().rev().map(|it| checkpoint(it, &job)).collect();
    all["recent_restarts"] =
        restarts.map(|(cause, time)| json!({ "time_ms": time, "cause": cause })).collect();
    Ok(Json(all))
}

pub(super) async fn cancel(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Name(id): Name,
) -> Result<Json> {
    principal.require(Role::Writer)?;
    let job = api.job(&id).await?;
    if job.state().is_some_and(|it| it.is_end() && it != JobState::Suspended) {
        return Err(ApiError::new(
            Code::Conflict,
            format!("job {id} has ended: it is {}", job.state),
        ));
    }
    let stop = async {
        let (mut session, text) = (api.session(&principal), format!("STOP JOB '{id}'"));
        for statement in StatementText::split(&text).map_err(StatementError::from)? {
            let mut execution = session.execute(&statement, &[]).await?;
            while execution.next().await?.is_some() {}
        }
        Ok(())
    };
    api.within(TIMEOUT, stop).await?;
    Ok(Json(summary(&api.job(&job.id).await?)))
}

pub(super) async fn savepoint(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Name(id): Name,
) -> Result<(StatusCode, Json)> {
    principal.require(Role::Writer)?;
    let job = api.job(&id).await?;
    if !may_manage(&principal, &JobRecords::new(&api.files).read(&job.name).await?) {
        let message = format!("permission denied: the user does not own job {}", job.name);
        return Err(ApiError::new(Code::PermissionDenied, message));
    }
    let request = SavepointRequest { job_id: job.id };
    let call = api.leaders.call(async |leader| ClientClient::new(leader).savepoint(request).await);
    let saved = api.within(SAVEPOINT_TIMEOUT, async { Ok(call.await??.into_inner()) }).await?;
    Ok((StatusCode::CREATED, Json(json!({ "path": saved.path }))))
}

fn may_manage(principal: &Principal, record: &JobRecord) -> bool {
    principal.role == Role::Admin
        || record.owner() == principal.identity.as_ref().map(|it| it.id.as_str())
}

impl Api {
    /// Returns the script of a submitted job without its passwords, if the user may see it.
    async fn job_sql(&self, principal: &Principal, job: &Job) -> Result<Option<String>> {
        let record = JobRecords::new(&self.files).read(&job.name).await?;
        let is_own = may_manage(principal, &record) && record.jobs.contains_key(&job.id);
        let submission = record.submission.filter(|_| is_own);
        Ok(submission.map(|it| Passwords::find(&it.request.text).masked()))
    }

    async fn jobs(&self, request: ListJobsRequest) -> Result<Vec<Job>> {
        let call = self.leaders.call(async |leader| {
            let mut client = ClientClient::new(leader).max_decoding_message_size(MAX_MESSAGE_BYTES);
            client.list_jobs(request).await
        });
        Ok(call.await??.into_inner().jobs)
    }

    /// Returns the newest run with an id, or else with this name.
    async fn job(&self, id: &str) -> Result<Job> {
        let mut jobs = self.jobs(ListJobsRequest { name: id.to_owned(), with_tasks: true }).await?;
        jobs.sort_by_key(|job| job.id != id);
        let unknown = || ApiError::new(Code::NotFound, format!("there is no job {id}"));
        jobs.into_iter().next().ok_or_else(unknown)
    }
}

fn summary(job: &Job) -> Value {
    json!({
        "id": job.id,
        "name": job.name,
        "state": job.state,
        "started_ms": job.started_ms,
        "ended_ms": Some(job.ended_ms).filter(|time| *time > 0),
        "rows_in": job.rows_in,
        "rows_out": job.rows_out,
        "late_rows": job.late_rows,
        "checkpoint": job.epoch,
        "parallelism": job.parallelism,
        "restarts": job.restarts,
        "error": unless_empty(&job.error),
        "user": unless_empty(&job.user),
    })
}

fn milliseconds(nanoseconds: u64) -> f64 {
    (nanoseconds / 1000) as f64 / 1000.0
}

/// Describes a stage with the sums over its tasks.
fn stage(stage: &Stage, job: &Job) -> Value {
    let tasks: Vec<_> = job.tasks.iter().filter(|task| task.stage == stage.id).collect();
    let time = |of: fn(&TaskMeasures) -> u64| milliseconds(tasks.iter().map(|it| of(it)).sum());
    let count = tasks.iter().map(|task| task.operators.len()).max().unwrap_or(0);
    let operators = (0..count).map(|ordinal| {
        operator(&tasks.iter().filter_map(|task| task.operators.get(ordinal)).collect::<Vec<_>>())
    });
    json!({
        "id": stage.id,
        "source": unless_empty(&stage.source),
        "sink": unless_empty(&stage.sink),
        "tasks": tasks.len(),
        "nodes": tasks.iter().map(|task| &task.node).collect::<BTreeSet<_>>(),
        "busy_ms": time(|it| it.busy_ns),
        "idle_ms": time(|it| it.idle_ns),
        "back_pressured_ms": time(|it| it.back_pressured_ns),
        "operators": operators.collect::<Vec<_>>(),
        "subtasks": tasks.iter().map(|task| subtask(task)).collect::<Vec<_>>(),
    })
}

fn subtask(task: &TaskMeasures) -> Value {
    json!({
        "index": task.subtask,
        "node": task.node,
        "rows_in": task.rows_in,
        "rows_out": task.rows_out,
        "busy_ms": milliseconds(task.busy_ns),
        "idle_ms": milliseconds(task.idle_ns),
        "back_pressured_ms": milliseconds(task.back_pressured_ns),
        "state_bytes": task.operators.iter().map(|it| it.state_bytes + it.spilled_bytes).sum::<u64>(),
    })
}

fn operator(tasks: &[&OperatorMeasures]) -> Value {
    let sum = |of: fn(&OperatorMeasures) -> u64| tasks.iter().map(|it| of(it)).sum::<u64>();
    json!({
        "name": tasks.first().map(|it| &it.name),
        "rows_in": sum(|it| it.rows_in),
        "rows_out": sum(|it| it.rows_out),
        "busy_ms": milliseconds(sum(|it| it.busy_ns)),
        "state_bytes": sum(|it| it.state_bytes),
        "spilled_bytes": sum(|it| it.spilled_bytes),
        "late_rows": sum(|it| it.late_rows),
        "watermark_ms": tasks.iter().filter_map(|it| it.watermark_ms).min(),
    })
}

fn source(source: &SourceCounts, job: &Job) -> Value {
    let watermark = job.watermarks.iter().find(|it| it.table == source.table);
    let split = |it: &SplitWatermark| json!({ "split": it.split, "watermark_ms": it.watermark_ms });
    let watermark = watermark.map(|it| {
        let [held_by, advanced_by] =
            [&it.held_by, &it.advanced_by].map(|it| it.as_ref().map(split));
        json!({ "held_by": held_by, "advanced_by": advanced_by })
    });
    json!({
        "table": source.table,
        "accepted_rows": source.accepted_rows,
        "rejected_rows": source.rejected_rows,
        "lag_records": source.lag_records,
        "watermark": watermark,
    })
}

fn checkpoint(checkpoint: &Checkpoint, job: &Job) -> Value {
    json!({
        "number": checkpoint.epoch,
        "state": job.checkpoint_state(checkpoint).name(),
        "triggered_ms": checkpoint.triggered_ms,
        "duration_ms": checkpoint.duration_ms,
        "state_bytes": checkpoint.state_bytes,
        "error": unless_empty(&checkpoint.error),
    })
}
