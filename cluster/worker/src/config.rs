//! The configuration of a worker.

use std::sync::Arc;

use datafusion::execution::TaskContext;
use object_store::ObjectStore;
use rainstorm_engine::connector::ConnectorContext;
use rainstorm_net::dial::Caller;

/// What a worker works with.
#[derive(Debug, Clone)]
pub struct WorkerConfig {
    /// The worker's name, unique in the cluster.
    pub id: String,
    /// How many tasks of a stage it is meant to run at a time, at least 1; also the number of
    /// compute threads.
    pub slots: usize,
    /// Where state files are.
    pub state: Arc<dyn ObjectStore>,
    /// Files and time.
    pub connectors: ConnectorContext,
    /// The functions that job graphs refer to by name.
    pub functions: Arc<TaskContext>,
    /// What it says of itself to other workers.
    pub caller: Caller,
}
