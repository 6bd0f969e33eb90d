//! The leader's way of having one of its workers run a task.

use std::fmt::Debug;
use std::sync::{Arc, OnceLock};

use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use futures::stream::BoxStream;
use rainstorm_base::threads::spawn_blocking;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_core::{Error, Result};
use serde::Serialize;
use serde::de::DeserializeOwned;
use tokio::runtime::Handle;
use tokio::sync::mpsc;

/// Work that needs no state of the leader. If it fails on a worker, the leader does the work itself, and so
/// reports any error.
pub trait WorkerTask: Serialize + DeserializeOwned + Send + 'static {
    /// Identifies the type on the wire.
    const NAME: &'static str;
    /// The result for the leader.
    type Output: Serialize + DeserializeOwned;

    /// Returns the field that travels as raw bytes behind the JSON of the others, if there is one.
    fn attachment(&mut self) -> Option<&mut Bytes> {
        None
    }

    /// Does the work in this process.
    fn run(self, context: ConnectorContext) -> BoxFuture<'static, Result<Self::Output>>;
}

/// Runs a task that a leader has sent, and encodes its output.
///
/// # Errors
/// If the task fails.
pub async fn run_encoded<T: WorkerTask>(
    encoded: Bytes,
    context: ConnectorContext,
) -> Result<Vec<u8>> {
    let failed = |error| Error::Internal(format!("task '{}': {error}", T::NAME));
    let mut values = serde_json::Deserializer::from_slice(&encoded).into_iter();
    let task = values.next().ok_or_else(|| Error::Internal("a task is empty".to_owned()))?;
    let mut task: T = task.map_err(failed)?;
    if let Some(attachment) = task.attachment() {
        *attachment = encoded.slice(values.byte_offset()..);
    }
    serde_json::to_vec(&task.run(context).await?).map_err(failed)
}

/// One end of a lasting exchange between the leader and a worker. Dropping either end ends the other.
pub struct Conversation {
    /// Each side waits for an answer before it sends more than small messages.
    pub sender: mpsc::UnboundedSender<Bytes>,
    /// The messages of the other side.
    pub received: BoxStream<'static, Bytes>,
}

/// The workers of a leader.
#[async_trait]
pub trait TaskWorkers: Debug + Send + Sync {
    /// Returns the number of workers.
    fn count(&self) -> usize;

    /// Runs an encoded task on a worker. Returns `None` if no worker is available, or the task fails.
    async fn call(&self, name: &'static str, task: Vec<u8>) -> Option<Bytes>;

    /// Starts a conversation with a worker. Returns `None` if no worker is available.
    fn converse(self: Arc<Self>) -> Option<Conversation> {
        None
    }
}

impl dyn TaskWorkers {
    /// Has a worker run a task. Returns `None` if the leader must do the work.
    pub async fn run<T: WorkerTask>(&self, mut task: T) -> Option<T::Output> {
        let encoded = spawn_blocking(&Handle::current(), move || {
            let mut encoded = serde_json::to_vec(&task)?;
            encoded.extend_from_slice(task.attachment().map_or(&[], |bytes| bytes));
            serde_json::Result::Ok(encoded)
        });
        let task = encoded.await.ok()?.ok()?;
        serde_json::from_slice(&self.call(T::NAME, task).await?).ok()
    }
}

/// The extension of a leader's storage that leads to its workers.
#[derive(Debug, Clone, Default)]
pub struct WorkerLink(pub Arc<OnceLock<Arc<dyn TaskWorkers>>>);

impl WorkerLink {
    /// Returns the workers that may take the tasks of this process, if there are any.
    pub fn workers(context: &ConnectorContext) -> Option<&Arc<dyn TaskWorkers>> {
        context.storage.extension::<Self>()?.0.get().filter(|workers| workers.count() > 0)
    }
}
