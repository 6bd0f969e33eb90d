//! Keeps librdkafka's blocking calls away from the async threads.
//!
//! These are plain threads, because a runtime waits for its blocking pool when it shuts down, and a
//! call to a broker that is down should not delay the end of the process.

use std::thread;

use tokio::sync::oneshot;

use super::error::{ClientError, ClientErrorKind, ClientResult};

const THREAD_NAME: &str = "kafka";

/// Runs `work` on a new thread. It runs to its end even if the future is dropped, and then its
/// result is dropped on any thread: wrap a client that it returns in [`DroppedInBackground`].
pub(super) async fn in_background<T: Send + 'static>(
    work: impl FnOnce() -> ClientResult<T> + Send + 'static,
) -> ClientResult<T> {
    let (sender, receiver) = oneshot::channel();
    spawn(move || drop(sender.send(work())))?;
    let panicked = |_| ClientError::new(ClientErrorKind::Permanent, "the Kafka client panicked");
    receiver.await.map_err(panicked)?
}

/// Starts a thread that nobody waits for.
pub(super) fn spawn(work: impl FnOnce() + Send + 'static) -> ClientResult<()> {
    thread::Builder::new().name(THREAD_NAME.to_owned()).spawn(work).map(drop).map_err(|error| {
        ClientError::new(ClientErrorKind::Transient, format!("cannot start a thread: {error}"))
    })
}

/// Holds a client, and drops it on a new thread.
pub(super) struct DroppedInBackground<T: Send + 'static>(Option<T>);

impl<T: Send + 'static> DroppedInBackground<T> {
    pub(super) fn new(client: T) -> Self {
        Self(Some(client))
    }
}

impl<T: Send + 'static> std::ops::Deref for DroppedInBackground<T> {
    type Target = T;

    fn deref(&self) -> &T {
        self.0.as_ref().expect("only drop takes the client")
    }
}

impl<T: Send + 'static> Drop for DroppedInBackground<T> {
    fn drop(&mut self) {
        let client = self.0.take();
        // If no thread can start, the client is dropped here.
        spawn(move || drop(client)).ok();
    }
}
