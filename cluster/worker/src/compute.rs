//! The threads that tasks run on.

use std::future::Future;

use rainstorm_engine::{Error, Result};
use tokio::runtime::{Builder, Handle, Runtime};
use tokio::task::JoinHandle;

/// Expressions are evaluated recursively, and the planner accepts deep ones. Only the used part of
/// a stack takes memory.
const STACK_BYTES: usize = 64 << 20;

/// A separate runtime with one thread per slot. Dropping it stops its tasks without waiting.
pub(crate) struct Compute {
    runtime: Option<Runtime>,
    handle: Handle,
}

impl Compute {
    pub(crate) fn new(slots: usize) -> Result<Self> {
        let runtime = Builder::new_multi_thread()
            .worker_threads(slots.max(1))
            .thread_name("compute")
            .thread_stack_size(STACK_BYTES)
            .enable_all()
            .build()
            .map_err(|error| Error::io("start the compute threads", error))?;
        let handle = runtime.handle().clone();
        Ok(Self { runtime: Some(runtime), handle })
    }

    /// Runs a task.
    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        self.handle.spawn(task)
    }
}

impl Drop for Compute {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
