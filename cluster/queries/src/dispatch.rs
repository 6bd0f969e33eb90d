//! The leader's side of a query that runs on workers.

use std::sync::Arc;

use arrow::array::RecordBatch;
use bytes::Bytes;
use datafusion::execution::TaskContext;
use futures::future::{BoxFuture, join_all, select_all, try_join_all};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use rainstorm_base::ids::unique_id;
use rainstorm_core::Error;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::format::notes::{InputNotes, Note};
use rainstorm_core::graph::BatchQuery;
use rainstorm_jobs::codec::reports::decode_note;
use rainstorm_macros::boxed;
use rainstorm_net::dial::Caller;
use rainstorm_proto::current::queries::{
    DelegateRequest, FindingsRequest, JoinRequest, RunRequest, Utterance,
};
use rainstorm_proto::worker::Peer;
use rainstorm_relation::Conversation;
use tokio::sync::mpsc;

use crate::connections::{Connections, Remote};
use crate::delegated::contents;
use crate::error::QueryError;
use crate::rows::{self, Rows};
use crate::sizing::{self, LargeQuery, Size};

/// DataFusion plans no exchange for a single partition, and stages are cut at exchanges.
const PARTITIONS_MIN: usize = 2;

/// A worker that may take part in a query.
#[derive(Debug, Clone)]
pub struct QueryWorker {
    /// The name of the node.
    pub name: String,
    /// `host:port` of its services.
    pub address: String,
    /// The number of slots.
    pub slots: usize,
}

/// Sends queries to workers.
#[derive(Debug)]
pub struct Dispatcher {
    connections: Connections,
    functions: Arc<TaskContext>,
}

impl Dispatcher {
    /// Creates the dispatcher of a leader. `functions` are those that workers have.
    #[must_use]
    pub fn new(caller: Caller, functions: Arc<TaskContext>) -> Self {
        Self { connections: Connections::new(caller), functions }
    }

    /// Returns where a query belongs. It is large if its tables have at least `worker_rows` rows.
    #[boxed]
    pub async fn size_of(
        &self,
        query: &BatchQuery,
        connectors: &ConnectorContext,
        worker_rows: u64,
    ) -> Size {
        sizing::size_of(query, connectors, worker_rows, &self.functions).await
    }

    /// Runs an encoded task on a worker, and returns its encoded output.
    ///
    /// # Errors
    /// If the task fails, or the worker is lost. The task may still have committed.
    #[boxed]
    pub async fn delegate(
        &self,
        name: &str,
        task: Vec<u8>,
        worker: &QueryWorker,
    ) -> Result<Bytes, String> {
        let peer = Peer { worker_id: worker.name.clone(), address: worker.address.clone() };
        let mut client =
            self.connections.to(&[peer]).map_err(|error| error.to_string())?.remove(0).client;
        let request = DelegateRequest { name: name.to_owned(), task: task.into() };
        let call = async { client.delegate(request).await?.into_inner().message().await };
        let reply = call.await.map_err(|status| status.message().to_owned())?;
        reply.map(|reply| reply.output).ok_or_else(|| "the worker has not replied".to_owned())
    }

    /// Starts a conversation with a worker. It connects when its first message is awaited.
    #[must_use]
    pub fn converse(&self, worker: &QueryWorker) -> Option<Conversation> {
        let peer = Peer { worker_id: worker.name.clone(), address: worker.address.clone() };
        let mut client = self.connections.to(&[peer]).ok()?.remove(0).client;
        let (sender, mut sent) = mpsc::unbounded_channel();
        let requests = stream::poll_fn(move |context| {
            sent.poll_recv(context).map(|content| content.map(|content| Utterance { content }))
        });
        let replies = async move { client.converse(requests).await.ok() };
        let replies = stream::once(replies.boxed()).flat_map(stream::iter);
        let received = replies.flat_map(|replies| contents(replies.into_inner())).boxed();
        Some(Conversation { sender, received })
    }

    /// Starts a query on some workers. If it is `analyzed`, its result is one row with its measurements.
    ///
    /// # Errors
    /// If one of the workers cannot take part.
    #[boxed]
    pub async fn start(
        &self,
        query: &LargeQuery,
        workers: &[QueryWorker],
        memory_budget_bytes: usize,
        analyzed: bool,
    ) -> Result<Attempt, QueryError> {
        let query_id = unique_id().to_string();
        let peer = |worker: &QueryWorker| Peer {
            worker_id: worker.name.clone(),
            address: worker.address.clone(),
        };
        let peers: Vec<_> = workers.iter().map(peer).collect();
        let remotes = self.connections.to(&peers)?;
        let first = remotes.first().cloned();
        let first = first.ok_or_else(|| Error::Internal("a query has no worker".to_owned()))?;
        let slots = workers.iter().map(|worker| worker.slots).min().unwrap_or(0);
        let partitions = slots.min((query.plan.parallelism as usize).div_ceil(workers.len()));
        let request = JoinRequest {
            query_id: query_id.clone(),
            workers: peers,
            own: 0,
            partitions: partitions.max(PARTITIONS_MIN.min(workers.len())) as u32,
            memory_budget_bytes: memory_budget_bytes as u64,
            snapshots: query.snapshots.clone(),
        };
        let mut joining = Vec::new();
        for (own, remote) in (0..).zip(&remotes) {
            joining.push(join(remote.clone(), JoinRequest { own, ..request.clone() }));
        }
        let loss = select_all(try_join_all(joining).await?).map(|(error, ..)| error);
        let run =
            RunRequest { query_id: query_id.clone(), query: Some(query.plan.clone()), analyzed };
        let mut client = first.client.clone();
        let rows = rows::receive(first, async move { client.run(run).await }.boxed());
        Ok(Attempt { query_id, workers: remotes, loss: loss.fuse().boxed(), rows })
    }
}

/// Has a worker join a query. It takes part until the returned future is dropped, or ends with its loss.
async fn join(
    mut worker: Remote,
    request: JoinRequest,
) -> Result<BoxFuture<'static, QueryError>, QueryError> {
    let reply = worker.client.join(request).await;
    let mut replies = reply.map_err(|status| worker.lost(&status))?.into_inner();
    let loss = async move {
        loop {
            match replies.message().await {
                Ok(Some(_)) => {}
                Ok(None) => return QueryError::lost(&worker.name, "it has left the query"),
                Err(status) => return worker.lost(&status),
            }
        }
    };
    Ok(loss.boxed())
}

/// A single run of a query. Dropping it cancels the query on all its workers.
pub struct Attempt {
    query_id: String,
    workers: Vec<Remote>,
    loss: BoxFuture<'static, QueryError>,
    rows: Rows,
}

impl Attempt {
    /// Returns the next rows. There is at least one batch, which may be empty.
    ///
    /// # Errors
    /// The query's first error, or the loss of one of its workers.
    #[boxed]
    pub async fn next(&mut self) -> Result<Option<RecordBatch>, QueryError> {
        tokio::select! {
            biased;
            rows = self.rows.try_next() => rows,
            error = &mut self.loss => Err(error),
        }
    }

    /// Returns how many malformed rows the workers have skipped, and their warnings about the input.
    #[boxed]
    pub async fn findings(&mut self) -> (u64, InputNotes) {
        let request = FindingsRequest { query_id: self.query_id.clone() };
        let mut calls = Vec::new();
        for worker in &mut self.workers {
            calls.push(worker.client.findings(request.clone()).boxed());
        }
        let replies = join_all(calls).await;
        let mut skipped_rows = 0;
        let mut notes = InputNotes::default();
        for (worker, reply) in self.workers.iter().zip(replies) {
            let Ok(reply) = reply.map(tonic::Response::into_inner) else {
                let text = format!(
                    "worker {} was lost, so warnings about the input may be missing",
                    worker.name
                );
                notes.add(text.clone(), Note::Warning(text));
                continue;
            };
            skipped_rows += reply.skipped_rows;
            for (topic, note) in reply.input_notes.into_iter().map(decode_note) {
                notes.add(topic, note);
            }
        }
        (skipped_rows, notes)
    }
}
