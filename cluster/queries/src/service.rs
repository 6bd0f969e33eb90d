//! The gRPC service through which a worker takes part in queries.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

use arrow::array::{ArrayRef, RecordBatch, StringArray};
use async_trait::async_trait;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::stream::RecordBatchStreamAdapter;
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use rainstorm_base::sync::lock;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::graph::BatchQuery;
use rainstorm_core::memory::MemoryBudget;
use rainstorm_jobs::codec::decode_query;
use rainstorm_jobs::codec::reports::encode_note;
use rainstorm_macros::boxed;
use rainstorm_net::dial::Caller;
use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::current::queries::queries_server::{Queries, QueriesServer};
use rainstorm_proto::current::queries::{
    DelegateReply, DelegateRequest, FindingsReply, FindingsRequest, JoinReply, JoinRequest,
    ReadRequest, RunRequest, SetTaskReply, SetTaskRequest, Utterance,
};
use rainstorm_relation::{RowSource, Snapshot, StatementRows};
use rainstorm_runtime::batch_query::QueryPart;
use tokio::sync::Semaphore;
use tonic::{Request, Response, Status, Streaming};

use crate::codec::Codec;
use crate::connections::Connections;
use crate::delegated::{self, TaskRunner};
use crate::participant::Participant;
use crate::{rows, stages};

type Reply<T> = Result<Response<T>, Status>;
/// The queries that a worker has joined, by their ids. The leader's limit of queries bounds their number.
type Joined = Arc<Mutex<BTreeMap<String, Arc<Query>>>>;

struct Query {
    part: QueryPart,
    participant: Arc<Participant>,
}

/// Ends a worker's part in a query when it is dropped.
struct Membership {
    joined: Joined,
    query_id: String,
}

impl Drop for Membership {
    fn drop(&mut self) {
        let query = lock(&self.joined).remove(&self.query_id);
        drop(query);
    }
}

/// Runs the parts of queries on a worker.
pub struct QueryService {
    connectors: ConnectorContext,
    codec: Codec,
    connections: Connections,
    slots: usize,
    joined: Joined,
    runner: TaskRunner,
    /// Limits the maintenance tasks that run at once.
    tasks: Arc<Semaphore>,
}

impl QueryService {
    /// Returns the service of a worker. Each query gets one thread for each slot.
    #[must_use]
    pub fn server(
        connectors: ConnectorContext,
        functions: Arc<TaskContext>,
        caller: Caller,
        slots: usize,
        runner: TaskRunner,
    ) -> QueriesServer<Self> {
        let codec = Codec { functions };
        let connections = Connections::new(caller);
        QueriesServer::new(Self {
            connectors,
            codec,
            connections,
            slots,
            joined: Joined::default(),
            runner,
            // A flush need not wait for the compactions that fill the slots.
            tasks: Arc::new(Semaphore::new(slots + 1)),
        })
        .max_decoding_message_size(MAX_MESSAGE_BYTES)
        .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    fn query(&self, id: &str) -> Result<Arc<Query>, Status> {
        let query = lock(&self.joined).get(id).cloned();
        query.ok_or_else(|| Status::not_found("it has left the query"))
    }

    fn open(&self, request: JoinRequest) -> Result<Query, Box<dyn std::error::Error>> {
        let relation = |(url, json): (String, String)| {
            Ok((url, Arc::new(serde_json::from_str::<Snapshot>(&json)?) as Arc<dyn RowSource>))
        };
        let relations =
            request.snapshots.into_iter().map(relation).collect::<serde_json::Result<_>>()?;
        let mut connectors = self.connectors.clone();
        connectors.storage = connectors.storage.with_extension(StatementRows(relations));
        let memory = Arc::new(MemoryBudget::in_process(request.memory_budget_bytes as usize));
        let partitions = request.partitions.max(1) as usize;
        let part = QueryPart::start(self.slots.min(partitions), partitions, connectors, memory)?;
        let participant = Participant::new(
            request.query_id,
            Arc::clone(part.execution()),
            self.codec.clone(),
            self.connections.to(&request.workers)?,
            request.own as usize,
        );
        Ok(Query { part, participant: Arc::new(participant) })
    }
}

/// Runs a query alone, and returns its measurements as one row of text.
async fn analyze(
    participant: &Arc<Participant>,
    query: &BatchQuery,
) -> datafusion::error::Result<SendableRecordBatchStream> {
    let text = stages::analyze(participant, query).await?;
    let row = RecordBatch::try_from_iter([(
        "plan",
        Arc::new(StringArray::from(vec![text])) as ArrayRef,
    )])?;
    Ok(Box::pin(RecordBatchStreamAdapter::new(row.schema(), stream::iter([Ok(row)]))))
}

#[boxed]
#[async_trait]
impl Queries for QueryService {
    type JoinStream = BoxStream<'static, Result<JoinReply, Status>>;
    type RunStream = rows::Events;
    type ReadStream = rows::Events;
    type DelegateStream = BoxStream<'static, Result<DelegateReply, Status>>;
    type ConverseStream = BoxStream<'static, Result<Utterance, Status>>;

    async fn converse(
        &self,
        request: Request<Streaming<Utterance>>,
    ) -> Reply<Self::ConverseStream> {
        let context = self.connectors.clone();
        Ok(Response::new(delegated::converse(request.into_inner(), self.runner, context)))
    }

    async fn delegate(&self, request: Request<DelegateRequest>) -> Reply<Self::DelegateStream> {
        let run = delegated::run(
            request.into_inner(),
            self.runner,
            self.connectors.clone(),
            Arc::clone(&self.tasks),
        );
        Ok(Response::new(stream::once(run).boxed()))
    }

    async fn join(&self, request: Request<JoinRequest>) -> Reply<Self::JoinStream> {
        let query_id = request.get_ref().query_id.clone();
        let query =
            self.open(request.into_inner()).map_err(|error| Status::internal(error.to_string()))?;
        lock(&self.joined).insert(query_id.clone(), Arc::new(query));
        let membership = Membership { joined: Arc::clone(&self.joined), query_id };
        let replies = stream::iter([JoinReply {}]).chain(stream::pending()).map(move |reply| {
            let _joined = &membership;
            Ok(reply)
        });
        Ok(Response::new(replies.boxed()))
    }

    async fn run(&self, request: Request<RunRequest>) -> Reply<Self::RunStream> {
        let RunRequest { query_id, query: plan, analyzed } = request.into_inner();
        let query = self.query(&query_id)?;
        let participant = Arc::clone(&query.participant);
        let slots = self.slots;
        let rows = async move {
            let mut plan = decode_query(&plan.unwrap_or_default(), &participant.codec.functions)?;
            plan.parallelism = plan.parallelism.min(slots);
            if analyzed {
                analyze(&participant, &plan).await
            } else {
                stages::start(participant, plan).await
            }
        };
        Ok(Response::new(rows::send(&query.part, rows.boxed())))
    }

    async fn set_task(&self, request: Request<SetTaskRequest>) -> Reply<SetTaskReply> {
        let query = self.query(&request.get_ref().query_id)?;
        let participant = Arc::clone(&query.participant);
        let task = query.part.spawn(async move { participant.set_task(request.get_ref()) }.boxed());
        drop(query);
        task.await.map_err(|error| Status::internal(error.to_string()))?;
        Ok(Response::new(SetTaskReply {}))
    }

    async fn read(&self, request: Request<ReadRequest>) -> Reply<Self::ReadStream> {
        let query = self.query(&request.get_ref().query_id)?;
        let rows = Arc::clone(&query.participant).read(request.into_inner());
        Ok(Response::new(rows::send(&query.part, rows.boxed())))
    }

    async fn findings(&self, request: Request<FindingsRequest>) -> Reply<FindingsReply> {
        let query = self.query(&request.get_ref().query_id)?;
        let (skipped_rows, notes) = query.participant.execution.findings();
        let input_notes = notes.into_iter().map(encode_note).collect();
        Ok(Response::new(FindingsReply { skipped_rows, input_notes }))
    }
}
