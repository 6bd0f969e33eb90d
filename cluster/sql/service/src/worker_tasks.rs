//! The kinds of task that a leader gives to its workers.

use bytes::Bytes;
use futures::future::BoxFuture;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use rainstorm_queries::TaskRunner;
use rainstorm_relation::{MaintenanceTask, WorkerTask as _, run_encoded};
use rainstorm_timeline::KeyCheck;

use crate::ingest::PostedLoad;
use crate::ingest::log::LogFlush;
use crate::script::sources::log_worker;
use crate::script::sources::ranges::RangeCopy;
use crate::script::write::loads::Load;

/// The code that does a leader's work on a worker.
pub const WORKER_TASKS: TaskRunner = TaskRunner { run, converse: log_worker::serve };

fn run(
    name: String,
    task: Bytes,
    context: ConnectorContext,
) -> BoxFuture<'static, Result<Vec<u8>>> {
    Box::pin(async move {
        match &*name {
            MaintenanceTask::NAME => run_encoded::<MaintenanceTask>(task, context).await,
            KeyCheck::NAME => run_encoded::<KeyCheck>(task, context).await,
            Load::NAME => run_encoded::<Load>(task, context).await,
            PostedLoad::NAME => run_encoded::<PostedLoad>(task, context).await,
            LogFlush::NAME => run_encoded::<LogFlush>(task, context).await,
            RangeCopy::NAME => run_encoded::<RangeCopy>(task, context).await,
            _ => Err(Error::Internal(format!("there is no task '{name}'"))),
        }
    })
}
