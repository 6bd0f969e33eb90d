//! The worker role of a node.

use std::sync::Arc;

use rainstorm_core::Result;
use rainstorm_jobs::codec;
use rainstorm_proto::current::queries::queries_server::QueriesServer;
use rainstorm_queries::QueryService;
use rainstorm_sql_service::WORKER_TASKS;
use rainstorm_worker::{GrpcMaster, Worker, WorkerConfig};

use crate::context::Context;

/// A worker and its connection to the leading master.
pub(super) struct WorkerRole {
    name: String,
    worker: Worker,
    master: GrpcMaster,
    queries: QueriesServer<QueryService>,
}

impl WorkerRole {
    /// Creates a worker that runs nothing yet.
    ///
    /// # Errors
    /// `Io` if threads cannot be started.
    pub(super) fn new(context: &Context, slots: usize) -> Result<Self> {
        let master = GrpcMaster::new(context.leader.clone());
        let connectors = context.connectors()?;
        let config = WorkerConfig {
            id: context.name.clone(),
            slots,
            state: context.checkpoint_files(&connectors),
            connectors,
            functions: codec::functions(&context.clock),
            caller: context.caller.clone(),
        };
        let WorkerConfig { connectors, functions, caller, .. } = config.clone();
        let queries = QueryService::server(connectors, functions, caller, slots, WORKER_TASKS);
        let worker = Worker::new(config, Arc::new(master.clone()))?;
        Ok(Self { name: context.name.clone(), worker, master, queries })
    }

    pub(super) fn query_service(&self) -> QueriesServer<QueryService> {
        self.queries.clone()
    }

    pub(super) fn worker(&self) -> Worker {
        self.worker.clone()
    }

    /// Asks the leader to move this worker's tasks to other workers.
    pub(super) async fn drain(&self) {
        if let Err(status) = self.master.drain(&self.name).await {
            tracing::warn!(
                error = status.message(),
                "cannot move this node's tasks to other workers"
            );
        }
    }

    /// Stops all tasks.
    pub(super) async fn shut_down(self) {
        self.worker.shut_down().await;
    }
}
