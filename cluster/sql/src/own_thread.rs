//! Keeps work on files off the threads that serve Raft, gossip and RPC.

use rainstorm_base::threads::spawn_blocking;
use rainstorm_engine::Error;
use tokio::runtime::Handle;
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
        Ok(None) | Err(_) => Err(Error::Invalid("the master is stopping".to_owned())),
    }
}
