//! The tasks of one query on one worker, and their channels to the tasks of other stages.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use arrow::array::RecordBatch;
use async_trait::async_trait;
use datafusion::common::{internal_datafusion_err, internal_err};
use datafusion::error::{DataFusionError, Result};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::physical_plan::metrics::ExecutionPlanMetricsSet;
use datafusion::physical_plan::{ExecutionPlan, ExecutionPlanProperties as _};
use datafusion_distributed::{
    ChannelResolver, CoordinatorToWorkerMsg, DistributedExt as _, DistributedTaskContext,
    ExecuteTaskRequest, GetWorkerInfoRequest, GetWorkerInfoResponse, MaybeEncoded, ProducerHead,
    SetPlanRequest, TaskKey, WorkerChannel, WorkerToCoordinatorMsg,
};
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use rainstorm_core::Error;
use rainstorm_core::connector::share::Share;
use rainstorm_proto::current::queries::{ReadRequest, SetTaskRequest};
use rainstorm_proto::worker::TaskId;
use rainstorm_runtime::batch_query::Execution;
use tokio::sync::watch;
use tonic::codegen::http::HeaderMap;
use url::Url;

use crate::codec::Codec;
use crate::connections::Remote;
use crate::error::QueryError;
use crate::rows;

/// A task that is ready to run, or the reason why it is not.
type Task = Result<(Arc<dyn ExecutionPlan>, Arc<TaskContext>), QueryError>;

/// The state of a query on one worker.
#[derive(Debug)]
pub(crate) struct Participant {
    query_id: String,
    pub(crate) execution: Arc<Execution>,
    pub(crate) codec: Codec,
    /// All workers of the query, and the index of this one.
    workers: Vec<Remote>,
    own: usize,
    /// By stage and subtask.
    tasks: watch::Sender<BTreeMap<(u32, u32), Task>>,
    /// Set if a task could not be sent to its worker. Its readers would wait indefinitely.
    pub(crate) failure: watch::Sender<Option<QueryError>>,
}

impl Participant {
    pub(crate) fn new(
        query_id: String,
        execution: Arc<Execution>,
        codec: Codec,
        workers: Vec<Remote>,
        own: usize,
    ) -> Self {
        let tasks = watch::Sender::default();
        Self { query_id, execution, codec, workers, own, tasks, failure: watch::Sender::default() }
    }

    /// Returns the names under which `datafusion-distributed` knows the workers.
    pub(crate) fn urls(&self) -> Result<Vec<Url>> {
        let url = |index| Url::parse(&format!("worker:{index}"));
        let urls: Result<_, _> = (0..self.workers.len()).map(url).collect();
        urls.map_err(|error| DataFusionError::External(Box::new(error)))
    }

    pub(crate) fn channels(self: &Arc<Self>) -> Channels {
        Channels(Arc::downgrade(self))
    }

    /// Prepares a task. An error goes to its readers.
    pub(crate) fn set_task(self: &Arc<Self>, request: &SetTaskRequest) {
        let TaskId { stage, subtask } = request.task.unwrap_or_default();
        let share = Share { number: subtask as usize, of: request.tasks.max(1) as usize };
        self.execution.limit_batch_rows(request.batch_rows as usize);
        let task = self.prepare(&request.plan, share).map_err(QueryError::from);
        self.tasks.send_modify(|tasks| drop(tasks.insert((stage, subtask), task)));
    }

    fn prepare(
        self: &Arc<Self>,
        plan: &[u8],
        share: Share,
    ) -> Result<(Arc<dyn ExecutionPlan>, Arc<TaskContext>)> {
        let plan = self.execution.stage(self.codec.decode(plan)?, share)?;
        let place = DistributedTaskContext { task_index: share.number, task_count: share.of };
        let config = self.execution.config().with_extension(Arc::new(place));
        let context = TaskContext::default()
            .with_session_config(config.with_distributed_channel_resolver(self.channels()))
            .with_runtime(Arc::clone(self.execution.runtime()));
        Ok((plan, Arc::new(context)))
    }

    /// Runs one partition of a task, as soon as the task has arrived.
    pub(crate) async fn read(
        self: Arc<Self>,
        request: ReadRequest,
    ) -> Result<SendableRecordBatchStream> {
        let TaskId { stage, subtask } = request.task.unwrap_or_default();
        let mut tasks = self.tasks.subscribe();
        let (plan, context) = loop {
            if let Some(task) = tasks.borrow_and_update().get(&(stage, subtask)).cloned() {
                break task?;
            }
            tasks.changed().await.map_err(|_| Error::Cancelled)?;
        };
        let partitions = plan.output_partitioning().partition_count() as u32;
        if request.partition >= partitions
            || request.partitions.is_some_and(|all| all != partitions)
        {
            return internal_err!("stage {stage} has {partitions} partitions, against {request:?}");
        }
        Ok(self.execution.guarded(plan.execute(request.partition as usize, context)?))
    }
}

/// Opens the channels of a query's tasks. The reference is weak, because the participant owns those tasks.
pub(crate) struct Channels(Weak<Participant>);

#[async_trait]
impl ChannelResolver for Channels {
    async fn get_worker_client_for_url(&self, url: &Url) -> Result<Box<dyn WorkerChannel>> {
        let participant = self.0.upgrade().ok_or(Error::Cancelled)?;
        let index = url.path().parse::<usize>().ok();
        let worker = index.and_then(|index| participant.workers.get(index)).cloned();
        Ok(Box::new(Channel {
            query_id: participant.query_id.clone(),
            worker: worker.ok_or_else(|| internal_datafusion_err!("unknown worker {url}"))?,
            is_local: index == Some(participant.own),
            participant: Weak::clone(&self.0),
        }))
    }
}

/// The channel to one worker, which may be this one.
struct Channel {
    query_id: String,
    worker: Remote,
    is_local: bool,
    participant: Weak<Participant>,
}

fn task_id(key: TaskKey) -> TaskId {
    TaskId { stage: key.stage_id as u32, subtask: key.task_number as u32 }
}

impl Channel {
    async fn send_task(
        &mut self,
        participant: &Arc<Participant>,
        task: SetPlanRequest,
    ) -> Result<()> {
        let MaybeEncoded::Decoded(plan) = task.plan else {
            return internal_err!("a stage was encoded without its scans");
        };
        let request = SetTaskRequest {
            query_id: self.query_id.clone(),
            task: Some(task_id(task.task_key)),
            tasks: task.task_count as u32,
            plan: participant.codec.encode(plan)?,
            batch_rows: participant.execution.batch_rows() as u32,
        };
        if self.is_local {
            participant.set_task(&request);
        } else if let Err(status) = self.worker.client.set_task(request).await {
            return Err(self.worker.lost(&status).into());
        }
        Ok(())
    }

    /// Returns the rows of a partition, which starts when they are first polled.
    fn partition(&self, request: ReadRequest) -> BoxStream<'static, Result<RecordBatch>> {
        if self.is_local {
            let participant = Weak::clone(&self.participant);
            let rows =
                async move { participant.upgrade().ok_or(Error::Cancelled)?.read(request).await };
            return stream::once(rows).try_flatten().boxed();
        }
        let mut client = self.worker.client.clone();
        let call = async move { client.read(request).await };
        rows::receive(self.worker.clone(), call.boxed()).map_err(DataFusionError::from).boxed()
    }
}

#[async_trait]
impl WorkerChannel for Channel {
    async fn coordinator_channel(
        &mut self,
        _: HeaderMap,
        task: SetPlanRequest,
        _: BoxStream<'static, CoordinatorToWorkerMsg>,
        _: ExecutionPlanMetricsSet,
        _: &Arc<TaskContext>,
    ) -> Result<BoxStream<'static, Result<WorkerToCoordinatorMsg>>> {
        let participant = self.participant.upgrade().ok_or(Error::Cancelled)?;
        if let Err(error) = self.send_task(&participant, task).await {
            participant.failure.send_replace(Some(error.into()));
        }
        Ok(stream::empty().boxed())
    }

    /// Each partition has a call of its own. In a shared one, a partition that nobody reads yet would stall
    /// the others.
    async fn execute_task(
        &mut self,
        _: HeaderMap,
        request: ExecuteTaskRequest,
        _: ExecutionPlanMetricsSet,
        _: &Arc<TaskContext>,
    ) -> Result<Vec<BoxStream<'static, Result<RecordBatch>>>> {
        let partitions = match &request.producer_head {
            ProducerHead::BroadcastExec { output_partitions } => Some(*output_partitions),
            ProducerHead::RepartitionExec { partitioning: MaybeEncoded::Decoded(partitioning) } => {
                Some(partitioning.partition_count())
            }
            _ => None,
        };
        let partition = |partition: usize| {
            self.partition(ReadRequest {
                query_id: self.query_id.clone(),
                task: Some(task_id(request.task_key)),
                partition: partition as u32,
                partitions: partitions.map(|partitions| partitions as u32),
            })
        };
        Ok((request.target_partition_start..request.target_partition_end).map(partition).collect())
    }

    async fn get_worker_info(&mut self, _: GetWorkerInfoRequest) -> Result<GetWorkerInfoResponse> {
        Ok(GetWorkerInfoResponse { version: env!("CARGO_PKG_VERSION").to_owned() })
    }
}
