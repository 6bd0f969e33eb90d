//! Runs COPY: writes the rows that a query would send to its client into a file.

use std::time::Duration;

use arrow::ipc::reader::StreamReader;
use futures::FutureExt as _;
use rainstorm_core::Error;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::time::Zone;
use rainstorm_filesystem::export::{Export, ExportSpec};
use rainstorm_planner::steps::Step;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, Rows};
use tokio::sync::mpsc;
use tonic::Status;

use super::tables::not_repeated;
use super::{QUEUED_ROWS, ScriptRun};
use crate::events::{Events, Stop, send};
use crate::own_thread::on_own_thread;

type QueryEvents = mpsc::Receiver<Result<ExecuteEvent, Status>>;

impl ScriptRun {
    /// Runs a query, and writes its rows into a file. `number` counts the jobs up to that query.
    pub(super) async fn copy(
        &self,
        file: ExportSpec,
        (number, query): (usize, Step),
        timeout: Option<Duration>,
        events: &Events,
    ) -> Result<(), Stop> {
        if self.has_passed(number).await? {
            return send(events, not_repeated("COPY")).await;
        }
        let (sender, receiver) = mpsc::channel(QUEUED_ROWS);
        let connectors = self.scripts.node.connectors.clone();
        let writing = on_own_thread(write_file(file, connectors, receiver, events.clone()));
        // The sender is dropped with the query, which tells the writer if that has stopped early.
        let query = async move {
            tokio::select! {
                ended = self.step(number, query, timeout, Zone::UTC, &sender).boxed() => ended,
                () = events.closed() => Err(Stop::Disconnected),
            }
        };
        let (ended, written) = tokio::join!(query.boxed(), writing);
        // To the query, a writer that has failed looks like a lost client.
        let message = written?;
        ended?;
        send(events, Event::Message(message.ok_or(Stop::Disconnected)?)).await
    }
}

/// Writes a query's rows, and passes its other events on to the client. Returns the confirmation,
/// or `None` if the query has stopped early.
async fn write_file(
    spec: ExportSpec,
    connectors: ConnectorContext,
    query: QueryEvents,
    client: Events,
) -> Result<Option<String>, Error> {
    let mut file = Export::create(&spec, &connectors).await?;
    match write_rows(&mut file, query, &client).await {
        Ok(Some(count)) => {
            let message = format!("COPY {count} TO {}", file.name());
            file.finish().await.map(|()| Some(message))
        }
        stopped => {
            file.abort().await;
            stopped.map(|_| None)
        }
    }
}

async fn write_rows(
    file: &mut Export,
    mut query: QueryEvents,
    client: &Events,
) -> Result<Option<usize>, Error> {
    let malformed = |error| Error::compute("decode the rows of a query", error);
    let mut count = 0;
    while let Some(Ok(ExecuteEvent { event: Some(event) })) = query.recv().await {
        match event {
            Event::RowsStarted(_) => {}
            Event::Rows(Rows { batches }) => {
                for rows in StreamReader::try_new(batches.as_ref(), None).map_err(malformed)? {
                    let rows = rows.map_err(malformed)?;
                    count += rows.num_rows();
                    file.write(&rows).await?;
                }
            }
            Event::RowsFinished(_) => return Ok(Some(count)),
            other => {
                if send(client, other).await.is_err() {
                    break;
                }
            }
        }
    }
    Ok(None)
}
