//! The gRPC service through which each node searches its own log.

use std::ops::ControlFlow;
use std::sync::Arc;

use rainstorm_net::limits::MAX_MESSAGE_BYTES;
use rainstorm_proto::logs as proto;
use rainstorm_proto::logs::logs_server::{Logs, LogsServer};
use rainstorm_proto::logs::search_reply::Part as Reply;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status};
use uuid::Uuid;

use super::wire;
use crate::ingest::queue::Queue;
use crate::search::{Found, Outcome, Search};
use crate::storage::journal::Journal;

/// The maximum number of replies queued for a slow client.
const REPLIES_WAITING: usize = 4;
/// The target size of a reply.
const REPLY_BYTES: usize = 1 << 20;

type Replies = mpsc::Sender<Result<proto::SearchReply, Status>>;

/// Serves searches and imports for a node's log.
#[derive(Debug, Clone)]
pub struct LogService {
    /// The node's log.
    pub journal: Arc<Journal>,
    /// The node id.
    pub node: Uuid,
}

impl LogService {
    /// Returns the gRPC service.
    pub fn service(self) -> LogsServer<Self> {
        LogsServer::new(self)
            .max_decoding_message_size(MAX_MESSAGE_BYTES)
            .max_encoding_message_size(MAX_MESSAGE_BYTES)
    }

    /// Streams the results of a search. Returns `None` if the client has disconnected.
    async fn answer(
        self,
        request: proto::SearchRequest,
        mut search: Search,
        replies: Replies,
    ) -> Option<()> {
        let node = self.node.as_bytes().to_vec().into();
        let origin = proto::Origin { node, begin: self.journal.begin() };
        send(&replies, Reply::Origin(origin)).await?;
        let (mut end, mut last) = (self.journal.end(), request.last);
        let mut is_live = false;
        loop {
            let next = *end.borrow_and_update();
            let parts = self.journal.parts(search.next());
            let (last, replies_here) = (last.take(), replies.clone());
            let searched = tokio::task::spawn_blocking(move || {
                search = match last {
                    Some(0) => search.starting_at(next),
                    Some(last) => search.of_last(last as usize, &parts),
                    None => search,
                };
                let flow = search.run(&parts, |outcome| send_outcome(&replies_here, outcome));
                flow.is_continue().then_some(search)
            });
            search = searched.await.ok()??;
            if !request.follow {
                return Some(());
            }
            if !std::mem::replace(&mut is_live, true) {
                send(&replies, Reply::Live(proto::Live { next: search.next() })).await?;
            }
            tokio::select! {
                changed = end.changed() => changed.ok()?,
                () = replies.closed() => return None,
            }
        }
    }
}

#[tonic::async_trait]
impl Logs for LogService {
    type SearchStream = ReceiverStream<Result<proto::SearchReply, Status>>;

    async fn import(
        &self,
        request: Request<proto::Lines>,
    ) -> Result<Response<proto::ImportReply>, Status> {
        let lines = request.into_inner().lines.into_iter();
        Queue::global().put_all(lines.map(|line| wire::line_from_wire(line).record)).await;
        Ok(Response::new(proto::ImportReply {}))
    }

    async fn search(
        &self,
        request: Request<proto::SearchRequest>,
    ) -> Result<Response<Self::SearchStream>, Status> {
        let request = request.into_inner();
        let search = wire::search(&request);
        let search = search.map_err(|error| Status::invalid_argument(error.to_string()))?;
        let (replies, stream) = mpsc::channel(REPLIES_WAITING);
        rainstorm_base::spawn(self.clone().answer(request, search, replies));
        Ok(Response::new(ReceiverStream::new(stream)))
    }
}

async fn send(replies: &Replies, part: Reply) -> Option<()> {
    replies.send(Ok(proto::SearchReply { part: Some(part) })).await.ok()
}

/// Sends results in replies of bounded size.
fn send_outcome(replies: &Replies, outcome: Outcome) -> ControlFlow<()> {
    let Outcome { found, count, damages } = outcome;
    let mut parts: Vec<_> = damages
        .into_iter()
        .map(|(text, lines)| Reply::Damage(proto::Damage { text, lines }))
        .collect();
    if count > 0 {
        parts.push(Reply::Count(count));
    }
    for part in parts.into_iter().chain(replies_of(&found)) {
        if replies.blocking_send(Ok(proto::SearchReply { part: Some(part) })).is_err() {
            return ControlFlow::Break(());
        }
    }
    ControlFlow::Continue(())
}

fn replies_of(found: &[Found]) -> impl Iterator<Item = Reply> {
    let mut rest = found;
    std::iter::from_fn(move || {
        let mut bytes = 0;
        let is_full = |found: &Found| {
            bytes += found.record.text.line().len();
            bytes > REPLY_BYTES
        };
        let count = rest.iter().position(is_full).unwrap_or(rest.len()).max(1);
        let (some, others) = rest.split_at_checked(count)?;
        rest = others;
        let next = some.last()?.number + 1;
        Some(Reply::Lines(proto::Lines {
            lines: some.iter().map(wire::line_to_wire).collect(),
            next,
        }))
    })
}
