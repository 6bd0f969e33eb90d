//! Carries the requests of sources to the leader's timeline, and the replies back.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::StreamExt as _;
use futures::stream::{self, BoxStream};
use rainstorm_base::backoff::Backoff;
use rainstorm_base::threads::spawn_blocking;
use rainstorm_base::time::ClockRef;
use rainstorm_core::{Error, ErrorKind, Result};
use rainstorm_jobs::Failure;
use rainstorm_macros::boxed;
use rainstorm_net::deadline::Connection;
use rainstorm_net::failure::describe_failure;
use rainstorm_net::route::Route;
use rainstorm_proto::master::timeline_client::TimelineClient as GrpcClient;
use rainstorm_proto::master::timeline_server::Timeline as TimelineService;
use rainstorm_proto::master::{AskReply, AskRequest};
use rainstorm_relation::{Part, Reply, Request, TimelineClient, TimelineLink};
use tokio::runtime::Handle;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Code, Response, Status};

use super::{Current, leader};

/// The size of the pieces of a reply.
const PIECE_BYTES: usize = 1 << 20;
/// A reply with more rows in memory is encoded outside the threads that serve requests.
const SMALL_BYTES: u64 = 64 << 10;
/// How long a request is repeated while no leader answers.
const RETRY_TIMEOUT: Duration = Duration::from_secs(10);
/// The shortest and the longest pause before that.
const RETRY: (Duration, Duration) = (Duration::from_millis(50), Duration::from_millis(500));

/// Implements the `Timeline` service on the leader.
pub struct TimelineApi(pub(crate) Current);

#[boxed]
#[tonic::async_trait]
impl TimelineService for TimelineApi {
    type AskStream = BoxStream<'static, Result<AskReply, Status>>;

    async fn ask(
        &self,
        request: tonic::Request<AskRequest>,
    ) -> Result<Response<Self::AskStream>, Status> {
        let opener = Arc::clone(leader(&self.0)?.coordinator.runner.timeline());
        let request = serde_json::from_slice(&request.into_inner().json)
            .map_err(|error| Status::invalid_argument(error.to_string()))?;
        let timeline = opener.open().await.map_err(status_of)?;
        let is_cursor = matches!(request, Request::Follow { .. });
        let reply = Box::pin(timeline.answer(request)).await.map_err(|error| {
            // The next leader has the same cursors, so the job need not restart.
            let asks_again = is_cursor && timeline.has_stopped();
            if asks_again { Status::unavailable(error.to_string()) } else { status_of(error) }
        })?;
        let json = encode(reply).await?;
        let pieces = (0..json.len()).step_by(PIECE_BYTES).map(move |start| {
            Ok(AskReply { piece: json.slice(start..json.len().min(start + PIECE_BYTES)) })
        });
        Ok(Response::new(stream::iter(pieces).boxed()))
    }
}

async fn encode(reply: Reply) -> Result<Bytes, Status> {
    let in_memory = |part: &Part| if matches!(part, Part::Rows(_)) { part.bytes() } else { 0 };
    let bytes: u64 = match &reply {
        Reply::Snapshot(_) | Reply::Replaced { .. } => u64::MAX,
        Reply::Changes { parts, .. } => parts.iter().map(in_memory).sum(),
        Reply::Tail { changes, .. } => {
            changes.iter().flat_map(|change| &change.parts).map(in_memory).sum()
        }
    };
    let encode = move || serde_json::to_vec(&reply).map_err(|error| error.to_string());
    let json = if bytes <= SMALL_BYTES {
        encode()
    } else {
        let encoded = spawn_blocking(&Handle::current(), encode).await;
        encoded.unwrap_or_else(|error| Err(error.to_string()))
    };
    json.map(Bytes::from).map_err(Status::internal)
}

fn status_of(error: Error) -> Status {
    let is_transient = matches!(error.kind(), ErrorKind::Retry | ErrorKind::Unavailable);
    let code = if is_transient { Code::Aborted } else { Code::InvalidArgument };
    Status::new(code, Failure::from(error).text())
}

/// Returns the storage extension through which sources ask the leader.
#[doc(hidden)]
pub fn timeline_link(leader: Route, clock: ClockRef) -> TimelineLink {
    TimelineLink(Arc::new(RemoteTimeline { leader, clock }))
}

#[derive(Debug, Clone)]
struct RemoteTimeline {
    leader: Route,
    clock: ClockRef,
}

#[boxed]
#[async_trait]
impl TimelineClient for RemoteTimeline {
    async fn call(&self, request: Request) -> Result<Reply> {
        let json = serde_json::to_vec(&request).map_err(|it| Error::Internal(it.to_string()))?;
        // A source under backpressure is not polled. Its unread reply would hold up the connection.
        let asked = rainstorm_base::spawn(self.clone().ask(AskRequest { json: json.into() }));
        let reply = AbortOnDropHandle::new(asked).await.map_err(|_| Error::Cancelled)?;
        let reply = reply.map_err(|status| Error::External {
            message: format!("cannot read a table or view: {}", describe_failure(&status)),
            is_transient: status.code() != Code::InvalidArgument,
        })?;
        serde_json::from_slice(&reply).map_err(|it| Error::unreadable("the leader's reply", it))
    }
}

impl RemoteTimeline {
    /// Asks the leader, and waits briefly for one if there is none.
    async fn ask(self, request: AskRequest) -> Result<Vec<u8>, Status> {
        let deadline = self.clock.instant() + RETRY_TIMEOUT;
        let mut backoff = Backoff::new(RETRY.0, RETRY.1);
        loop {
            let (address, connection) = self.leader.get();
            let reply = tokio::select! {
                biased;
                reply = receive(connection, request.clone()) => reply,
                () = self.leader.moved(&address) => Err(Status::unavailable("another master leads")),
            };
            let is_final = |status: &Status| {
                matches!(status.code(), Code::Aborted | Code::InvalidArgument)
                    || self.clock.instant() >= deadline
            };
            if reply.as_ref().err().is_none_or(is_final) {
                return reply;
            }
            self.clock.sleep(backoff.next_delay()).await;
        }
    }
}

async fn receive(connection: Connection, request: AskRequest) -> Result<Vec<u8>, Status> {
    let mut pieces = GrpcClient::new(connection).ask(request).await?.into_inner();
    let mut json = Vec::new();
    while let Some(AskReply { piece }) = pieces.message().await? {
        json.extend_from_slice(&piece);
    }
    Ok(json)
}
