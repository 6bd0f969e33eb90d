//! The task that writes one log. Requests that arrive during a commit share the next one.

use rainstorm_engine::connector::ConnectorContext;
use rainstorm_engine::connector::http::{Append, LogSettings, LogWriter, Outcome};
use rainstorm_engine::{Error, Result};
use rainstorm_sdfs::using_reserve;
use tokio::sync::{mpsc, oneshot};

/// The capacity of the queue, and so the most requests in one commit.
const QUEUED_MAX: usize = 256;
/// The size of the rows at which a commit takes no further request.
const COMMIT_BYTES: usize = 16 << 20;

enum Work {
    Append(Append, oneshot::Sender<Result<Outcome>>),
    Expire(oneshot::Sender<Result<()>>),
}

/// A handle to the task, which ends when all handles have been dropped.
#[derive(Clone)]
pub(super) struct LogQueue(mpsc::Sender<(LogSettings, Work)>);

impl LogQueue {
    pub(super) fn start(context: ConnectorContext) -> Self {
        let (sender, queue) = mpsc::channel(QUEUED_MAX);
        tokio::spawn(write(LogWriter::new(context), queue));
        Self(sender)
    }

    pub(super) async fn append(&self, settings: LogSettings, rows: Append) -> Result<Outcome> {
        self.ask(settings, |reply| Work::Append(rows, reply)).await
    }

    pub(super) async fn expire(&self, settings: LogSettings) -> Result<()> {
        self.ask(settings, Work::Expire).await
    }

    async fn ask<T>(
        &self,
        settings: LogSettings,
        work: impl FnOnce(oneshot::Sender<Result<T>>) -> Work,
    ) -> Result<T> {
        let (reply, answer) = oneshot::channel();
        self.0.send((settings, work(reply))).await.map_err(|_| Error::Closed)?;
        answer.await.map_err(|_| Error::Closed)?
    }
}

async fn write(mut writer: LogWriter, mut queue: mpsc::Receiver<(LogSettings, Work)>) {
    let mut next = None;
    while let Some((settings, work)) = if next.is_some() { next.take() } else { queue.recv().await }
    {
        let (first, reply) = match work {
            Work::Append(first, reply) => (first, reply),
            Work::Expire(reply) => {
                drop(reply.send(using_reserve(writer.expire(&settings)).await));
                continue;
            }
        };
        let (schema, mut bytes) = (first.rows.schema(), first.rows.get_array_memory_size());
        let (mut requests, mut replies) = (vec![first], vec![reply]);
        while next.is_none() && bytes < COMMIT_BYTES && requests.len() < QUEUED_MAX {
            match queue.try_recv() {
                Ok((same, Work::Append(request, reply)))
                    if same == settings && request.rows.schema() == schema =>
                {
                    bytes += request.rows.get_array_memory_size();
                    requests.push(request);
                    replies.push(reply);
                }
                Ok(other) => next = Some(other),
                Err(_) => break,
            }
        }
        let outcomes = writer.append(&settings, &requests).await;
        for (index, reply) in replies.into_iter().enumerate() {
            // The client may have disconnected.
            drop(reply.send(outcomes.as_ref().map(|all| all[index].clone()).map_err(Error::clone)));
        }
    }
}
