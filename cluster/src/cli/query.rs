//! Runs a query whose rows a command uses itself, instead of showing them.

use std::collections::VecDeque;

use arrow::array::RecordBatch;
use arrow::datatypes::{Schema, SchemaRef};
use arrow::util::display::array_value_to_string;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteRequest, Progress};
use rainstorm_proto::session::statements_client::StatementsClient;
use rainstorm_proto::session::{RunEvent, RunRequest};
use rainstorm_sql_service::dropped_row_notes;
use tonic::Streaming;

use super::batches::read_ipc;
use super::error::{CliError, Result};
use super::login::ClientConnection;

/// The final rows of a bounded query, as they arrive.
pub(crate) struct Query {
    events: Streaming<RunEvent>,
    /// The columns of the result. It has none until the first rows have been asked for.
    pub(crate) schema: SchemaRef,
    unread: VecDeque<RecordBatch>,
    warnings: String,
    progress: Option<Progress>,
}

impl Query {
    /// Starts the query of a request.
    pub(crate) async fn start(
        statements: &mut StatementsClient<ClientConnection>,
        request: ExecuteRequest,
    ) -> Result<Self> {
        let request = RunRequest { script: Some(request), changes: false, pipe_changes: false };
        let events = statements.run(request).await.map_err(|status| CliError::status(&status))?;
        Ok(Self {
            events: events.into_inner(),
            schema: Schema::empty().into(),
            unread: VecDeque::new(),
            warnings: String::new(),
            progress: None,
        })
    }

    /// Returns the next rows, or `None` once the query has succeeded.
    pub(crate) async fn next(&mut self) -> Result<Option<RecordBatch>> {
        let decode = |bytes: &[u8]| {
            read_ipc(bytes).map_err(|error| CliError::io("cannot decode rows", error))
        };
        while self.unread.is_empty() {
            let next = self.events.message().await.map_err(|status| CliError::status(&status))?;
            let lost =
                || CliError::new("the master closed the result stream before the query finished");
            let RunEvent { event, is_folded } = next.ok_or_else(lost)?;
            match event.and_then(|event| event.event) {
                Some(Event::RowsStarted(started))
                    if !started.bounded || (started.retracts && !is_folded) =>
                {
                    return Err(CliError::new("the table is unbounded, so it has no final rows"));
                }
                Some(Event::RowsStarted(started)) => self.schema = decode(&started.schema)?.0,
                Some(Event::Rows(rows)) => self.unread.extend(decode(&rows.batches)?.1),
                Some(Event::Warning(warning)) => {
                    self.warnings.extend(["warning: ", &warning, "\n"]);
                }
                Some(Event::Progress(progress)) => self.progress = Some(progress),
                Some(Event::Finished(_)) => return Ok(None),
                Some(Event::Failed(failed)) => {
                    // The user has not written the SQL, so its positions mean nothing.
                    let first = failed.sql_errors.into_iter().next();
                    let message = first.map_or(failed.message, |error| error.message);
                    return Err(CliError::Failed { message, causes: failed.causes });
                }
                _ => {}
            }
        }
        Ok(self.unread.pop_front())
    }

    /// Returns the lines with the warnings so far.
    pub(crate) fn warnings(&self) -> String {
        self.warnings.clone() + &dropped_row_notes(self.progress.as_slice())
    }
}

/// Runs a query, and returns its first column as strings.
pub(crate) async fn first_column(
    statements: &mut StatementsClient<ClientConnection>,
    request: ExecuteRequest,
) -> Result<Vec<String>> {
    let mut query = Query::start(statements, request).await?;
    let mut texts = Vec::new();
    while let Some(rows) = query.next().await? {
        let Some(column) = rows.columns().first() else { continue };
        texts.extend((0..column.len()).filter_map(|row| array_value_to_string(column, row).ok()));
    }
    Ok(texts)
}

/// Returns a request for a statement that needs no session.
pub(crate) fn request_of(text: String) -> ExecuteRequest {
    ExecuteRequest { text, base_directory: "/".to_owned(), ..ExecuteRequest::default() }
}

/// Returns a string as a literal of SQL.
pub(crate) fn literal(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
