//! Runs the tasks that the leader gives to a worker.

use std::future::ready;
use std::sync::Arc;

use bytes::Bytes;
use futures::StreamExt as _;
use futures::future::BoxFuture;
use futures::stream::{self, BoxStream};
use rainstorm_base::threads::spawn_heavy;
use rainstorm_core::Result;
use rainstorm_core::connector::ConnectorContext;
use rainstorm_jobs::Failure;
use rainstorm_proto::current::queries::{DelegateReply, DelegateRequest, Utterance};
use rainstorm_relation::{Conversation, MaintenanceTask, WorkerTask as _};
use tokio::sync::{Semaphore, mpsc, oneshot};
use tonic::{Status, Streaming};

/// The code that does the leader's work on a worker.
#[derive(Debug, Clone, Copy)]
pub struct TaskRunner {
    /// Runs an encoded task of the type with a name, and returns its encoded output.
    pub run: fn(String, Bytes, ConnectorContext) -> BoxFuture<'static, Result<Vec<u8>>>,
    /// Serves a conversation.
    pub converse: fn(Conversation, ConnectorContext) -> BoxFuture<'static, ()>,
}

/// Serves a conversation while the returned messages are read.
pub(crate) fn converse(
    requests: Streaming<Utterance>,
    runner: TaskRunner,
    context: ConnectorContext,
) -> BoxStream<'static, Result<Utterance, Status>> {
    let (sender, mut sent) = mpsc::unbounded_channel();
    let serve = (runner.converse)(Conversation { sender, received: contents(requests) }, context);
    let replies = stream::poll_fn(move |context| sent.poll_recv(context));
    replies.map(|content| Ok(Utterance { content })).take_until(serve).boxed()
}

/// Returns the contents of messages, up to the first error.
pub(crate) fn contents(messages: Streaming<Utterance>) -> BoxStream<'static, Bytes> {
    messages.scan((), |(), message| ready(message.ok().map(|it| it.content))).boxed()
}

/// Runs a task on a thread of its own. Dropping the future cancels it.
pub(crate) async fn run(
    DelegateRequest { name, task }: DelegateRequest,
    runner: TaskRunner,
    context: ConnectorContext,
    maintenance: Arc<Semaphore>,
) -> Result<DelegateReply, Status> {
    // A statement or a source waits for any other task, and the leader limits their number.
    let _permit =
        if name == MaintenanceTask::NAME { maintenance.acquire().await.ok() } else { None };
    let (_is_awaited, abandoned) = oneshot::channel::<()>();
    let work = async move {
        tokio::select! {
            biased;
            _ = abandoned => Err(Status::cancelled("the leader has cancelled the task")),
            done = (runner.run)(name, task, context) => done.map_err(|error| Status::aborted(Failure::from(error).text())),
        }
    };
    let done = spawn_heavy(work).await.map_err(|error| Status::internal(error.to_string()))?;
    done.map(|output| DelegateReply { output: output.into() })
}
