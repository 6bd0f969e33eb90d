//! Turns the events of `Client.Execute` into those of `Statements.Run`.

use futures::{Stream, StreamExt as _};
use rainstorm_core::Error;
use rainstorm_jobs::codec::encode_streams;
use rainstorm_proto::client::execute_event::Event;
use rainstorm_proto::client::{ExecuteEvent, Rows, RowsFinished, RowsStarted};
use rainstorm_proto::session::{RunEvent, RunRequest};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::answer::{PendingRows, is_limited, on_blocking_thread, schema_of};
use crate::events::{encode_schema, failed_with};

/// The events of a script. Dropping them cancels it.
pub(super) type RunEvents = ReceiverStream<Result<RunEvent, Status>>;

/// Passes on the events of a script, with final rows in place of the changes of bounded results.
pub(super) fn with_final_rows(
    events: impl Stream<Item = Result<ExecuteEvent, Status>> + Send + Unpin + 'static,
    request: RunRequest,
) -> RunEvents {
    // The script has its own queue.
    let (client, receiver) = mpsc::channel(1);
    rainstorm_base::spawn(async move {
        let relay = Relay { request, client };
        let relayed = tokio::select! {
            relayed = relay.run(events) => relayed,
            () = relay.client.closed() => Ok(()),
        };
        if let Err(error) = relayed {
            relay.send(Event::Failed(failed_with(error)), false).await;
        }
    });
    ReceiverStream::new(receiver)
}

struct Relay {
    request: RunRequest,
    client: mpsc::Sender<Result<RunEvent, Status>>,
}

impl Relay {
    async fn run(
        &self,
        mut events: impl Stream<Item = Result<ExecuteEvent, Status>> + Unpin,
    ) -> Result<(), Error> {
        let mut pending = None;
        while let Some(event) = events.next().await {
            match event {
                Ok(ExecuteEvent { event: Some(event) }) => {
                    pending = self.pass(event, pending).await?;
                }
                Ok(ExecuteEvent { event: None }) => {}
                Err(status) => drop(self.client.send(Err(status)).await),
            }
        }
        Ok(())
    }

    /// Handles an event, and returns the result that is being consolidated after it.
    async fn pass(
        &self,
        event: Event,
        pending: Option<PendingRows>,
    ) -> Result<Option<PendingRows>, Error> {
        match (event, pending) {
            (Event::RowsStarted(started), _) => self.start(started).await,
            (Event::Rows(rows), Some(mut pending)) => {
                on_blocking_thread(move || pending.push(&rows).map(|()| Some(pending))).await
            }
            (Event::RowsFinished(_), Some(pending)) => self.finish(pending).await.map(|()| None),
            (event, pending) => {
                self.send(event, false).await;
                Ok(pending)
            }
        }
    }

    async fn start(&self, mut started: RowsStarted) -> Result<Option<PendingRows>, Error> {
        let wants_changes = (self.request.changes && !is_limited(&started))
            || (self.request.pipe_changes && started.reads_pipe);
        let pending = if wants_changes { None } else { PendingRows::of(&started)? };
        if pending.is_some() {
            let RowsStarted { visible, bounded, reads_pipe, .. } = started;
            let columns: Vec<_> = (0..visible as usize).collect();
            let schema = schema_of(&started.schema)?.project(&columns);
            let schema = schema.map_err(|error| Error::compute("describe the result", error))?;
            let schema = encode_schema(&schema)?;
            started = RowsStarted { schema, visible, bounded, reads_pipe, ..Default::default() };
        }
        self.send(Event::RowsStarted(started), pending.is_some()).await;
        Ok(pending)
    }

    async fn finish(&self, pending: PendingRows) -> Result<(), Error> {
        let result = pending.finish().await?;
        for batch in result.batches() {
            for batches in encode_streams(&batch)? {
                self.send(Event::Rows(Rows { batches }), false).await;
            }
        }
        self.send(Event::RowsFinished(RowsFinished {}), false).await;
        if let Some(warning) = result.warning {
            self.send(Event::Warning(warning), false).await;
        }
        Ok(())
    }

    async fn send(&self, event: Event, is_folded: bool) {
        let event = Some(ExecuteEvent { event: Some(event) });
        // The relay is dropped once the client has disconnected.
        let _ = self.client.send(Ok(RunEvent { event, is_folded })).await;
    }
}
