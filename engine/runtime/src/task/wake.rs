//! Keeps a busy task from holding up the tasks that it has woken.

use tokio::runtime::Handle;

/// Lets another thread run the task that this one woke last. Call it before much further work.
///
/// Tokio reserves that task for the current thread, in a slot that no idle thread can take it from
/// (<https://github.com/tokio-rs/tokio/issues/4941>). A newer task displaces it into the shared queue.
pub(super) fn release_woken_task() {
    if let Ok(runtime) = Handle::try_current() {
        runtime.spawn(async {});
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn a_released_task_runs_while_this_one_is_still_busy() {
        let busy = rainstorm_base::spawn(async {
            let (sender, receiver) = std::sync::mpsc::channel();
            rainstorm_base::spawn(async move { sender.send(()) });
            release_woken_task();
            receiver.recv_timeout(Duration::from_mins(1))
        });
        assert_eq!(busy.await.unwrap(), Ok(()));
    }
}
