//! Keeps work on files off the threads that serve Raft, gossip and RPC.

use std::panic::{AssertUnwindSafe, catch_unwind};

use rainstorm_base::threads::spawn_blocking;
use rainstorm_core::Error;
use tokio::runtime::Handle;
use tokio::sync::oneshot;
use tokio_util::sync::CancellationToken;

/// Runs `work` on a thread of its own. Dropping the future cancels it.
pub(crate) async fn on_own_thread<T: Send + 'static>(
    work: impl Future<Output = Result<T, Error>> + Send + 'static,
) -> Result<T, Error> {
    let (runtime, cancelled) = (Handle::current(), CancellationToken::new());
    let _cancels = cancelled.clone().drop_guard();
    let run = move || runtime.block_on(cancelled.run_until_cancelled(work));
    match spawn_blocking(&Handle::current(), run).await {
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
    let (runtime, (mut sender, result)) = (Handle::current(), oneshot::channel());
    let run = move || {
        let until_dropped = async {
            tokio::select! {
                result = work => result,
                () = sender.closed() => Err(stopping()),
            }
        };
        let ended = catch_unwind(AssertUnwindSafe(|| runtime.block_on(until_dropped)));
        // The caller may have stopped waiting.
        let _ = sender.send(ended.unwrap_or_else(|it| Err(Error::of_panic("a statement", &*it))));
    };
    let thread = std::thread::Builder::new().name("statement".to_owned());
    thread.spawn(run).map_err(|error| Error::io("start the thread of a statement", error))?;
    result.await.unwrap_or_else(|_| Err(stopping()))
}

fn stopping() -> Error {
    Error::Invalid("the master is stopping".to_owned())
}
