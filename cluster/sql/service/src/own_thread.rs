//! Keeps work on files off the threads that serve Raft, gossip and RPC.

use std::panic::AssertUnwindSafe;

use futures::FutureExt as _;
use rainstorm_base::threads::{spawn_heavy, spawn_unbounded};
use rainstorm_core::Error;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Runs `work` on a thread of its own. Dropping the future cancels it.
pub(crate) async fn on_own_thread<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let cancelled = CancellationToken::new();
    let _cancels = cancelled.clone().drop_guard();
    match spawn_heavy(cancelled.run_until_cancelled_owned(work)).await {
        Ok(Some(result)) => result,
        Err(error) if error.is_panic() => Err(Error::of_panic("a statement", &*error.into_panic())),
        Ok(None) | Err(_) => Err(stopping()),
    }
}

/// Runs `work` like [`on_own_thread`], but outside the runtime's bounded pool of threads, which
/// unbounded work could exhaust.
pub(crate) async fn on_new_thread<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let (mut sender, result) = oneshot::channel();
    let run = async move {
        let until_dropped = async {
            tokio::select! {
                result = work => result,
                () = sender.closed() => Err(stopping()),
            }
        };
        let ended = AssertUnwindSafe(until_dropped).catch_unwind().await;
        // The caller may have stopped waiting.
        let _ =
            sender.send(ended.unwrap_or_else(|panic| Err(Error::of_panic("a statement", &*panic))));
    };
    spawn_unbounded("statement", Box::pin(run))
        .map_err(|error| Error::io("start the thread of a statement", error))?;
    result.await.unwrap_or_else(|_| Err(stopping()))
}

fn stopping() -> Error {
    Error::External { message: "the master is stopping".to_owned(), is_transient: true }
}
