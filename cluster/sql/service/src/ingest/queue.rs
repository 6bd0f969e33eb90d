//! The task that commits to one log. Requests that arrive during a commit share the next one.

use std::sync::Arc;

use rainstorm_builtin::http::{Append, LogSettings, Outcome};
use rainstorm_core::{Error, Result};
use rainstorm_timeline::Timestamp;
use tokio::sync::{mpsc, oneshot};

use super::log::Log;

/// The capacity of the queue, and so the most requests in one commit.
const QUEUED_MAX: usize = 256;
/// The size of the rows at which a commit takes no further request.
const COMMIT_BYTES: usize = 16 << 20;

struct Queued {
    settings: LogSettings,
    request: Append,
    reply: oneshot::Sender<Result<(Outcome, Timestamp)>>,
}

/// A handle to the task, which ends when all handles have been dropped.
#[derive(Clone)]
pub(super) struct LogQueue {
    pub(super) log: Arc<Log>,
    requests: mpsc::Sender<Queued>,
}

impl LogQueue {
    pub(super) fn start(log: Log) -> Self {
        let (log, (requests, queue)) = (Arc::new(log), mpsc::channel(QUEUED_MAX));
        rainstorm_base::spawn(write(Arc::clone(&log), queue));
        Self { log, requests }
    }

    /// Returns the outcome of a request, with a timestamp that is not before its commit.
    pub(super) async fn append(
        &self,
        settings: LogSettings,
        request: Append,
    ) -> Result<(Outcome, Timestamp)> {
        let (reply, answer) = oneshot::channel();
        self.requests.send(Queued { settings, request, reply }).await.map_err(|_| Error::Closed)?;
        answer.await.map_err(|_| Error::Closed)?
    }
}

async fn write(log: Arc<Log>, mut queue: mpsc::Receiver<Queued>) {
    let mut next = None;
    while let Some(first) = if next.is_some() { next.take() } else { queue.recv().await } {
        let Queued { settings, request, reply } = first;
        let (schema, mut bytes) = (request.rows.schema(), request.rows.get_array_memory_size());
        let (mut requests, mut replies) = (vec![request], vec![reply]);
        while next.is_none() && bytes < COMMIT_BYTES && requests.len() < QUEUED_MAX {
            match queue.try_recv() {
                Ok(same) if same.settings == settings && same.request.rows.schema() == schema => {
                    bytes += same.request.rows.get_array_memory_size();
                    requests.push(same.request);
                    replies.push(same.reply);
                }
                Ok(other) => next = Some(other),
                Err(_) => break,
            }
        }
        let committed = Box::pin(log.append(&settings, &requests)).await;
        for (index, reply) in replies.into_iter().enumerate() {
            let outcome = committed.as_ref().map(|all| (all.outcomes[index].clone(), all.at));
            // The client may have disconnected.
            drop(reply.send(outcome.map_err(Error::clone)));
        }
    }
}
