//! Runs SQL, and returns its whole result or follows it with server-sent events.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use arrow::array::RecordBatch;
use axum::Extension;
use axum::body::Body;
use axum::extract::{FromRequest, Request, State};
use axum::http::header::{ACCEPT, CONTENT_TYPE};
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use axum::response::{IntoResponse as _, Response};
use bytes::Bytes;
use rainstorm_core::json::scan::validated;
use rainstorm_core::json::select::member;
use rainstorm_planner::prepared::{StatementText, character_at};
use rainstorm_sql_service::service::error::StatementError;
use rainstorm_sql_service::service::rows::{Columns, Execution, Output, Reading};
use rainstorm_sql_service::service::session::Session;
use serde::Deserialize;
use serde_json::{Value, json};
use tokio::sync::mpsc;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;

use super::encode::{ArrowStream, csv, json_columns, json_rows};
use super::parameters::{correct_floats, values_of};
use super::request::{Buffer, JsonBody, MinTimestamp, Query, RawBody};
use super::resume::{ResumableRows, resume};
use super::{Api, TIMEOUT};
use crate::error::{ApiError, Code, Result};
use crate::login::Principal;

/// The largest result that is returned whole.
const RESULT_BYTES_MAX: usize = 64 << 20;
const TIMEOUT_MAX: Duration = Duration::from_hours(1);
/// The longest silence of a stream. Proxies close idle connections.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(5);
/// How many events wait for a slow client before its query does.
const QUEUED_EVENTS: usize = 4;
/// The header that has the warnings about a result in CSV or Arrow, and how many it has at most.
const WARNING_HEADER: &str = "rainstorm-warning";
const WARNINGS_MAX: usize = 8;
const WARNING_CHARACTERS_MAX: usize = 400;
/// The header that has the timestamp of a request's writes.
const TIMESTAMP_HEADER: &str = "rainstorm-timestamp";
/// The media type of events among which are parts of an Arrow stream.
const ARROW_EVENTS: &str = "application/vnd.rainstorm.arrow-events";
const CSV: &str = "text/csv";
const ARROW: &str = "application/vnd.apache.arrow.stream";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Statements {
    sql: String,
    #[serde(default)]
    parameters: Vec<Value>,
    #[serde(default)]
    settings: BTreeMap<String, String>,
    #[serde(default)]
    strings: bool,
    #[serde(default)]
    min_timestamp: MinTimestamp,
    /// Whether the client waits for the end of the result.
    #[serde(default)]
    whole_result: bool,
}

impl FromRequest<Api> for Statements {
    type Rejection = ApiError;

    async fn from_request(request: Request, api: &Api) -> Result<Self> {
        let RawBody(body) = RawBody::from_request(request, api).await?;
        let JsonBody(mut statements) = JsonBody::<Self>::parse(&body)?;
        let text = std::str::from_utf8(&body).ok().and_then(validated);
        if let Some(array) = text.and_then(|text| member(text, "parameters")) {
            correct_floats(&mut statements.parameters, array);
        }
        Ok(statements)
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Format {
    Json,
    Csv,
    Arrow,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct RunOptions {
    format: Option<Format>,
    timeout_ms: Option<u64>,
    #[serde(default)]
    escape_formulas: bool,
}

#[derive(Deserialize)]
pub(super) struct FollowOptions {
    format: Option<String>,
}

/// The last statement of a request, while it runs.
struct Running {
    sql: String,
    as_strings: bool,
    execution: Execution,
    /// Those of all statements so far.
    messages: Vec<String>,
    warnings: Vec<String>,
    /// The timestamp of their last write.
    timestamp: Option<u64>,
    session: Session,
    is_subscription: bool,
}

impl Running {
    /// Runs the statements of a request in a new session, up to the start of the last.
    async fn start(session: Session, request: Statements) -> Result<Self> {
        let Statements {
            sql,
            parameters,
            mut settings,
            strings: as_strings,
            min_timestamp,
            whole_result,
        } = request;
        let reading = if whole_result { Reading::Whole } else { Reading::Stream };
        min_timestamp.add_to(&mut settings);
        let (statements, values) = (split(&sql)?, values_of(&parameters)?);
        let expected = statements.iter().map(StatementText::parameter_count).max().unwrap_or(0);
        if values.len() != expected {
            let message = format!("the SQL takes {expected} parameters, not {}", values.len());
            return Err(ApiError::new(Code::StatementFailed, message));
        }
        let (execution, messages, warnings) = (Execution::default(), Vec::new(), Vec::new());
        let first_word = statements.last().and_then(|last| last.tokens().next());
        let is_subscription =
            first_word.is_some_and(|it| it.to_string().eq_ignore_ascii_case("SUBSCRIBE"));
        let mut running = Self {
            sql,
            as_strings,
            execution,
            messages,
            warnings,
            timestamp: None,
            session,
            is_subscription,
        };
        for (key, value) in &settings {
            running.session.set(key, Some(value)).await?;
        }
        for statement in &statements {
            while let Some(output) = running.next().await? {
                if matches!(output, Output::Columns(Columns { is_bounded: false, .. })) {
                    let message = "only the last statement may be an unbounded query";
                    return Err(ApiError::new(Code::StatementFailed, message));
                }
            }
            let started = Box::pin(running.session.execute_for(reading, statement, &values)).await;
            running.execution = started.map_err(|error| ApiError::in_sql(error, &running.sql))?;
        }
        Ok(running)
    }

    /// Returns the next part of the answer, and collects its warnings and messages.
    async fn next(&mut self) -> Result<Option<Output>> {
        let output = self.execution.next().await.map_err(|it| ApiError::in_sql(it, &self.sql))?;
        if let Some(Output::Warning(warning)) = &output {
            self.warnings.push(warning.clone());
        }
        self.messages.extend(self.execution.take_messages());
        self.timestamp = self.timestamp.max(self.execution.timestamp());
        Ok(output)
    }

    /// Adds the header with the timestamp to a response, if a statement has written a table.
    fn stamped(&self, mut response: Response) -> Response {
        if let Some(timestamp) = self.timestamp {
            response.headers_mut().insert(TIMESTAMP_HEADER, HeaderValue::from(timestamp));
        }
        response
    }
}

fn split(sql: &str) -> Result<Vec<StatementText>> {
    let statements = StatementText::split(sql).map_err(|errors| {
        let position = errors.0.first().and_then(|it| character_at(sql, it.line, it.column));
        ApiError::in_sql(StatementError { position, ..errors.into() }, sql)
    })?;
    let empty = || ApiError::new(Code::StatementFailed, "the SQL has no statement");
    Some(statements).filter(|it| !it.is_empty()).ok_or_else(empty)
}

/// Returns the whole result, so that the status tells whether the statements have succeeded.
pub(super) async fn run(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Query(RunOptions { format, timeout_ms, escape_formulas }): Query<RunOptions>,
    headers: HeaderMap,
    request: Statements,
) -> Result<Response> {
    let timeout = timeout_ms.map_or(TIMEOUT, Duration::from_millis);
    if timeout.is_zero() || timeout > TIMEOUT_MAX {
        return Err(ApiError::invalid(format!(
            "timeout_ms must be 1 to {}",
            TIMEOUT_MAX.as_millis()
        )));
    }
    let accepted = headers.get(ACCEPT).and_then(|it| it.to_str().ok()).unwrap_or_default();
    let format = format.unwrap_or(match accepted {
        _ if accepted.starts_with(CSV) => Format::Csv,
        _ if accepted.starts_with(ARROW) => Format::Arrow,
        _ => Format::Json,
    });
    let (session, body) =
        (api.session(&principal), api.budget.buffer("the result", RESULT_BYTES_MAX));
    let request = Statements { whole_result: true, ..request };
    let work = async {
        whole(Box::pin(Running::start(session, request)).await?, format, escape_formulas, body)
            .await
    };
    api.within(timeout, work).await.map_err(|error| match error.code {
        Code::TooLarge => error.with_hint("POST /api/v1/streams returns results of any size"),
        _ => error,
    })
}

async fn whole(
    mut running: Running,
    format: Format,
    escapes_formulas: bool,
    mut body: Buffer,
) -> Result<Response> {
    let mut columns = None;
    while columns.is_none()
        && let Some(output) = running.next().await?
    {
        columns = if let Output::Columns(columns) = output { Some(columns) } else { None };
    }
    if columns.as_ref().is_some_and(|it| !it.is_bounded) {
        return Err(ApiError::new(Code::StatementFailed, "the query is unbounded")
            .with_hint("follow it with POST /api/v1/streams, or add LIMIT"));
    }
    let media_type = match (format, &columns) {
        (Format::Json, _) => write_json(&mut running, columns.as_ref(), &mut body).await?,
        (_, None) => return Ok(running.stamped(StatusCode::NO_CONTENT.into_response())),
        (Format::Csv, Some(columns)) => {
            body.push(&csv(
                &RecordBatch::new_empty(columns.schema.clone()),
                true,
                escapes_formulas,
            )?)?;
            while let Some(rows) = next_rows(&mut running).await? {
                body.push(&csv(&rows, false, escapes_formulas)?)?;
            }
            "text/csv; charset=utf-8"
        }
        (Format::Arrow, Some(columns)) => {
            let mut stream = ArrowStream::new(&columns.schema)?;
            while let Some(rows) = next_rows(&mut running).await? {
                body.push(&stream.part(Some(&rows))?)?;
            }
            body.push(&stream.part(None)?)?;
            ARROW
        }
    };
    let mut response = ([(CONTENT_TYPE, media_type)], Bytes::from_owner(body)).into_response();
    // The last warnings are those about dropped rows.
    for warning in
        running.warnings.iter().rev().take(WARNINGS_MAX).filter(|_| format != Format::Json)
    {
        let printable = |it: char| if it.is_ascii_graphic() { it } else { ' ' };
        let text: String = warning.chars().take(WARNING_CHARACTERS_MAX).map(printable).collect();
        if let Ok(value) = HeaderValue::try_from(text) {
            response.headers_mut().append(WARNING_HEADER, value);
        }
    }
    Ok(running.stamped(response))
}

async fn next_rows(running: &mut Running) -> Result<Option<RecordBatch>> {
    while let Some(output) = running.next().await? {
        if let Output::Rows(rows) = output
            && rows.num_rows() > 0
        {
            return Ok(Some(rows));
        }
    }
    Ok(None)
}

/// Writes the result as a JSON object, and returns its media type.
async fn write_json(
    running: &mut Running,
    columns: Option<&Columns>,
    body: &mut Buffer,
) -> Result<&'static str> {
    let described = columns.map_or_else(|| json!([]), json_columns);
    body.push(format!(r#"{{"columns":{described},"rows":["#).as_bytes())?;
    let mut separator = "";
    while columns.is_some()
        && let Some(rows) = next_rows(running).await?
    {
        body.push(std::mem::replace(&mut separator, ",").as_bytes())?;
        body.push(json_rows(&rows, running.as_strings)?.as_bytes())?;
    }
    let (messages, warnings) = (json!(running.messages), json!(running.warnings));
    body.push(format!(r#"],"messages":{messages},"warnings":{warnings}"#).as_bytes())?;
    if let Some(timestamp) = running.timestamp {
        body.push(format!(r#","timestamp":{timestamp}"#).as_bytes())?;
    }
    body.push(b"}\n")?;
    Ok("application/json")
}

/// Sends the answer as events. The statement is cancelled when the client disconnects.
pub(super) async fn follow(
    State(api): State<Api>,
    Extension(principal): Extension<Principal>,
    Query(FollowOptions { format }): Query<FollowOptions>,
    headers: HeaderMap,
    mut request: Statements,
) -> Result<Response> {
    // A malformed request is refused by its status, not by an event.
    values_of(&request.parameters)?;
    resume(&headers, &mut request.settings)?;
    let is_arrow = format.is_some_and(|format| format == "arrow");
    let (events, receiver) = mpsc::channel(QUEUED_EVENTS);
    let session = api.session(&principal);
    rainstorm_base::spawn(async move {
        let answer = async {
            let last = match Box::pin(send_answer(session, request, is_arrow, &events)).await {
                Ok(None) => event("end", "{}"),
                Ok(Some(timestamp)) => event("end", &json!({ "timestamp": timestamp }).to_string()),
                Err(error) => event("error", &error.to_json()),
            };
            drop(events.send(last.into_bytes()).await);
        };
        let heartbeat = async {
            while events.send(b":\n\n".to_vec()).await.is_ok() {
                api.clock.sleep(HEARTBEAT_INTERVAL).await;
            }
        };
        tokio::select! {
            () = answer => {}
            () = heartbeat => {}
            () = events.closed() => {}
        }
    });
    let body = Body::from_stream(ReceiverStream::new(receiver).map(Ok::<_, Infallible>));
    // The second header keeps nginx from buffering.
    let media_type = if is_arrow { ARROW_EVENTS } else { "text/event-stream" };
    let headers = [("content-type", media_type), ("x-accel-buffering", "no")];
    Ok((headers, body).into_response())
}

/// Returns the timestamp of the last write.
async fn send_answer(
    session: Session,
    request: Statements,
    is_arrow: bool,
    events: &mpsc::Sender<Vec<u8>>,
) -> Result<Option<u64>> {
    let mut running = Box::pin(Running::start(session, request)).await?;
    let mut changes = ResumableRows::default();
    let mut arrow = None;
    loop {
        let output = running.next().await?;
        let notes = [("message", &mut running.messages), ("warning", &mut running.warnings)];
        let notes = notes.into_iter().flat_map(|(name, texts)| {
            texts.drain(..).map(move |text| event(name, &json!({ "message": text }).to_string()))
        });
        let mut text: String = notes.collect();
        let mut part = Vec::new();
        match &output {
            Some(Output::Columns(columns)) => {
                text += &event("columns", &announcement(columns, &running.execution).to_string());
                arrow =
                    is_arrow.then(|| ArrowStream::without_views(&columns.schema)).transpose()?;
            }
            Some(Output::Rows(rows)) if let Some(stream) = &mut arrow => {
                part = stream.part(Some(rows))?;
            }
            None if let Some(stream) = &mut arrow => part = stream.part(None)?,
            Some(Output::Rows(rows)) if rows.num_rows() > 0 => {
                let rows = json_rows(rows, running.as_strings)?;
                text += &if running.is_subscription {
                    changes.add(&rows)
                } else {
                    event("rows", &format!("[{rows}]"))
                };
            }
            Some(Output::Complete(at)) => {
                text += &changes.complete(*at, running.execution.position(*at));
            }
            _ => {}
        }
        if !part.is_empty() {
            text += &event("arrow", &part.len().to_string());
        }
        // One message has both, so that no heartbeat comes between an event and its bytes.
        let bytes = [text.as_bytes(), &part].concat();
        if (!bytes.is_empty() && events.send(bytes).await.is_err()) || output.is_none() {
            return Ok(running.timestamp);
        }
    }
}

/// Describes a result, and how a client keeps its current rows if it is unbounded.
fn announcement(columns: &Columns, execution: &Execution) -> Value {
    let started = execution.announcement().filter(|_| !columns.is_bounded);
    let has_changes = started.is_some_and(|it| it.retracts);
    let keys = started.into_iter().flat_map(|started| {
        started.order_by.iter().take_while(move |it| it.index < started.visible)
    });
    let order_by: Vec<_> = keys
        .map(|it| {
            let column = it.index + u32::from(has_changes);
            json!({ "column": column, "descending": it.descending, "nulls_first": it.nulls_first })
        })
        .collect();
    let (columns, bounded) = (json_columns(columns), columns.is_bounded);
    let mut described = json!({ "columns": columns, "bounded": bounded, "changes": has_changes, "order_by": order_by });
    if let Some(job) = execution.job_id().filter(|_| !bounded) {
        described["job"] = job.into();
    }
    described
}

fn event(name: &str, json: &str) -> String {
    format!("event: {name}\ndata: {json}\n\n")
}
