//! Runs the leader's flushes, compactions and index builds on a worker.

use std::sync::Arc;

use rainstorm_base::threads::spawn_heavy;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_jobs::Failure;
use rainstorm_proto::current::queries::{MaintainReply, MaintainRequest};
use rainstorm_relation::MaintenanceTask;
use tokio::sync::{Semaphore, oneshot};
use tonic::Status;

/// Runs a task on a thread of its own. Dropping the future cancels it.
pub(crate) async fn run(
    request: MaintainRequest,
    context: ConnectorContext,
    permits: Arc<Semaphore>,
) -> Result<MaintainReply, Status> {
    let _permit = permits.acquire().await;
    let (_is_awaited, abandoned) = oneshot::channel::<()>();
    let work = async move {
        let task: MaintenanceTask = serde_json::from_slice(&request.task)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        tokio::select! {
            biased;
            _ = abandoned => Err(Status::cancelled("the leader has cancelled the task")),
            done = task.run(&context) => done.map_err(|error| Status::aborted(Failure::from(error).text())),
        }
    };
    let done = spawn_heavy(work).await.map_err(|error| Status::internal(error.to_string()))?;
    done.map(|()| MaintainReply {})
}
