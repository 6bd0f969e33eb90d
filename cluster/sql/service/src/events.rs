//! The events that a client receives while its script runs.

use std::sync::Arc;
use std::time::Duration;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use rainstorm_core::condition::Condition;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::memory::{MemoryBudget, NO_JOB_LIMIT, Reservation};
use rainstorm_core::{Error, JobId};
use rainstorm_jobs::Failure;
use rainstorm_jobs::codec::encode_streams;
use rainstorm_planner::error::{SqlError, SqlErrorCode, SqlErrors};
use rainstorm_planner::steps::QueryOutput;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{
    ExecuteEvent, Failed, Rows, RowsFinished, RowsStarted, SortColumn, UpsertKey,
};
use rainstorm_queries::QueryError;
use tokio::sync::mpsc;
use tonic::Status;

use crate::sql_state;
use crate::statistics::note_rows;

/// The sender of a client's events.
pub(crate) type Events = mpsc::Sender<Result<ExecuteEvent, Status>>;

/// Why a script stops early. Output that was already published remains.
#[derive(Clone)]
pub(crate) enum Stop {
    Failed(Failed),
    /// This job was cancelled.
    Cancelled(JobId),
    /// The client has disconnected.
    Disconnected,
}

impl Stop {
    /// Tells a subscriber to start again with a snapshot.
    pub(crate) fn requiring_snapshot(mut self) -> Self {
        if let Self::Failed(failed) = &mut self {
            sql_state::Reason::SnapshotRequired.name().clone_into(&mut failed.reason);
        }
        self
    }

    /// Adds the condition of a failure, if it has one.
    pub(crate) fn with_condition(mut self, condition: Option<Condition>) -> Self {
        if let Self::Failed(failed) = &mut self {
            failed.reason = reason_of(condition);
        }
        self
    }

    /// Returns what the client is told, unless it has disconnected.
    pub(crate) fn into_failure(self) -> Option<Failed> {
        match self {
            Self::Failed(failed) => Some(failed),
            Self::Cancelled(job) => Some(cancelled(format!("job {job} was cancelled"))),
            Self::Disconnected => None,
        }
    }
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self::Failed(failed_at_run_time(failure))
    }
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        let condition = error.condition();
        Self::from(Failure::from(error)).with_condition(condition)
    }
}

impl From<QueryError> for Stop {
    fn from(error: QueryError) -> Self {
        Self::from(error.failure).with_condition(error.condition)
    }
}

impl From<SqlErrors> for Stop {
    fn from(errors: SqlErrors) -> Self {
        Self::Failed(failed_in_text(errors))
    }
}

fn reason_of(condition: Option<Condition>) -> String {
    condition.map_or_default(Condition::name).to_owned()
}

fn failed_at_run_time(Failure { message, causes, kind }: Failure) -> Failed {
    Failed { message, causes, sql_state: sql_state::of_kind(kind).to_owned(), ..Failed::default() }
}

/// Describes an error of the service itself. A lack of memory has a SQLSTATE of its own.
pub(crate) fn failed_with(error: Error) -> Failed {
    let is_memory = matches!(error, Error::Memory { .. } | Error::ProcessMemory { .. });
    let reason = reason_of(error.condition());
    let mut failed = Failed { reason, ..failed_at_run_time(error.into()) };
    if is_memory {
        sql_state::OUT_OF_MEMORY.clone_into(&mut failed.sql_state);
    }
    failed
}

pub(crate) fn failed_in_text(errors: SqlErrors) -> Failed {
    let message = errors.to_string();
    let code = errors.0.first().map_or(SqlErrorCode::Internal, |error| error.code);
    let sql_errors = errors.0.into_iter().map(to_wire).collect();
    let condition =
        if let SqlErrorCode::Constant(condition) = code { Some(condition) } else { None };
    Failed {
        sql_errors,
        message,
        causes: Vec::new(),
        sql_state: sql_state::of_code(code).to_owned(),
        reason: reason_of(condition),
    }
}

/// Returns the failure of a statement that was cancelled or has timed out.
pub(crate) fn cancelled(message: String) -> Failed {
    Failed { message, sql_state: sql_state::QUERY_CANCELED.to_owned(), ..Failed::default() }
}

/// Returns a failure at run time that has a SQLSTATE of its own.
pub(crate) fn with_state(state: &str, message: String) -> Stop {
    Stop::Failed(Failed { message, sql_state: state.to_owned(), ..Failed::default() })
}

/// Returns the error of a statement that exceeded its timeout.
pub(crate) fn timed_out(timeout: Duration) -> Stop {
    Stop::Failed(cancelled(format!(
        "the statement was cancelled: it ran longer than its statement-timeout of {timeout:?}; \
         raise the limit with SET 'statement-timeout', or set it to 0 for none"
    )))
}

/// Sends an event to the client.
pub(crate) async fn send(events: &Events, event: Event) -> Result<(), Stop> {
    if let Event::Progress(progress) = &event {
        note_rows(0, progress.rows_out);
    }
    events.send(Ok(ExecuteEvent { event: Some(event) })).await.map_err(|_| Stop::Disconnected)
}

/// Sends a complete result.
pub(crate) async fn show(
    events: &Events,
    schema: SchemaRef,
    rows: Vec<RecordBatch>,
) -> Result<(), Stop> {
    send(events, rows_started(&schema, None, true)?).await?;
    for batch in rows {
        send_rows(events, &batch).await?;
    }
    send(events, Event::RowsFinished(RowsFinished {})).await
}

/// Sends rows in messages of bounded size, waiting for a slow client.
pub(crate) async fn send_rows(events: &Events, rows: &RecordBatch) -> Result<(), Stop> {
    const SMALL_BYTES: usize = 64 << 10;
    note_rows(rows.num_rows() as u64, 0);
    for batches in encode_streams(rows)? {
        // Only two large messages wait in the queue of a client that has stopped reading.
        if batches.len() > SMALL_BYTES {
            drop(events.reserve_many(events.max_capacity() - 1).await);
        }
        send(events, Event::Rows(Rows { batches: counted(batches)? })).await?;
    }
    Ok(())
}

/// Makes the message of a very wide row count against the memory limit while it waits for its client.
fn counted(message: Bytes) -> Result<Bytes, Error> {
    const UNCOUNTED_BYTES_MAX: usize = 2 << 20;

    struct Counted {
        message: Bytes,
        _memory: Reservation,
    }

    impl AsRef<[u8]> for Counted {
        fn as_ref(&self) -> &[u8] {
            &self.message
        }
    }

    if message.len() <= UNCOUNTED_BYTES_MAX {
        return Ok(message);
    }
    let memory = Arc::new(MemoryBudget::in_process(NO_JOB_LIMIT)).hold("Result", message.len())?;
    Ok(Bytes::from_owner(Counted { message, _memory: memory }))
}

pub(crate) fn rows_started(
    schema: &Schema,
    query: Option<&QueryOutput>,
    bounded: bool,
) -> Result<Event, Stop> {
    announcement(schema, query, bounded).map(Event::RowsStarted)
}

pub(crate) fn announcement(
    schema: &Schema,
    query: Option<&QueryOutput>,
    bounded: bool,
) -> Result<RowsStarted, Stop> {
    let mut started = RowsStarted {
        schema: encode_schema(schema)?,
        visible: schema.fields().len() as u32,
        bounded,
        ..RowsStarted::default()
    };
    if let Some(query) = query {
        started.visible = query.visible as u32;
        started.retracts = query.changelog == ChangelogMode::Retract;
        started.order_by = query
            .order_by
            .iter()
            .map(|sort| SortColumn {
                index: sort.index as u32,
                descending: sort.descending,
                nulls_first: sort.nulls_first,
            })
            .collect();
        started.upsert_key = query
            .upsert_key
            .as_ref()
            .map(|key| UpsertKey { columns: key.iter().map(|column| *column as u32).collect() });
        started.offset = query.offset as u64;
        started.reads_pipe = query.reads_pipe;
        started.limit = query.limit.map(|limit| limit as u64);
    }
    Ok(started)
}

pub(crate) fn encode_schema(schema: &Schema) -> Result<Bytes, Error> {
    let bytes = StreamWriter::try_new(Vec::new(), schema).and_then(StreamWriter::into_inner);
    Ok(bytes.map_err(|error| Error::compute("encode a schema", error))?.into())
}

fn to_wire(error: SqlError) -> rainstorm_proto::client::SqlError {
    rainstorm_proto::client::SqlError {
        code: error.code.as_str().to_owned(),
        message: error.message,
        line: error.line as u32,
        column: error.column as u32,
        length: error.length as u32,
        help: error.help.unwrap_or_default(),
    }
}
