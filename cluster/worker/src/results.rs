//! The queue that carries the rows of a query from its sink to the master, which forwards them to
//! the client.

use std::collections::BTreeSet;

use arrow::datatypes::SchemaRef;
use async_trait::async_trait;
use bytes::Bytes;
use futures::Stream;
use rainstorm_core::batch::Batch;
use rainstorm_core::graph::ChangelogMode;
use rainstorm_core::{Error, Result};
use rainstorm_proto::worker as proto;
use rainstorm_proto::worker::results_event::{End, Event};
use rainstorm_runtime::task::{ClientSink, TaskId};
use tokio::sync::mpsc;
use tonic::Status;

use crate::exchange::encode_rows;

/// The capacity of the queue, in batches.
const QUEUED_BATCHES: usize = 4;

/// An entry of the queue.
pub(crate) enum Item {
    /// An Arrow IPC stream.
    Rows(Bytes),
    /// All tasks have ended; nothing follows.
    End,
}

/// The queue from the client's sink to its reader.
pub(crate) struct ResultQueue {
    pub(crate) sender: mpsc::Sender<Item>,
    pub(crate) receiver: mpsc::Receiver<Item>,
    /// The tasks that have not ended.
    pub(crate) tasks: BTreeSet<TaskId>,
}

impl ResultQueue {
    pub(crate) fn new() -> Self {
        let (sender, receiver) = mpsc::channel(QUEUED_BATCHES);
        Self { sender, receiver, tasks: BTreeSet::new() }
    }
}

/// Puts the rows of one task into the queue.
pub(crate) struct ResultSink {
    schema: SchemaRef,
    changelog: ChangelogMode,
    queue: mpsc::Sender<Item>,
}

impl ResultSink {
    pub(crate) fn new(
        schema: SchemaRef,
        changelog: ChangelogMode,
        queue: mpsc::Sender<Item>,
    ) -> Self {
        Self { schema, changelog, queue }
    }
}

#[async_trait]
impl ClientSink for ResultSink {
    async fn send(&mut self, batch: Batch) -> Result<()> {
        for rows in encode_rows(&self.schema, self.changelog, &batch)? {
            self.queue.send(Item::Rows(rows)).await.map_err(|_| Error::Closed)?;
        }
        Ok(())
    }
}

/// Returns the queue as a gRPC stream. It ends with an error if the tasks stop before they finish.
pub(crate) fn stream(
    queue: mpsc::Receiver<Item>,
) -> impl Stream<Item = Result<proto::ResultsEvent, Status>> + Send + 'static {
    futures::stream::unfold(Some(queue), |queue| async {
        let mut queue = queue?;
        match queue.recv().await {
            Some(Item::Rows(rows)) => Some((Ok(event(Event::Rows(rows))), Some(queue))),
            Some(Item::End) => Some((Ok(event(Event::End(End {}))), None)),
            None => Some((Err(Status::aborted("the job has stopped")), None)),
        }
    })
}

fn event(event: Event) -> proto::ResultsEvent {
    proto::ResultsEvent { event: Some(event) }
}
