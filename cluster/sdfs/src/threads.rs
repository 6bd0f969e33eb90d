//! The threads on which SDFS runs blocking and background work.

use rainstorm_base::threads::spawn_blocking;
use tokio::runtime::Handle;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::error::{FsError, Result};

/// Runs work on one fixed runtime, whichever runtime calls.
#[derive(Debug, Clone)]
pub(crate) struct Threads(Option<Handle>);

impl Threads {
    /// Runs work on the caller's thread, so that a simulation controls the order of events.
    #[cfg(test)]
    pub(crate) const NONE: Self = Self(None);

    /// Returns the threads of the current runtime.
    pub(crate) fn current() -> Self {
        Self(Some(Handle::current()))
    }

    /// Runs work that blocks on the disk or computes for long.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let Some(runtime) = &self.0 else { return work() };
        spawn_blocking(runtime, work).await.map_err(|error| unfinished(&error))?
    }

    /// Runs `work` as its own task, so that it progresses while the caller is busy. A stalled
    /// transfer would block others on its connection and make the peer look slow. The task starts
    /// at the first poll and is aborted on drop.
    pub(crate) async fn in_background<T: Send + 'static>(
        self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let Some(runtime) = &self.0 else { return Box::pin(work).await };
        AbortOnDropHandle::new(rainstorm_base::spawn_on(runtime, work))
            .await
            .map_err(|error| unfinished(&error))?
    }
}

fn unfinished(error: &JoinError) -> FsError {
    FsError::Failed { reason: format!("a background task failed: {error}") }
}
