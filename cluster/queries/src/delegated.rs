//! Runs the tasks that the leader gives to a worker.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::BoxFuture;
use rainstorm_base::threads::spawn_heavy;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_jobs::Failure;
use rainstorm_proto::current::queries::{DelegateReply, DelegateRequest};
use rainstorm_relation::{MaintenanceTask, WorkerTask as _};
use tokio::sync::{Semaphore, oneshot};
use tonic::Status;

/// Runs an encoded task of the type with a name, and returns its encoded output.
pub type TaskRunner =
    fn(String, Bytes, ConnectorContext) -> BoxFuture<'static, rainstorm_core::Result<Vec<u8>>>;

/// Runs a task on a thread of its own. Dropping the future cancels it.
pub(crate) async fn run(
    DelegateRequest { name, task }: DelegateRequest,
    runner: TaskRunner,
    context: ConnectorContext,
    maintenance: Arc<Semaphore>,
) -> Result<DelegateReply, Status> {
    // A statement or a source waits for any other task, and the leader limits their number.
    let _permit =
        if name == MaintenanceTask::NAME { maintenance.acquire().await.ok() } else { None };
    let (_is_awaited, abandoned) = oneshot::channel::<()>();
    let work = async move {
        tokio::select! {
            biased;
            _ = abandoned => Err(Status::cancelled("the leader has cancelled the task")),
            done = runner(name, task, context) => done.map_err(|error| Status::aborted(Failure::from(error).text())),
        }
    };
    let done = spawn_heavy(work).await.map_err(|error| Status::internal(error.to_string()))?;
    done.map(|output| DelegateReply { output: output.into() })
}
