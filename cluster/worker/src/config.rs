//! The configuration of a worker.

use std::sync::Arc;

use datafusion::execution::TaskContext;
use object_store::ObjectStore;
use object_store::path::Path;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_net::dial::Caller;

/// The configuration of a worker.
#[derive(Debug, Clone)]
pub struct WorkerConfig {
    /// The worker's name, unique in the cluster.
    pub id: String,
    /// The number of tasks of one stage that it should run at a time, at least 1. It is also the
    /// number of compute threads.
    pub slots: usize,
    /// The store for state files.
    pub state: Arc<dyn ObjectStore>,
    /// The storage and clock that connectors use.
    pub connectors: ConnectorContext,
    /// The functions that job graphs refer to by name.
    pub functions: Arc<TaskContext>,
    /// How it identifies itself to other workers.
    pub caller: Caller,
}

impl WorkerConfig {
    /// Returns the context for the connectors of the job with this directory of state files.
    pub(crate) fn connectors_of(&self, state_directory: Path) -> ConnectorContext {
        let storage = self.connectors.storage.clone();
        let storage = storage.with_state_directory(&self.state, state_directory);
        ConnectorContext { storage, ..self.connectors.clone() }
    }
}
