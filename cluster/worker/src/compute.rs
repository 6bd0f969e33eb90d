//! The threads that tasks run on.

use std::future::Future;

use rainstorm_base::runtime::OwnRuntime;
use rainstorm_base::threads::STATEMENT_STACK_BYTES;
use rainstorm_core::{Error, Result};
use tokio::runtime::Builder;
use tokio::task::JoinHandle;

/// A separate runtime with one thread per slot. Dropping it stops its tasks without waiting.
pub(crate) struct Compute(OwnRuntime);

impl Compute {
    pub(crate) fn new(slots: usize) -> Result<Self> {
        let mut builder = Builder::new_multi_thread();
        builder
            .worker_threads(slots.max(1))
            .thread_name("compute")
            .thread_stack_size(STATEMENT_STACK_BYTES);
        let runtime = OwnRuntime::start(&mut builder);
        runtime.map(Self).map_err(|error| Error::io("start the compute threads", error))
    }

    /// Runs a task.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.0.spawn(task)
    }
}
