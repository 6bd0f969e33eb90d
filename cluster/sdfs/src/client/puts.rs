//! Reuses Put streams for consecutive writes, because opening a stream costs as much as a small
//! write.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use rainstorm_base::sync::lock;
use rainstorm_base::time::{Clock as _, Instant, SystemClock};
use rainstorm_net::deadline::Connection;
use rainstorm_proto::files::files_client::FilesClient;
use rainstorm_proto::files::{PutReply, PutRequest};
use tokio::sync::mpsc::{UnboundedSender, unbounded_channel};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Status, Streaming};

/// How long an idle stream stays open. It is short because shutdown waits for open calls.
pub(crate) const PUTS_PAUSE_MAX: Duration = Duration::from_millis(50);

/// The idle Put streams, oldest first.
#[derive(Debug, Default)]
pub(super) struct PutCalls(Mutex<Vec<Call>>);

#[derive(Debug)]
struct Call {
    node: Arc<str>,
    /// Holds the messages of at most one write.
    parts: UnboundedSender<PutRequest>,
    replies: Streaming<PutReply>,
    answered: Instant,
}

impl PutCalls {
    /// Sends the messages of a write to a node, and returns its reply.
    pub(super) async fn put(
        &self,
        node: Arc<str>,
        mut client: FilesClient<Connection>,
        parts: &[PutRequest],
    ) -> Result<PutReply, Status> {
        if let Some(call) = self.take(&node) {
            send(&call.parts, parts);
            if let Some(reply) = self.answer(call).await? {
                return Ok(reply);
            }
        }
        let (sender, receiver) = unbounded_channel();
        send(&sender, parts);
        let replies = client.put(UnboundedReceiverStream::new(receiver)).await?.into_inner();
        let reply =
            self.answer(Call { node, parts: sender, replies, answered: Instant::MIN }).await?;
        reply.ok_or_else(|| Status::unavailable("a write was not answered"))
    }

    fn take(&self, node: &str) -> Option<Call> {
        let (mut calls, now) = (lock(&self.0), SystemClock.instant());
        calls.retain(|call| *call.node == *node && now.since(call.answered) < PUTS_PAUSE_MAX);
        calls.pop()
    }

    /// Returns `None` if the node closed the stream before the write arrived.
    async fn answer(&self, mut call: Call) -> Result<Option<PutReply>, Status> {
        let reply = call.replies.message().await?;
        if reply.is_some() {
            lock(&self.0).push(Call { answered: SystemClock.instant(), ..call });
        }
        Ok(reply)
    }
}

fn send(sender: &UnboundedSender<PutRequest>, parts: &[PutRequest]) {
    for part in parts {
        // The reply stream reports why the call ended.
        let _ = sender.send(part.clone());
    }
}
