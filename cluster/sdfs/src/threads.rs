//! Where the work of the file store is done.

use rainstorm_base::threads::spawn_blocking;
use tokio::runtime::Handle;
use tokio::task::JoinError;
use tokio_util::task::AbortOnDropHandle;

use crate::error::{FsError, Result};

/// The threads of one runtime, whichever runtime calls.
#[derive(Debug, Clone)]
pub(crate) struct Threads(Option<Handle>);

impl Threads {
    /// The caller's own, so that a simulation decides the order of everything.
    #[cfg(test)]
    pub(crate) const NONE: Self = Self(None);

    /// Returns those of the current runtime.
    pub(crate) fn current() -> Self {
        Self(Some(Handle::current()))
    }

    /// Does what blocks on the disk or computes for long.
    pub(crate) async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let Some(runtime) = &self.0 else { return work() };
        spawn_blocking(runtime, work).await.map_err(|error| unfinished(&error))?
    }

    /// Does what has to go on while its caller is busy: a transfer that stands still holds up others on its
    /// connection, and makes the other node look slow. It begins when it is first polled and ends when it is dropped.
    pub(crate) async fn in_background<T: Send + 'static>(
        self,
        work: impl Future<Output = Result<T>> + Send + 'static,
    ) -> Result<T> {
        let Some(runtime) = &self.0 else { return Box::pin(work).await };
        AbortOnDropHandle::new(runtime.spawn(work)).await.map_err(|error| unfinished(&error))?
    }
}

fn unfinished(error: &JoinError) -> FsError {
    FsError::Failed { reason: format!("its work did not finish: {error}") }
}
